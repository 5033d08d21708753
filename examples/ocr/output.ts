// Joins a document's pages. One that was not read gets a note, so that the others keep their numbers.
import { PDFDocument } from 'pdf-lib'
import type { Page } from './page.ts'

type Pages = readonly (Page | undefined)[]

const noteFor = (at: number) => `[Page ${at + 1} could not be read.]`

/** A form feed separates the pages, as is usual for plain text. */
export const plainText = (pages: Pages): Blob =>
  new Blob([pages.map((page, at) => page?.text ?? `${noteFor(at)}\n`).join('\f')], { type: 'text/plain' })

/** Lays each page's invisible text over its picture. */
export async function searchablePdf(pages: Pages): Promise<Blob> {
  const pdf = await PDFDocument.create()
  for (const [at, page] of pages.entries()) {
    if (page === undefined) {
      pdf.addPage().drawText(noteFor(at), { x: 72, y: 750, size: 14 })
      continue
    }
    const { width, height, jpeg, layer } = page
    const sheet = pdf.addPage([width, height])
    sheet.drawImage(await pdf.embedJpg(await jpeg.arrayBuffer()), { width, height })
    for (const text of await pdf.embedPdf(await layer.arrayBuffer())) sheet.drawPage(text, { width, height })
  }
  return new Blob([(await pdf.save()) as Uint8Array<ArrayBuffer>], { type: 'application/pdf' })
}
