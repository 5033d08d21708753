// Operates the photo converter as a user does.
import { readFileSync } from 'node:fs'
import { expect, type Page } from './fixtures.ts'

export const press = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).click()

export async function linkFrom(page: Page, button: string, pattern: RegExp): Promise<string> {
  await press(page, button)
  await expect(page.locator('#link')).toHaveValue(pattern)
  return page.locator('#link').inputValue()
}

/** Returns the files of an uncompressed ZIP file, as its central directory lists them. */
function unzip(zip: Buffer): Map<string, Buffer> {
  const files = new Map<string, Buffer>()
  for (let at = zip.readUInt32LE(zip.length - 6); zip.readUInt32LE(at) === 0x02014b50;) {
    const nameEnd = at + 46 + zip.readUInt16LE(at + 28)
    const header = zip.readUInt32LE(at + 42)
    const start = header + 30 + zip.readUInt16LE(header + 26) + zip.readUInt16LE(header + 28)
    files.set(zip.toString('utf8', at + 46, nameEnd), zip.subarray(start, start + zip.readUInt32LE(at + 20)))
    at = nameEnd + zip.readUInt16LE(at + 30) + zip.readUInt16LE(at + 32)
  }
  expect(files.size, 'the number of distinct names').toBe(zip.readUInt16LE(zip.length - 12))
  return files
}

async function downloaded(page: Page, start: () => Promise<void>): Promise<Map<string, Buffer>> {
  const [download] = await Promise.all([page.waitForEvent('download'), start()])
  return unzip(readFileSync(await download.path()))
}

/** Downloads the album as a browser without `showSaveFilePicker` does. */
export async function downloadWhole(page: Page): Promise<Map<string, Buffer>> {
  await page.evaluate(() => void Object.assign(window, { showSaveFilePicker: undefined }))
  return downloaded(page, () => press(page, 'Download all'))
}

/** A headless browser has no save dialog, so this streams into the origin private file system. */
export async function downloadStreamed(page: Page): Promise<Map<string, Buffer>> {
  const file = await page.evaluateHandle(async () => {
    const handle = await (await navigator.storage.getDirectory()).getFileHandle('saved.zip', { create: true })
    Object.assign(window, { showSaveFilePicker: async () => handle })
    return handle
  })
  await press(page, 'Download all')
  await expect(page.getByText(/^Saved \d+ photo/)).toBeVisible({ timeout: 300_000 })
  return downloaded(page, () =>
    file.evaluate(async (handle) => {
      const href = URL.createObjectURL(await handle.getFile())
      Object.assign(document.createElement('a'), { href, download: 'saved.zip' }).click()
    }),
  )
}
