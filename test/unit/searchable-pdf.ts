// Runs the steps of the OCR example in Node, with Poppler in the place of pdf.js.
import { PDFDocument } from 'pdf-lib'
import { withTextLayers } from '../../examples/ocr/output.ts'
import type { Page, Pages } from '../../examples/ocr/page.ts'
import { addScannedPage, poppler, recognize } from '../fixtures/scans.ts'

export const LINES = 'Harbour office opens at seven\nand the market closes at noon'
export const SIZE: [number, number] = [264, 120]

/** Reads the pages as a viewer shows them. */
export async function read(pdf: Uint8Array): Promise<Page[]> {
  const jpegs = (await PDFDocument.load(pdf))
    .getPageIndices()
    .map((at) => poppler('pdftoppm', pdf, '-jpeg', '-cropbox', '-r', '300', '-f', `${at + 1}`, '-l', `${at + 1}`))
  return (await recognize(jpegs)).map(({ layer, ...rest }, at) => ({
    ...rest,
    layer: new Blob([new Uint8Array(layer)]),
    jpeg: new Blob([new Uint8Array(jpegs[at] ?? [])], { type: 'image/jpeg' }),
    width: SIZE[0],
    height: SIZE[1],
  }))
}

export const bytesOf = async (file: Promise<Blob>) => Buffer.from(await (await file).arrayBuffer())
export const write = (original: Uint8Array, pages: Pages) =>
  bytesOf(withTextLayers(new Blob([new Uint8Array(original)]), pages))

export async function scanned(paper: Uint8Array): Promise<Uint8Array> {
  const pdf = await PDFDocument.create()
  addScannedPage(pdf, paper)
  return pdf.save()
}
