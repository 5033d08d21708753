// The values that travel between devices.

/** A page's picture. */
export interface Picture {
  readonly jpeg: Blob
  /** The size of the paper, in points. */
  readonly width: number
  readonly height: number
}

/** A page that was read. */
export interface Page extends Picture {
  readonly text: string
  /** A PDF of one page, with the text invisible at its places in the picture. */
  readonly layer: Blob
}

export function isPage(value: unknown): value is Page {
  const { text, jpeg, layer, width, height } = Object(value)
  const hasFiles = jpeg instanceof Blob && jpeg.type === 'image/jpeg' && layer instanceof Blob
  return hasFiles && typeof text === 'string' && [width, height].every((side) => Number.isFinite(side) && side > 0)
}
