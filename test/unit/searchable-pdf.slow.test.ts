// The OCR example's PDF writing, with layers from tesseract.js. Poppler judges the files.
// @module-tag full
import { readFileSync } from 'node:fs'
import { degrees, PDFDocument, PDFName, PDFString } from 'pdf-lib'
import { expect, test } from 'vitest'
import { pdfOfPhotos } from '../../examples/ocr/output.ts'
import { isDoubtful, isPage, isScan, type Page } from '../../examples/ocr/page.ts'
import { addScannedPage, pixelsOf, placesOf, poppler, printed, protectedCopy } from '../fixtures/scans.ts'
import { bytesOf, LINES, read, SIZE, scanned, write } from './searchable-pdf.ts'

const paper = await printed(LINES, SIZE)
const scan = await scanned(paper)
const [page] = (await read(scan)) as [Page]
const { layer: _, ...typed } = { ...page, hasOwnText: true }

/** The words of `paper`, within 5 points, on a page that has lost these margins. */
const wordsAt = (left = 0, top = 0) =>
  placesOf(paper, 1).map(({ word, x, y }) => ({
    word,
    x: expect.closeTo(x - left, -1),
    y: expect.closeTo(y - top, -1),
  }))

test('rotated and cropped pages get their text where the picture has it', async () => {
  // These pages lose 12 points on the left, 24 at the bottom, 0 on the right and 18 at the top.
  const cases = [
    { turn: 0, left: 12, top: 18 },
    { turn: 90, left: 24, top: 12 },
    { turn: 180, left: 0, top: 24 },
    { turn: 270, left: 18, top: 0 },
    { turn: -90, left: 18, top: 0 },
    { turn: 450, left: 24, top: 12 },
  ]
  const pdf = await PDFDocument.create()
  for (const { turn } of cases) {
    const sheet = addScannedPage(pdf, await printed(LINES, SIZE, -turn))
    sheet.setRotation(degrees(turn))
    // The crop box exceeds the media box, and its corners are swapped.
    sheet.node.set(PDFName.CropBox, pdf.context.obj([999, sheet.getHeight() - 18, 0, 24]))
    sheet.node.set(PDFName.MediaBox, pdf.context.obj([12, 0, sheet.getWidth(), sheet.getHeight()]))
  }
  // One page inherits its attributes.
  for (const name of [PDFName.Rotate, PDFName.CropBox, PDFName.MediaBox, PDFName.Resources]) {
    const { node } = pdf.getPage(1)
    pdf.catalog.Pages().set(name, node.get(name) ?? expect.unreachable())
    node.delete(name)
  }
  const original = await pdf.save()
  const searchable = await write(original, await read(original))
  for (const [at, { turn, left, top }] of cases.entries())
    expect(placesOf(searchable, at + 1), `${turn} degrees`).toEqual(wordsAt(left, top))
  expect(pixelsOf(searchable)).toBe(pixelsOf(original))
})

test('typed, empty and unread pages, links, forms, bookmarks and metadata stay as they are', async () => {
  const pdf = await PDFDocument.load(await printed('Größe, señal, smørbrød', SIZE))
  const { context } = pdf
  pdf.addPage(SIZE)
  const sheet = addScannedPage(pdf, paper)
  // The unread page shares its content with the one that was read.
  sheet.node.set(PDFName.Contents, context.register(sheet.node.Contents() ?? expect.unreachable()))
  const twin = pdf.addPage(SIZE)
  for (const [name, value] of sheet.node.entries()) if (name !== PDFName.Annots) twin.node.set(name, value)
  const link = {
    Subtype: 'Link',
    Rect: [0, 0, 50, 20],
    A: { S: 'URI', URI: PDFString.of('https://example.org/terms') },
  }
  sheet.node.addAnnot(context.register(context.obj(link)))
  pdf.getForm().createTextField('total').addToPage(pdf.getPage(0))
  const bookmark = context.register(context.obj({ Title: PDFString.of('Opening hours'), Dest: [sheet.ref, 'Fit'] }))
  pdf.catalog.set(PDFName.of('Outlines'), context.obj({ First: bookmark, Last: bookmark }))
  pdf.setProducer('A scanner')
  const original = await pdf.save()

  const searchable = await write(original, [typed, { ...page, text: ' \n' }, page, undefined])
  expect([1, 2, 3, 4].map((n) => placesOf(searchable, n))).toEqual([placesOf(original, 1), [], wordsAt(), []])
  expect(pixelsOf(searchable)).toBe(pixelsOf(original))
  expect(String(poppler('pdfinfo', searchable, '-url'))).toContain('example.org/terms')
  const after = await PDFDocument.load(searchable, { updateMetadata: false })
  expect(String(after.catalog)).toBe(String(pdf.catalog))
  expect(String(after.context.lookup(bookmark))).toContain('Opening hours')
  expect(after.getForm().getFields()).toHaveLength(1)
  expect(after.getProducer()).toBe('A scanner')
})

test('a scan with a stamp gets its text, and a typed page is no scan', async () => {
  const stamps = ['', '7\n', 'Scanned with the office scanner\n']
  for (const stamp of stamps) expect(isScan(stamp, { ...page, text: page.text + stamp }), stamp).toBe(true)
  expect(isScan(LINES, page)).toBe(false)
  expect(placesOf(await write(scan, [{ ...page, hasOwnText: true }]), 1)).toEqual(wordsAt())
})

test('a linearized PDF with object streams keeps its title and author', async () => {
  // This is an empty page after `qpdf --linearize --object-streams=generate`.
  const original = readFileSync(new URL('../fixtures/linearized.pdf', import.meta.url))
  const info = String(poppler('pdfinfo', await write(original, [page])))
  expect(info).toMatch(/^Title: +Opening hours$/m)
  expect(info).toMatch(/^Author: +Harbour office$/m)
})

test('a PDF gets neither object streams nor a cross-reference stream, which PDF/A-1 forbids', async () => {
  const original = await (await PDFDocument.load(scan)).save({ useObjectStreams: false })
  const searchable = await write(original, [page])
  expect(searchable.toString('latin1').match(/\/(ObjStm|XRef)\b/g)).toBeNull()
  expect(placesOf(searchable, 1)).toEqual(wordsAt())
})

test('an image whose name has an escape in lower case stays visible', async () => {
  const pdf = await PDFDocument.create()
  const { node } = addScannedPage(pdf, paper)
  const objects = node.normalizedEntries().XObject
  objects.set(PDFName.of('Num#E9ris'), objects.values()[0] ?? expect.unreachable())
  node.set(PDFName.Contents, pdf.context.register(pdf.context.stream('q 264 0 0 120 0 0 cm q /Num#e9ris Do')))
  const original = Buffer.from(await pdf.save({ useObjectStreams: false }))
  original.write('Num#e9', original.indexOf('Num#E9'))
  const searchable = await write(original, [page])
  expect(pixelsOf(searchable)).toBe(pixelsOf(original))
  expect(placesOf(searchable, 1)).toEqual(wordsAt())
})

test('a PDF still opens if an edit has reused the number of an object', async () => {
  const pdf = await PDFDocument.load(scan)
  const { objectNumber } = pdf.context.register(pdf.context.stream('old'))
  const first = Buffer.from(await pdf.save({ useObjectStreams: false }))
  const object = `\n${objectNumber} 1 obj\n(new)\nendobj\n`
  const previous = /startxref\s+(\d+)/.exec(String(first))?.[1]
  const update = [
    `${object}xref\n${objectNumber} 1\n${String(first.length + 1).padStart(10, '0')} 00001 n `,
    `trailer << /Size ${objectNumber + 1} /Root ${pdf.context.trailerInfo.Root} /Prev ${previous} >>`,
    `startxref\n${first.length + object.length}\n%%EOF`,
  ]
  const searchable = await write(Buffer.concat([first, Buffer.from(update.join('\n'))]), [page])
  expect(searchable.includes(`\n${objectNumber} 0 obj`)).toBe(false)
  expect(placesOf(searchable, 1)).toEqual(wordsAt())
})

test('a PDF that cannot be changed is refused with the reason, unless it needs no layer', async () => {
  const locked = await protectedCopy(scan)
  expect(pixelsOf(locked)).toBe(pixelsOf(scan))
  await expect(write(locked, [page])).rejects.toThrow(/protected against changes.*still download its text/)
  expect(await write(locked, [typed])).toEqual(locked)
  const signed = await PDFDocument.load(scan)
  signed.context.register(signed.context.obj({ FT: 'Sig', V: { ByteRange: [0, 1, 2, 3] } }))
  await expect(write(await signed.save(), [page])).rejects.toThrow('invalidate its signature')
  await expect(write(scan, [page, page])).rejects.toThrow('list of pages is damaged')
  await expect(write(scan.subarray(0, 16), [page])).rejects.toThrow('it is damaged')
})

test('photos become a new PDF, with a note for one that was not read', async () => {
  const pdf = await bytesOf(pdfOfPhotos([undefined, page]))
  expect(String(poppler('pdftotext', pdf))).toContain('[Page 1 could not be read.]')
  expect(placesOf(pdf, 2)).toEqual(wordsAt())
})

test('a page that is upside down is doubtful, but a clean or an empty one is not', async () => {
  const [turned] = (await read(await printed(LINES, SIZE, 180))) as [Page]
  expect([turned, page, { ...page, text: '', confidence: 0 }].map(isDoubtful)).toEqual([true, false, false])
})

test("a volunteer's page needs a layer unless it has its own text", () => {
  const bare = { ...page, layer: undefined }
  const sent = [page, { ...bare, hasOwnText: true }, bare, { ...page, confidence: {} }, null]
  expect(sent.map(isPage)).toEqual([true, true, false, false, false])
})
