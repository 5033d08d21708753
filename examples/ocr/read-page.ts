// Decides how a page of a PDF is read, and what its result contains.
import { isDoubtful, isScan, type Page, STAMP_LENGTH } from './page.ts'
import type { Pdf } from './pdf.ts'
import { previewOf } from './picture.ts'
import type { Recognize } from './tesseract.ts'

/** A stamp or a footer covers less of a page than this. A full text covers about a third. */
const STAMP_COVERAGE = 0.1
/** The images of a scan cover more of a page than this. */
const SCAN_COVERAGE = 0.5

/** Resolves with null if the page is damaged and has no text of its own. */
export async function readPage(pdf: Pdf, number: number, recognize: Recognize): Promise<Page | null> {
  const { text, textCoverage } = await pdf.text(number)
  const hasOwnText = text !== ''
  const rendered = await pdf.render(number)
  if (rendered === null || (rendered.isDamaged && !hasOwnText)) return null
  const { picture, imageCoverage, hasTextLayer } = rendered
  const preview = { ...(await previewOf(picture)), hasOwnText }
  const looksScanned = imageCoverage > SCAN_COVERAGE && textCoverage < STAMP_COVERAGE && !hasTextLayer
  const recognized = text.length < STAMP_LENGTH || looksScanned ? await recognize(picture) : null
  if (recognized === null || !isScan(text, recognized)) return { ...preview, text }
  // A photo or a foreign script is recognized as nonsense, which must not replace the page's text.
  if (hasOwnText && isDoubtful(recognized)) return { ...preview, text, confidence: recognized.confidence! }
  return { ...recognized, ...preview }
}
