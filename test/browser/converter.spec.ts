import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { drawPhotos } from '../fixtures/photos.ts'
import { expect, test } from './applications.ts'
import type { Page } from './fixtures.ts'

const press = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click({ timeout: 30_000 })

async function linkFrom(page: Page, button: string, pattern: RegExp): Promise<string> {
  await press(page, button)
  await expect(page.locator('#link')).toHaveValue(pattern)
  return page.locator('#link').inputValue()
}

/** Drops a folder as the operating system does. */
async function drop(page: Page, folder: string): Promise<void> {
  const { x = 0, y = 0 } = (await page.locator('legend').boundingBox()) ?? {}
  const session = await page.context().newCDPSession(page)
  const data = { items: [], files: [folder], dragOperationsMask: 1 }
  for (const type of ['dragEnter', 'dragOver', 'drop'] as const)
    await session.send('Input.dispatchDragEvent', { type, x: x + 5, y: y + 5, data })
}

test('the photo converter: a folder, a second device and a volunteer, a reload, and taking access away', async ({
  applications,
  browsers,
  complaints,
}, info) => {
  test.setTimeout(180_000)
  const [laptop, phone, volunteer] = (await browsers(3)) as [Page, Page, Page]
  const folder = info.outputPath('album')
  mkdirSync(join(folder, '2026'), { recursive: true })
  for (const { name, buffer } of await drawPhotos(laptop, 8)) writeFileSync(join(folder, '2026', name), buffer)
  for (const name of ['broken.jpg', 'notes.txt']) writeFileSync(join(folder, name), 'no photo')
  const showsAll = async (page: Page): Promise<void> => {
    await expect(page.getByRole('status')).toContainText('8 of 9 photos converted, 1 failed', { timeout: 60_000 })
    await expect(page.locator('#results img')).toHaveCount(8)
    await expect(page.locator('#results img').first()).toHaveJSProperty('naturalWidth', 1600)
    await expect(page.getByText('album/broken.jpg cannot be read')).toBeVisible()
  }

  await laptop.goto(`${applications}/examples/convert-photos/`)
  await phone.goto(await linkFrom(laptop, 'Add a device', /\/#tabkeeper=/))
  await volunteer.goto(await linkFrom(laptop, 'Add a volunteer', /volunteer#/))
  await expect(phone.getByRole('list', { name: 'Volunteers' })).toContainText('connected')
  await drop(laptop, folder)
  await expect(laptop.getByRole('status')).toContainText('so you can reload')
  await laptop.reload()
  for (const page of [laptop, phone]) await showsAll(page)
  await expect(laptop.getByRole('list', { name: 'Shares' })).toContainText('Computer')
  await press(phone, 'Retry failures')
  const [download] = await Promise.all([phone.waitForEvent('download'), press(phone, 'Download all')])
  expect(readFileSync(await download.path(), 'latin1').match(/album\/2026\/photo \d\.jpg\.webpRIFF/g)).toHaveLength(8)

  await linkFrom(laptop, 'Add a device', /\/#tabkeeper=/)
  await showsAll(laptop)
  for (const width of [390, 1280])
    for (const colorScheme of ['dark', 'light'] as const) {
      await laptop.setViewportSize({ width, height: 800 })
      await laptop.emulateMedia({ colorScheme })
      await laptop.screenshot({ path: info.outputPath(`${width}-${colorScheme}.png`), fullPage: true })
      expect(await laptop.evaluate(() => document.documentElement.scrollWidth)).toBe(width)
    }

  await press(laptop, 'Remove')
  await expect(volunteer.getByRole('status')).toContainText('Your link has ended')
  const otherTab = await laptop.context().newPage()
  await otherTab.goto(laptop.url())
  await showsAll(otherTab)
  laptop.once('dialog', (dialog) => void dialog.accept())
  await press(laptop, 'Remove other devices')
  await press(phone, 'Delete its photos and start over')
  await expect(phone.getByLabel('Or choose photos')).toBeVisible()
  // The hooks of both tabs have moved to the new keeper.
  await expect(laptop.locator('#link')).toHaveCount(0)
  for (const page of [laptop, otherTab]) await showsAll(page)
  await press(otherTab, 'Clear')
  await laptop.getByLabel('Or choose photos').setInputFiles(await drawPhotos(laptop, 1))
  await expect(otherTab.getByRole('status')).toContainText('1 of 1 photos converted')
  // The codec names the broken file in the console.
  expect(complaints.splice(0).filter((one) => !one.includes('Not a JPEG file'))).toEqual([])
})
