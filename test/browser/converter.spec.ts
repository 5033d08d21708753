import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import sharp from 'sharp'
import { drawPhotos } from '../fixtures/photos.ts'
import { recordedSince } from '../fixtures/recordings.ts'
import { checkAppearance } from './appearance.ts'
import { test } from './applications.ts'
import { downloadStreamed, downloadWhole, linkFrom, press } from './converter.ts'
import { expect, type Page } from './fixtures.ts'
import { openRecorded, scrambleCanvases } from './tool-devices.ts'

/** Drops a folder as the operating system does. */
async function drop(page: Page, folder: string): Promise<void> {
  await page.locator('legend').scrollIntoViewIfNeeded()
  const { x = 0, y = 0 } = (await page.locator('legend').boundingBox()) ?? {}
  const session = await page.context().newCDPSession(page)
  const data = { items: [], files: [folder], dragOperationsMask: 1 }
  for (const type of ['dragEnter', 'dragOver', 'drop'] as const)
    await session.send('Input.dispatchDragEvent', { type, x: x + 5, y: y + 5, data })
}

test('the photo converter: a folder, a second device and a volunteer, a reload, and taking access away @slow', async ({
  applications,
  browsers,
}, info) => {
  const [laptop, phone, volunteer] = (await browsers(3)) as [Page, Page, Page]
  const folder = info.outputPath('album')
  mkdirSync(join(folder, '2026'), { recursive: true })
  for (const { name, buffer } of await drawPhotos(laptop, 8)) writeFileSync(join(folder, '2026', name), buffer)
  for (const name of ['broken.jpg', 'notes.txt']) writeFileSync(join(folder, name), 'no photo')
  const showsAll = async (page: Page): Promise<void> => {
    await expect(page.getByRole('status')).toContainText('8 of 9 photos converted, 1 failed')
    await expect(page.locator('#savings')).toContainText('in 8 photos')
    await page.evaluate(() => scrollTo(0, 0))
    await expect(page.locator('#results img')).toHaveCount(8)
    await expect(page.locator('#results img').first()).toHaveJSProperty('naturalWidth', 320)
    await expect(page.getByText('album/broken.jpg: cannot be read')).toBeVisible()
    await expect(page.getByText('album/notes.txt')).toBeVisible()
  }

  await laptop.goto(`${applications}/examples/convert-photos/`)
  await phone.goto(await linkFrom(laptop, 'Add a device', /\/#tabkeeper=/))
  await volunteer.goto(await linkFrom(laptop, 'Add a volunteer', /volunteer#/))
  await expect(phone.getByRole('list', { name: 'Volunteers' })).toContainText('connected')
  await drop(laptop, folder)
  await expect(laptop.getByRole('status')).toContainText('so you can reload')
  await laptop.reload()
  for (const page of [laptop, phone]) await showsAll(page)
  await expect(laptop.getByRole('list', { name: 'Devices' })).toContainText(/this device.*volunteer/)
  await press(phone, 'Retry failures')
  const names = Array.from({ length: 8 }, (_, n) => `album/2026/photo ${n}.webp`)
  const files = await downloadWhole(phone)
  expect([...files.keys()]).toEqual(names)
  for (const file of files.values()) expect(await sharp(file).metadata()).toMatchObject({ format: 'webp', width: 1600 })

  await linkFrom(laptop, 'Add a device', /\/#tabkeeper=/)
  await showsAll(laptop)
  await expect(laptop.getByText('This link works only on this computer')).toBeVisible()
  await checkAppearance(laptop, info)

  await press(laptop, 'Remove')
  await expect(volunteer.getByRole('status')).toContainText('Your link has ended')
  const otherTab = await laptop.context().newPage()
  await otherTab.goto(laptop.url())
  await showsAll(otherTab)
  laptop.once('dialog', (dialog) => void dialog.accept())
  await press(laptop, 'Remove other devices')
  await press(phone, 'Delete its photos and start over')
  await expect(phone.getByLabel('Choose photos')).toBeVisible()
  // The hooks of both tabs have moved to the new keeper.
  await expect(laptop.locator('#link')).toHaveCount(0)
  for (const page of [laptop, otherTab]) await showsAll(page)
  otherTab.once('dialog', (dialog) => void dialog.accept())
  await press(otherTab, 'Clear')
  await expect(laptop.getByText('Your converted photos appear here')).toBeVisible()
  await laptop.getByLabel('Choose photos').setInputFiles(await drawPhotos(laptop, 1))
  await expect(otherTab.getByRole('status')).toContainText('1 of 1 photos converted')
})

/** Returns a JPEG with a white corner, which shows how it is turned and mirrored. */
async function photo(name: string, orientation = 1, width = 32) {
  const buffer = await sharp({ create: { width, height: 16, channels: 3, background: 'white' } })
    .extend({ right: 32, bottom: 16, background: 'black' })
    .withMetadata({ orientation })
    .jpeg()
    .toBuffer()
  return { name, mimeType: 'image/jpeg', buffer }
}

test('the photo converter takes more photos during a job, lets a device leave, and saves all upright @alone', async ({
  applications,
  browsers,
}) => {
  const [laptop, phone] = (await browsers(2)) as [Page, Page]
  const turned = await Promise.all([1, 2, 3, 4, 5, 6, 7, 8].map((n) => photo(`${n}.jpg`, n)))
  await laptop.goto(`${applications}/examples/convert-photos/`)
  const input = laptop.getByLabel('Choose photos')
  const status = laptop.getByRole('status')
  await input.setInputFiles({ name: '<b>.txt', mimeType: 'text/plain', buffer: Buffer.from('other') })
  await expect(laptop.locator('details')).toHaveText('1 file skipped (no image that this browser reads)<b>.txt')
  await input.setInputFiles(turned.slice(0, 1))
  await expect(status).toContainText(/1 of 1 .* download later/)

  await phone.goto(await linkFrom(laptop, 'Add a device', /#tabkeeper=/))
  for (const page of [laptop, phone]) await page.getByLabel('Convert on this device').uncheck()
  const devices = phone.getByRole('list', { name: 'Devices' }).getByRole('listitem')
  await expect(devices).toContainText(['(this device) paused 0 photos', 'paused 1 photo'])
  await input.setInputFiles(turned)
  await expect(laptop.getByText('already listed 1 file')).toBeVisible()
  await input.setInputFiles(await photo('1.JPG', 1, 200))
  await expect(status).toContainText(/1 of 9 .* your other devices have everything/, { timeout: 90_000 })
  await laptop.goto('about:blank')

  await phone.getByLabel('Convert on this device').check()
  const files = await downloadStreamed(phone)
  await expect(devices).toContainText(['(this device) ready 8 photos', 'away 1 photo'])
  expect([...files.keys()]).toEqual([...turned.map((_, at) => `${at + 1}.webp`), '1 (2).webp'])
  const shown = (image?: Buffer) => sharp(image).autoOrient().threshold().raw().toBuffer()
  for (const [at, { name, buffer }] of turned.entries())
    expect((await shown(files.get(`${at + 1}.webp`))).equals(await shown(buffer)), name).toBe(true)
})

test('the photo converter replaces edited and repaired photos, and knows the others', async ({
  applications,
  openPage,
}, info) => {
  const page = await openPage(`${applications}/examples/convert-photos/`)
  const status = page.getByRole('status')
  const folder = info.outputPath('album')
  mkdirSync(folder, { recursive: true })
  // Bytes after the end of a JPEG are ignored, so all these files have the same size.
  const save = async (name: string, width: number) =>
    writeFileSync(join(folder, name), Buffer.concat([(await photo(name, 1, width)).buffer], 5000))
  const choose = () => page.getByLabel('Choose a folder').setInputFiles(folder)
  async function widths() {
    const files = [...(await downloadWhole(page))]
    return Object.fromEntries(
      await Promise.all(files.map(async ([name, file]) => [name, (await sharp(file).metadata()).width - 32])),
    )
  }
  await save('a.jpg', 10)
  await save('b.jpg', 20)
  await save('c.jpg', 30)
  writeFileSync(join(folder, 'd.jpg'), Buffer.alloc(5000))
  await page.getByLabel('Choose photos').setInputFiles(join(folder, 'a.jpg'))
  await expect(status).toContainText('1 of 1 photos converted.')
  await choose()
  await expect(status).toContainText('3 of 4 photos converted, 1 failed.')

  await save('b.jpg', 21)
  await save('d.jpg', 40)
  page.once('dialog', (dialog) => void dialog.accept())
  await choose()
  await expect(
    page.getByText('replacements for 2 photos of the same name. The album already listed 2 files'),
  ).toBeVisible()
  await expect(status).toContainText('4 of 4 photos converted.')
  await expect(page.locator('details')).toHaveCount(0)
  await expect(page.locator('#savings')).toContainText('in 4 photos')
  await expect(page.locator('figcaption')).toContainText(['a.jpg', 'c.jpg', 'b.jpg', 'd.jpg'])
  await expect(page.locator('figcaption')).toHaveCount(4)
  expect(await widths()).toEqual({ 'a.webp': 10, 'album/b.webp': 21, 'album/c.webp': 30, 'album/d.webp': 40 })

  await save('b.jpg', 20)
  page.once('dialog', (dialog) => void dialog.accept())
  await choose()
  await expect(page.getByText('replacements for 1 photo')).toBeVisible()
  await expect(page.locator('figcaption')).toContainText(['a.jpg', 'c.jpg', 'd.jpg', 'b.jpg'])
  expect(await widths()).toEqual({ 'a.webp': 10, 'album/b.webp': 20, 'album/c.webp': 30, 'album/d.webp': 40 })
  page.once('dialog', (dialog) => void dialog.accept())
  await press(page, 'Clear')
  await expect(page.getByText('Your converted photos appear here')).toBeVisible()
  await expect(page.getByText('already listed')).toHaveCount(0)
})

test('the photo converter keeps a photo until its replacement is converted, and keeps both on request', async ({
  applications,
  openPage,
}) => {
  const page = await openPage(`${applications}/examples/convert-photos/`)
  const status = page.getByRole('status')
  const input = page.getByLabel('Choose photos')
  await input.setInputFiles(await photo('a.jpg', 1, 10))
  await expect(status).toContainText('1 of 1 photos converted.')
  page.once('dialog', (dialog) => void dialog.accept())
  await input.setInputFiles({ name: 'a.jpg', mimeType: 'image/jpeg', buffer: Buffer.from('truncated') })
  await expect(status).toContainText('1 of 2 photos converted, 1 failed.')
  await expect(page.locator('figcaption')).toHaveCount(1)
  expect([...(await downloadWhole(page)).keys()]).toEqual(['a.webp'])

  // A download that starts before the replacement is converted has only the new photo.
  await page.getByLabel('Convert on this device').uncheck()
  await expect(page.getByRole('list', { name: 'Devices' })).toContainText('paused')
  page.once('dialog', (dialog) => void dialog.accept())
  await input.setInputFiles(await photo('a.jpg', 1, 20))
  await expect(status).toContainText(/1 of 3 .* so you can reload/)
  const download = downloadWhole(page)
  await expect(page.getByText('Saving: 0 photos so far')).toBeVisible()
  await page.getByLabel('Convert on this device').check()
  const files = await download
  expect([...files.keys()]).toEqual(['a.webp'])
  expect(await sharp(files.get('a.webp')).metadata()).toMatchObject({ width: 52 })
  await expect(status).toContainText('1 of 1 photos converted.')

  page.once('dialog', (dialog) => void dialog.dismiss())
  await input.setInputFiles(await photo('a.jpg', 1, 30))
  await expect(status).toContainText('2 of 2 photos converted.')
  await page.reload()
  await expect(status).toContainText('2 of 2 photos converted.')
  expect([...(await downloadWhole(page)).keys()]).toEqual(['a.webp', 'a (2).webp'])
})

test('the photo converter ends with the last choice, also while a replacement is pending', async ({
  applications,
  openPage,
}) => {
  const page = await openPage(`${applications}/examples/convert-photos/`)
  const status = page.getByRole('status')
  const input = page.getByLabel('Choose photos')
  await input.setInputFiles(await photo('a.jpg', 1, 10))
  await expect(status).toContainText('1 of 1 photos converted.')
  await page.getByLabel('Convert on this device').uncheck()
  page.on('dialog', (dialog) => void dialog.accept())
  for (const [at, width] of [20, 30, 10].entries()) {
    await input.setInputFiles(await photo('a.jpg', 1, width))
    await expect(status).toContainText(new RegExp(`1 of ${at + 2} .*so you can reload`))
  }
  await page.getByLabel('Convert on this device').check()
  await expect(status).toContainText('1 of 1 photos converted.')
  const files = await downloadWhole(page)
  expect([...files.keys()]).toEqual(['a.webp'])
  const { width } = await sharp((await photo('a.jpg', 1, 10)).buffer).metadata()
  expect(await sharp(files.get('a.webp')).metadata()).toMatchObject({ width })
})

test('the photo converter opens the whole link in the tab where a part of it has failed', async ({
  applications,
  browsers,
}) => {
  const [laptop, phone] = (await browsers(2)) as [Page, Page]
  async function openInTwoAttempts(link: string) {
    await phone.goto(link.slice(0, link.indexOf('#') + 40))
    await expect(phone.getByRole('alert')).toContainText(/invitation/i)
    await phone.goto(link)
  }
  await laptop.goto(`${applications}/examples/convert-photos/`)
  await openInTwoAttempts(await linkFrom(laptop, 'Add a volunteer', /volunteer#/))
  await expect(laptop.getByRole('list', { name: 'Volunteers' })).toContainText('connected')
  await openInTwoAttempts(await linkFrom(laptop, 'Add a device', /\/#tabkeeper=/))
  await expect(phone.getByLabel('Choose photos')).toBeVisible()
})

test('the photo converter obeys Pause and Clear while it reads files', async ({ applications, openPage }) => {
  const page = await openPage(`${applications}/examples/convert-photos/`)
  const status = page.getByRole('status')
  const input = page.getByLabel('Choose photos')
  await page.getByLabel('Convert on this device').uncheck()
  await expect(page.getByRole('list', { name: 'Devices' })).toContainText('paused')
  await input.setInputFiles(await photo('a.jpg'))
  await expect(status).toContainText(/0 of 1 .* so you can reload/)
  await page.evaluate(`File.prototype.arrayBuffer = async function () {
    await window.reading?.promise
    return Blob.prototype.arrayBuffer.call(this)
  }; undefined`)
  async function whileReading(name: string, act: () => Promise<void>) {
    await page.evaluate('window.reading = Promise.withResolvers(); undefined')
    await input.setInputFiles(await photo(name))
    await expect(page.getByText('Reading and storing your files')).toBeVisible()
    await act()
    await page.evaluate('window.reading.resolve()')
    await expect(page.getByText('Reading and storing your files')).toHaveCount(0)
  }

  await whileReading('b.jpg', async () => {
    await press(page, 'Pause')
    await expect(status).toContainText('Paused on all devices')
  })
  await expect(status).toContainText('0 of 2 photos converted.Paused on all devices')
  await whileReading('c.jpg', async () => {
    page.once('dialog', (dialog) => void dialog.accept())
    await press(page, 'Clear')
    await expect(page.getByText('Your converted photos appear here')).toBeVisible()
  })
  await expect(page.getByText('Your converted photos appear here')).toBeVisible()
  await expect(page.getByRole('alert')).toHaveCount(0)
})

test('the photo converter says how to finish a photo that its volunteer cannot convert', async ({
  applications,
  browsers,
}, info) => {
  const [laptop, volunteer] = (await browsers(2)) as [Page, Page]
  await laptop.goto(`${applications}/examples/convert-photos/`)
  await laptop.getByLabel('Convert on this device').uncheck()
  await volunteer.goto(await linkFrom(laptop, 'Add a volunteer', /volunteer#/))
  const damaged = { name: 'a.jpg', mimeType: 'image/jpeg', buffer: Buffer.from('no photo') }
  await laptop.getByLabel('Choose photos').setInputFiles([damaged, await photo('b.jpg')])
  await expect(laptop.getByRole('status')).toContainText('No volunteer could convert the remaining 1 photo.')
  await laptop.screenshot({ path: info.outputPath('stuck.png') })
  await expect(volunteer.getByRole('status')).toContainText('You have converted 1 photo')
  await expect(volunteer.getByRole('alert')).toHaveCount(0)
  await laptop.getByLabel('Convert on this device').check()
  await expect(laptop.getByRole('status')).toContainText('1 of 2 photos converted, 1 failed.')
})

test('the photo converter pauses across a reload, and continues', async ({ applications, openPage }, info) => {
  const page = await openPage(`${applications}/examples/convert-photos/`)
  const status = page.getByRole('status')
  const input = page.getByLabel('Choose photos')
  await input.setInputFiles(await drawPhotos(page, 2))
  await expect(status).toContainText('2 of 2 photos converted')
  await page.getByLabel('Convert on this device').uncheck()
  await expect(page.getByRole('list', { name: 'Devices' })).toContainText('paused')
  await input.setInputFiles(await Promise.all(['a.jpg', 'b.jpg', 'c.jpg'].map((name) => photo(name))))
  await expect(status).toContainText(/2 of 5 .* so you can reload/)
  // A pause ends a download that waits for the next photo.
  const download = downloadWhole(page)
  await expect(page.getByText('Saving: 2 photos so far')).toBeVisible()
  await press(page, 'Pause')
  expect((await download).size).toBe(2)
  await expect(page.getByText('Saved 2 photos. The album was paused')).toBeVisible()
  await expect(status).toContainText('Paused on all devices')
  // The reload switches this device on again.
  await page.reload()
  await expect(page.getByRole('list', { name: 'Devices' })).toContainText('ready')
  await input.setInputFiles(await photo('d.jpg'))
  await expect(status).toContainText(/2 of 6 .* so you can reload/)
  await page.waitForTimeout(2000)
  await expect(status).toContainText('2 of 6 photos converted.Paused on all devices')
  await page.screenshot({ path: info.outputPath('paused.png') })
  expect((await downloadWhole(page)).size).toBe(2)
  await press(page, 'Continue')
  await expect(status).toContainText('6 of 6 photos converted')
  await expect(page.getByRole('button', { name: /Pause|Continue/ })).toHaveCount(0)
})

test('the photo converter resumes interrupted adding, and cancels a download @slow', async ({
  applications,
  openPage,
}, info) => {
  const one = await photo('')
  // Bytes after the end of a JPEG are ignored, and make storing it take a while.
  const buffer = Buffer.concat([one.buffer, Buffer.alloc(300_000)])
  const photos = Array.from({ length: 100 }, (_, n) => info.outputPath(`${n}.jpg`))
  for (const path of photos) writeFileSync(path, buffer)
  const page = await openPage(`${applications}/examples/convert-photos/`)
  await page.getByLabel('Choose photos').setInputFiles(photos)
  await page.waitForFunction(() => document.querySelector('[role=status]'))
  await page.reload()
  await expect(page.getByText('Choose them again to continue')).toBeVisible()
  await page.getByLabel('Choose photos').setInputFiles(photos)
  await expect(page.getByRole('status')).toContainText('100 of 100 photos converted.', { timeout: 120_000 })
  await expect(page.getByText('already listed')).toHaveCount(0)
  expect((await downloadWhole(page)).size).toBe(100)

  await page.getByLabel('Convert on this device').uncheck()
  await expect(page.getByRole('list', { name: 'Devices' })).toContainText('paused')
  await page.getByLabel('Choose photos').setInputFiles(await photo('late.jpg'))
  await expect(page.getByRole('status')).toContainText('100 of 101')
  await press(page, 'Download all')
  await expect(page.getByText('The next photo is still being converted')).toBeVisible()
  await press(page, 'Cancel download')
  await expect(page.getByRole('button', { name: 'Download all' })).toBeEnabled()
  await expect(page.getByRole('alert')).toHaveCount(0)
})

test('the photo converter leaves its sample to others while the browser scrambles canvases', async ({
  applications,
  browsers,
}, info) => {
  const [laptop, volunteer] = (await browsers(2)) as [Page, Page]
  for (const page of [laptop, volunteer]) await scrambleCanvases(page, 'arrays')
  await laptop.goto(`${applications}/examples/convert-photos/`)
  await press(laptop, 'Try a sample')
  await volunteer.goto(await linkFrom(laptop, 'Add a volunteer', /volunteer#/))
  for (const page of [laptop, volunteer]) await expect(page.getByText('scrambled a test picture')).toBeVisible()
  await expect(laptop.getByRole('status')).toContainText('0 of 24 photos converted.')

  await volunteer.context().unrouteAll({ behavior: 'wait' })
  await volunteer.reload()
  await expect(volunteer.getByRole('status')).toContainText('You have converted 24 photos')
  await laptop.evaluate(() => scrollTo(0, 0))
  await expect(laptop.locator('figcaption')).toContainText(['Dawn-1', 'Dawn-2', 'Dawn-3', 'Dawn-4'])
  // A smaller copy would have to pass through a canvas.
  await expect(laptop.locator('#results img').first()).toHaveJSProperty('naturalWidth', 1920)
  await checkAppearance(laptop, info)
})

test('the photo converter names its library, reveals a link, and offers to remove devices once it has invited one', async ({
  applications,
  tabs,
}) => {
  const [page] = (await tabs(1)) as [Page]
  await page.setViewportSize({ width: 1280, height: 600 })
  await page.goto(`${applications}/examples/convert-photos/`)
  await expect(page.getByRole('link', { name: 'Tabkeeper' })).toHaveJSProperty('href', `${applications}/`)
  await expect(page.getByRole('list', { name: 'Devices' })).toContainText('this device')
  const remove = page.getByRole('button', { name: 'Remove other devices' })
  await expect(remove).toHaveCount(0)
  await press(page, 'Add a device')
  await expect(page.locator('#link')).toBeInViewport({ ratio: 0.9 })
  await expect(page.getByRole('button', { name: 'Copy the link' })).toBeInViewport({ ratio: 0.9 })

  // The invited device may have joined and left, so every page of the group has the button.
  const other = await page.context().newPage()
  await other.goto(page.url())
  await expect(other.getByRole('button', { name: 'Remove other devices' })).toBeVisible()
})

test('the photo converter shows, retries, extends and clears an album of 0.7', async ({ applications, tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  const first = await photo('a.jpg')
  await openRecorded(page, `${applications}/examples/convert-photos/`, '0.7', 'album')
  await expect(page.locator('details')).toContainText(['notes.txt', 'b.jpg: out of memory'])
  await expect(page.locator('figcaption')).toContainText(['a.jpg'])
  await expect(page.locator('#savings')).toContainText('in 1 photo')
  await press(page, 'Retry failures')
  await expect(page.locator('figcaption')).toContainText(['a.jpg', 'b.jpg'])

  // So many names are stored as a file.
  const others = Array.from({ length: 200 }, (_, n) => ({
    name: `${n}`.padEnd(200, 'x'),
    mimeType: 'text/plain',
    buffer: Buffer.from('text'),
  }))
  // That release stored no hashes, so the page asks before it replaces its photos.
  page.once('dialog', (dialog) => void dialog.accept())
  await page.getByLabel('Choose photos').setInputFiles([first, await photo('b.jpg'), await photo('c.jpg'), ...others])
  await expect(page.locator('#savings')).toContainText('in 3 photos')
  await expect(page.locator('summary')).toHaveText(/^201 files skipped/)
  expect([...(await downloadWhole(page)).keys()]).toEqual(['a.webp', 'b.webp', 'c.webp'])
  await expect(page.getByRole('alert')).toHaveCount(0)
  page.once('dialog', (dialog) => void dialog.accept())
  await press(page, 'Clear')
  await expect(page.getByText('Your converted photos appear here')).toBeVisible()
})

for (const release of recordedSince('0.9'))
  test(`the photo converter shows, downloads and extends an album of ${release}`, async ({ applications, page }) => {
    await openRecorded(page, `${applications}/examples/convert-photos/`, release, 'album')
    await expect(page.locator('details')).toContainText(['notes.txt'])
    await expect(page.locator('figcaption')).toContainText(['a.jpg'])
    await page.getByLabel('Choose photos').setInputFiles(await photo('b.jpg'))
    await expect(page.locator('#savings')).toContainText('in 2 photos')
    expect([...(await downloadWhole(page)).keys()]).toEqual(['a.webp', 'b.webp'])
  })
