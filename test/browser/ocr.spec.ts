// Operates the OCR example as a user does, with the real pdf.js and tesseract.js.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import {
  beginText,
  degrees,
  endText,
  moveText,
  PDFBool,
  PDFDocument,
  PDFHexString,
  PDFName,
  PDFStream,
  PDFString,
  scale,
  setFontAndSize,
  setTextRenderingMode,
  showText,
  TextRenderingMode,
} from 'pdf-lib'
import sharp from 'sharp'
import { recordedSince } from '../fixtures/recordings.ts'
import {
  addPageOfStrips,
  addScannedPage,
  drawPages,
  lockedPdf,
  pixelsOf,
  placesOf,
  plainTexts,
  printed,
  protectedCopy,
  scanOf,
  typedPdf,
  withoutObjectOf,
} from '../fixtures/scans.ts'
import { checkAppearance } from './appearance.ts'
import { test } from './applications.ts'
import { linkFrom, press } from './converter.ts'
import { expect, type Page } from './fixtures.ts'
import { openRecorded, scrambleCanvases } from './tool-devices.ts'

const MODEL = /\/assets\/eng\.traineddata/

const pdf = (name: string, buffer: Buffer) => ({ name, mimeType: 'application/pdf', buffer })
const wordsOf = (text: string): string => text.trim().replace(/\s+/g, ' ')
/** Where tesseract.js sees a new paragraph varies with the JPEG noise, so empty lines do not count. */
const linesOf = (text: string): string[] => text.split('\n').filter(Boolean)
const textsOf = (page: Page) => page.locator('.pages .text')

/** Gives the browser one slot, and returns a list that collects the origins which it contacts. */
async function prepare(page: Page): Promise<Set<string>> {
  await page.addInitScript(() => Object.defineProperty(navigator, 'hardwareConcurrency', { value: 1 }))
  const origins = new Set<string>()
  page.context().on('request', (request) => origins.add(new URL(request.url()).origin))
  return origins
}

async function download(page: Page, button: string): Promise<string> {
  const [file] = await Promise.all([page.waitForEvent('download'), press(page, button)])
  return file.path()
}

/** Returns the words of each page of the searchable PDF, as another program finds them. */
async function searchableWords(page: Page): Promise<string[]> {
  const path = await download(page, 'Download searchable PDF')
  return execFileSync('pdftotext', ['-raw', path, '-'], { encoding: 'utf8' }).split('\f').slice(0, -1).map(wordsOf)
}

for (const { count, lines, tag } of [
  { count: 4, lines: 3, tag: [] },
  { count: 12, lines: 5, tag: ['@slow'] },
])
  test(
    `the OCR tool reads ${count} pages on two browsers, with a reload and a damaged page`,
    { tag },
    async ({ ocrTool, browsers }, info) => {
      const [laptop, phone] = (await browsers(2)) as [Page, Page]
      const jpegs = await drawPages(laptop, count, lines)
      const damaged = count / 2
      const origins = [await prepare(laptop), await prepare(phone)]
      // The phone keeps the first page until its model arrives, so the reload comes during the job.
      let letModelArrive = (): void => {}
      const arrival = new Promise<void>((resolve) => {
        letModelArrive = resolve
      })
      await phone.context().route(MODEL, (route) => arrival.then(() => route.continue()))

      await laptop.goto(ocrTool)
      await phone.goto(await linkFrom(laptop, 'Add a device', /#tabkeeper=/))
      await laptop.getByLabel('Read on this device').uncheck()
      const devices = phone.getByRole('list', { name: 'Devices' }).getByRole('listitem')
      await expect(devices).toContainText(['(this device) ready', 'paused'])
      await laptop.getByLabel('Choose files').setInputFiles(pdf('Größe 2026 (1).pdf', await scanOf(jpegs, damaged)))
      for (const page of [laptop, phone]) await expect(page.getByText(/Loading the text model: [1-9]/)).toBeVisible()
      await laptop.getByLabel('Read on this device').check()
      await expect(textsOf(phone).first()).toContainText('This is sheet')
      await expect(laptop.getByRole('status')).toContainText('so you can reload')
      await laptop.reload()
      letModelArrive()

      const plain = await plainTexts(jpegs)
      for (const [at, text] of plain.entries()) expect(text).toContain(`This is sheet ${at + 1} of the report`)
      for (const page of [laptop, phone]) {
        const ended = `${count - 1} of ${count} pages read, 1 failed.`
        await expect(page.getByRole('status')).toContainText(ended, { timeout: 180_000 })
        await expect(textsOf(page)).toHaveCount(count - 1)
        expect((await textsOf(page).allTextContents()).map(linesOf)).toEqual(plain.toSpliced(damaged, 1).map(linesOf))
        await expect(page.locator('.failures li')).toHaveText([`Page ${damaged + 1}: is damaged in the PDF file`])
      }
      await expect(devices).toContainText([/ready [1-9]/, /ready [1-9]/])
      const whole = plain.with(damaged, `[Page ${damaged + 1} could not be read.]\n`)
      const saved = readFileSync(await download(laptop, 'Download text'), 'utf8')
      expect(saved.split('\f').map(linesOf)).toEqual(whole.map(linesOf))
      expect(await searchableWords(phone)).toEqual(plain.with(damaged, '').map(wordsOf))
      for (const contacted of origins) expect([...contacted]).toEqual([new URL(ocrTool).origin])
      await checkAppearance(laptop, info)
    },
  )

test('the OCR tool names the cause if it cannot open a file, and reads photos as one document', async ({
  ocrTool,
  tabs,
}) => {
  const [page] = (await tabs(1)) as [Page]
  const jpegs = await drawPages(page, 2, 2)
  const scan = await scanOf(jpegs)
  await prepare(page)
  let loads = 0
  page.context().on('request', (request) => MODEL.test(request.url()) && loads++)
  await page.goto(ocrTool)
  const input = page.getByLabel('Choose files')
  await input.setInputFiles([
    pdf('cut.pdf', scan.subarray(0, 500)),
    pdf('locked.pdf', await lockedPdf()),
    pdf('notes.pdf', Buffer.from('some notes')),
    ...jpegs.map((buffer, at) => ({ name: `IMG_${9 + at}`, mimeType: 'text/plain', buffer })).reverse(),
  ])
  await expect(page.getByRole('alert')).toHaveText(
    `cut.pdf: is a damaged or incomplete PDF file
    locked.pdf: has a password. Add a copy without it
    notes.pdf: is neither a PDF file nor a photo`,
  )
  await expect(page.getByRole('heading', { level: 3 })).toHaveText(['Page 1 (IMG_9)', 'Page 2 (IMG_10)'])
  const words = await searchableWords(page)
  expect(words).toEqual([expect.stringContaining('sheet 1 of'), expect.stringContaining('sheet 2 of')])

  page.once('dialog', (dialog) => void dialog.accept())
  await press(page, 'Delete')
  await expect(page.getByRole('article')).toHaveCount(0)
  const typed = pdf('letter.pdf', await typedPdf('The font of this letter is not embedded'))
  for (const _ of [1, 2]) await input.setInputFiles(typed)
  await expect(textsOf(page)).toHaveText(['The font of this letter is not embedded'])
  await expect(page.getByRole('status')).toContainText(/1 of 1 pages read.*so you can reload/)
  const darkest = async () => (await sharp(await page.locator('.pages img').screenshot()).stats()).channels[0]?.min
  await expect.poll(darkest, 'the preview shows the letters').toBeLessThan(200)
  const [unchanged] = await Promise.all([page.waitForEvent('download'), press(page, 'Download searchable PDF')])
  expect(unchanged.suggestedFilename()).toBe('letter.pdf')
  expect(loads, 'one model serves both documents').toBe(1)
})

test('the OCR tool tells a damaged picture from a blank sheet, and opens older documents on request', async ({
  ocrTool,
  tabs,
}) => {
  const [page] = (await tabs(1)) as [Page]
  const [first, damaged, lost] = (await drawPages(page, 3, 2)) as [Buffer, Buffer, Buffer]
  const a4 = await sharp(first).extend({ right: 1080, bottom: 3108, background: '#f6f3ec' }).jpeg().toBuffer()
  const blank = await sharp(lost).linear(0, 255).jpeg().toBuffer()
  await prepare(page)
  await page.goto(ocrTool)
  const input = page.getByLabel('Choose files')
  await input.setInputFiles(pdf('old.pdf', withoutObjectOf(await scanOf([a4, damaged, blank, lost], 1), lost)))
  await expect(page.getByRole('status')).toContainText('3 of 4 pages read, 1 failed.')
  await expect(page.locator('.failures li')).toHaveText(['Page 2: is damaged in the PDF file'])
  await expect(page.locator('.pages li')).toContainText(['sheet 1 of', 'No text was found', 'No text was found'])

  const path = await download(page, 'Download searchable PDF')
  expect(execFileSync('pdfimages', ['-list', path], { encoding: 'utf8' })).toMatch(/ 2480 +3508 .*\n.* 1400 +400 /)
  // The first word was drawn 100 pixels from the left, on a baseline at 170 pixels.
  const corner = ['-l', '1', '-r', '300', '-x', '90', '-y', '120', '-W', '110', '-H', '70']
  expect(execFileSync('pdftotext', [...corner, path, '-'], { encoding: 'utf8' })).toMatch(/^This?\b/)

  // A retry keeps the other pages, and the damaged picture fails again.
  await page.getByLabel('Read on this device').uncheck()
  await press(page, 'Retry missing pages')
  await expect(page.locator('.failures li')).toHaveCount(0)
  await page.getByLabel('Read on this device').check()
  await expect(page.locator('.failures li')).toHaveText([/^Page 2: is damaged/])
  await expect(page.locator('.pages li')).toHaveCount(3)

  // The new document can only be read after the reload.
  await page.getByLabel('Read on this device').uncheck()
  await input.setInputFiles(pdf('new.pdf', await scanOf([damaged])))
  await expect(page.getByRole('status')).toContainText(/3 of 5 .* so you can reload/)
  await page.reload()
  await expect(textsOf(page)).toHaveText([/sheet 2 of/])
  await press(page, 'Open')
  await expect(textsOf(page)).toHaveText([/sheet 2 of/, /sheet 1 of/])
})

/** Returns a PDF with these pages: typed, empty, turned and cropped, upside down, Japanese, and two stamped. */
async function mixedPdf(): Promise<Buffer> {
  const mixed = await PDFDocument.load(await typedPdf('Größe, señal, smørbrød'))
  mixed.addPage([200, 100])
  const lines = 'Harbour office opens at seven\nand the market closes at noon'
  const turned = addScannedPage(mixed, await printed(lines, [240, 120], -90))
  turned.setRotation(degrees(90))
  turned.setCropBox(20, 10, 90, 220)
  // Word processors put a space beside a pasted scan.
  turned.drawText(' ', { size: 0.1 })
  addScannedPage(mixed, await printed(lines, [240, 120], 180))
  const named = { Type: 'Font', BaseFont: 'HeiseiMin-W3' }
  const glyphs = {
    ...named,
    Subtype: 'CIDFontType0',
    CIDSystemInfo: { Registry: PDFString.of('Adobe'), Ordering: PDFString.of('Japan1'), Supplement: 2 },
    FontDescriptor: { Type: 'FontDescriptor', FontName: named.BaseFont, Flags: 4 },
  }
  const font = mixed.context.obj({ ...named, Subtype: 'Type0', Encoding: 'UniJIS-UCS2-H', DescendantFonts: [glyphs] })
  const japanese = mixed.addPage([200, 100])
  const name = japanese.node.newFontDictionary('Font', mixed.context.register(font))
  japanese.pushOperators(
    beginText(),
    setFontAndSize(name, 12),
    moveText(30, 50),
    showText(PDFHexString.of('54088a08')),
    endText(),
  )
  for (const turn of [0, 180])
    addScannedPage(mixed, await printed(lines, [240, 120], turn)).drawText('Copy', { x: 0.1, y: 0.1, size: 0.06 })
  return Buffer.from(await mixed.save())
}

test('the OCR tool adds text to the original, flags a doubtful page, and gives the text of a protected PDF', async ({
  ocrTool,
  tabs,
}, info) => {
  const [page] = (await tabs(1)) as [Page]
  const original = await mixedPdf()
  await prepare(page)
  await page.goto(ocrTool)
  await page.getByLabel('Choose files').setInputFiles(pdf('mixed.pdf', original))
  await expect(page.getByRole('status')).toContainText('7 of 7 pages read.')
  await expect(page.locator('.pages li')).toContainText([
    /already has text.*Größe, señal, smørbrød/,
    'No text was found',
    'Harbour office',
    'low confidence',
    /already has text.*合計/,
    /^Page 6Harbour office/,
    /already has text.*low confidence.*Copy/,
  ])
  await expect(page.getByText('Check the text of pages 4, 7.')).toBeVisible()
  await checkAppearance(page, info)
  const searchable = readFileSync(await download(page, 'Download searchable PDF'))
  expect(pixelsOf(searchable)).toBe(pixelsOf(original))
  expect(searchable.length - original.length).toBeLessThan(3 * 20_000)
  for (const number of [1, 2, 5, 7]) expect(placesOf(searchable, number)).toEqual(placesOf(original, number))
  expect(placesOf(searchable, 3)[0]).toEqual({ word: 'Harbour', x: expect.closeTo(30, -1), y: expect.closeTo(26, -1) })
  expect(placesOf(searchable, 6).map(({ word }) => word)).toEqual(expect.arrayContaining(['Harbour', 'noon', 'Copy']))

  const locked = await protectedCopy(await scanOf(await drawPages(page, 1, 2)))
  await page.getByLabel('Choose files').setInputFiles(pdf('protected.pdf', locked))
  await expect(textsOf(page)).toHaveText([/sheet 1 of/])
  await press(page, 'Download searchable PDF')
  await expect(page.getByRole('alert')).toContainText('it is protected against changes')
  expect(readFileSync(await download(page, 'Download text'), 'utf8')).toContain('sheet 1 of')
})

test('the OCR tool reads a scan with a long footer, unless it has a text layer', async ({ ocrTool, page }) => {
  const lines = 'Harbour office opens at seven\nand the market closes at noon\n'.repeat(3)
  const footer = 'This copy was made for the records of the town and is not for sale.\n'.repeat(4)
  const size: [number, number] = [300, 400]
  const file = await PDFDocument.create()
  for (const kind of ['image', 'mask', 'layer', 'typed']) {
    const sheet = kind === 'typed' ? file.addPage(size) : addScannedPage(file, await printed(lines, size))
    if (kind !== 'typed') sheet.pushOperators(scale(1 / sheet.getWidth(), 1 / sheet.getHeight()))
    if (kind === 'mask') {
      const [image] = sheet.node.normalizedEntries().XObject.values()
      const { dict } = file.context.lookup(image, PDFStream)
      dict.delete(PDFName.of('ColorSpace'))
      dict.set(PDFName.of('ImageMask'), PDFBool.True)
    }
    sheet.drawText(footer, { x: 20, y: 60, size: 8, lineHeight: 11 })
    if (kind === 'layer') {
      sheet.pushOperators(setTextRenderingMode(TextRenderingMode.Invisible))
      sheet.drawText('Recognized before', { x: 40, y: 350, size: 11 })
    }
  }
  addPageOfStrips(file, await printed(lines, size)).drawText(footer, { x: 20, y: 60, size: 8, lineHeight: 11 })
  const original = Buffer.from(await file.save())
  await prepare(page)
  await page.goto(ocrTool)
  await page.getByLabel('Choose files').setInputFiles(pdf('footer.pdf', original))
  await expect(page.getByRole('status')).toContainText('5 of 5 pages read.')
  await expect(page.locator('.pages li')).toContainText([
    /^Page 1Harbour office/,
    /^Page 2Harbour office/,
    /already has text.*Recognized before/s,
    /already has text/,
    /^Page 5Harbour office/,
  ])
  const searchable = readFileSync(await download(page, 'Download searchable PDF'))
  for (const number of [1, 2, 5]) expect(placesOf(searchable, number).map(({ word }) => word)).toContain('Harbour')
  for (const number of [3, 4]) expect(placesOf(searchable, number)).toEqual(placesOf(original, number))
})

test('the OCR tool reads its sample, but not while the browser scrambles canvases @slow', async ({ ocrTool, tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await prepare(page)
  await scrambleCanvases(page, 'files')
  await page.goto(ocrTool)
  await press(page, 'Try a sample')
  await expect(page.getByRole('alert')).toContainText('scrambled a test picture')
  await expect(page.getByRole('status')).toContainText(/0 of 3 pages read.*so you can reload/)
  await expect(page.getByRole('list', { name: 'Devices' })).toContainText('paused')
  await page.context().unrouteAll({ behavior: 'wait' })
  await page.reload()
  await expect(textsOf(page)).toContainText(['Three keepers', 'The lamp never went out', 'the same story again'])
  await expect(page.getByText('low confidence')).toHaveCount(0)
})

test('the OCR tool shows, finishes and deletes a document of 0.7', async ({ ocrTool, tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await prepare(page)
  await openRecorded(page, ocrTool, '0.7', 'document')
  await expect(page.getByRole('heading', { name: 'old.pdf' })).toBeVisible()
  expect(await searchableWords(page)).toEqual(['Größe, señal, smørbrød', 'The office opens at seven'])
  page.once('dialog', (dialog) => void dialog.accept())
  await press(page, 'Delete')
  await expect(page.getByRole('article')).toHaveCount(0)
})

for (const release of recordedSince('0.9'))
  test(`the OCR tool shows and downloads a document of ${release}`, async ({ ocrTool, page }) => {
    await openRecorded(page, ocrTool, release, 'document')
    await expect(page.getByRole('heading', { name: 'old.pdf' })).toBeVisible()
    expect(await searchableWords(page)).toEqual(['The office opens at seven'])
  })

test('the OCR tool reports a model that does not load, and a volunteer reads instead @slow', async ({
  ocrTool,
  browsers,
  complaints,
}) => {
  const [laptop, volunteer] = (await browsers(2)) as [Page, Page]
  const scan = await scanOf(await drawPages(laptop, 2, 2))
  for (const page of [laptop, volunteer]) await prepare(page)
  await laptop.context().route(MODEL, (route) => route.fulfill({ status: 503 }))
  await laptop.goto(ocrTool)
  const link = await linkFrom(laptop, 'Add a volunteer', /volunteer#/)
  await laptop.getByLabel('Choose files').setInputFiles(pdf('scan.pdf', scan))
  await expect(laptop.getByText('The text model could not be loaded')).toBeVisible()
  await laptop.getByLabel('Read on this device').uncheck()
  await volunteer.goto(link)
  await expect(textsOf(laptop)).toContainText(['sheet 1 of', 'sheet 2 of'])
  await expect(volunteer.getByRole('status')).toContainText('You have read 2 pages')
  expect(complaints.splice(0).filter((one) => !one.includes('503'))).toEqual([])
})

test("the OCR tool refuses a volunteer's invalid text layer", async ({ ocrTool, browsers }) => {
  const [laptop, volunteer] = (await browsers(2)) as [Page, Page]
  const scan = await scanOf(await drawPages(laptop, 1, 2))
  for (const page of [laptop, volunteer]) await prepare(page)
  const truncateLayers = `self.Blob = new Proxy(Blob, {
    construct: (Real, [parts, options]) => new Real(parts?.[0]?.[0] === 0x25 && parts[0].length < 9000 ? ['%'] : parts, options),
  });`
  await volunteer.context().route(/\/assets\/worker-.*\.js/, async (route) => {
    const response = await route.fetch()
    await route.fulfill({ response, body: truncateLayers + (await response.text()) })
  })
  await laptop.goto(ocrTool)
  await laptop.getByLabel('Read on this device').uncheck()
  await volunteer.goto(await linkFrom(laptop, 'Add a volunteer', /volunteer#/))
  const refusal = laptop.waitForEvent('console', (message) => message.text().includes('No PDF header'))
  await laptop.getByLabel('Choose files').setInputFiles(pdf('scan.pdf', scan))
  await refusal
  await laptop.getByLabel('Read on this device').check()
  await expect(textsOf(laptop)).toHaveCount(1)
  expect(await searchableWords(laptop)).toEqual([expect.stringContaining('sheet 1 of')])
})

test("the OCR tool's files that call the library have fewer than 100 lines", () => {
  const folder = new URL('../../examples/ocr/', import.meta.url)
  const sources = readdirSync(folder).map((name) => readFileSync(new URL(name, folder), 'utf8'))
  const callers = sources.filter((source) => /^import (?!type).* from 'tabkeeper/m.test(source))
  expect(callers).toHaveLength(2)
  expect(callers.join('').split('\n').length).toBeLessThan(100)
})
