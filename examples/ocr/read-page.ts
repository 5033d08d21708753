// Decides how a page of a PDF is read, and what its result contains.
import { isDoubtful, type Page } from './page.ts'
import type { Pdf } from './pdf.ts'
import { previewOf } from './picture.ts'
import type { Recognize } from './tesseract.ts'

/** A text with fewer characters may be only a stamp or a header on a scan. */
const STAMP_LENGTH = 200

/** Resolves with null if the page is damaged and has no text of its own. */
export async function readPage(pdf: Pdf, number: number, recognize: Recognize): Promise<Page | null> {
  const text = await pdf.text(number)
  const hasOwnText = text !== ''
  const rendered = await pdf.render(number)
  if (rendered === null || (rendered.isDamaged && !hasOwnText)) return null
  const { picture } = rendered
  const preview = { ...(await previewOf(picture)), hasOwnText }
  const recognized = text.length < STAMP_LENGTH ? await recognize(picture) : null
  if (recognized === null) return { ...preview, text }
  const isScan = !hasOwnText || (recognized.text.length > 2 * text.length && !isDoubtful(recognized))
  return isScan ? { ...recognized, ...preview } : { ...preview, text }
}
