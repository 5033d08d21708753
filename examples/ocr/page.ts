// The values that travel between devices.

/** A job's `meta`: what the list shows of a document. */
export interface Scan {
  /** The name of the PDF, or of the first photo. */
  readonly name: string
  readonly pages: number
  readonly isPdf: boolean
}

/** A job's `shared` value. */
export interface Original {
  readonly pdf: File | null
  /** The file name of each page, unless the document is a PDF. STORED(0.7): its jobs lack this. */
  readonly photos?: readonly string[]
}

/** A page's picture. */
export interface Picture {
  readonly jpeg: Blob
  /** The size of the paper, in points. */
  readonly width: number
  readonly height: number
}

/** A page that was read. The picture of a PDF's page is only a preview. */
export interface Page extends Picture {
  readonly text: string
  /** Whether the PDF has text on this page, if only a stamp. STORED(0.7): its results lack this. */
  readonly hasOwnText?: boolean
  /** For a scan, a PDF of one page with the recognized text invisible at its places in the picture. */
  readonly layer?: Blob
  /** How sure the engine is of the recognized text, from 0 to 100. */
  readonly confidence?: number
}

/** A document's pages. Those that were not read are undefined. */
export type Pages = readonly (Page | undefined)[]

/** Clean print gets about 90, and a page that is upside down less than 50. */
const CONFIDENCE_MIN = 70

export const isDoubtful = ({ text, confidence = 100 }: Page): boolean =>
  text.trim() !== '' && confidence < CONFIDENCE_MIN

/** A text with fewer characters may be only a stamp or a page number, whatever the page shows. */
export const STAMP_LENGTH = 200

/** Returns whether a page is a scan, given its own text and what was recognized in its picture. */
export const isScan = (ownText: string, recognized: Page): boolean =>
  ownText === '' || recognized.text.length > ownText.length + Math.min(ownText.length, STAMP_LENGTH) / 2 + 5

export function isPage(value: unknown): value is Page {
  const { text, hasOwnText, jpeg, layer, width, height, confidence = 0 } = Object(value)
  const hasPicture = jpeg instanceof Blob && jpeg.type === 'image/jpeg'
  const hasSize = [width, height].every((side) => Number.isFinite(side) && side > 0)
  const isSearchable = hasOwnText === true || layer instanceof Blob
  return hasPicture && hasSize && isSearchable && typeof text === 'string' && Number.isFinite(confidence)
}
