// The photo converter with large albums. Each device is a browser with a profile on disk, because
// a private context keeps its files in memory.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import sharp from 'sharp'
import { withPeakMemory } from '../fixtures/browser-memory.ts'
import { test } from './applications.ts'
import { launchChromium } from './chromium.ts'
import { downloadStreamed, linkFrom } from './converter.ts'
import { expect, type Page } from './fixtures.ts'

const patient = expect.configure({ timeout: 600_000 })

/** Photos have about 160 × 120 pixels. Each has its own size, which identifies it in the download. */
const sizeOf = (n: number) => ({ width: 136 + (n % 50), height: 100 + ((Math.floor(n / 50) + 7 * (n % 50)) % 40) })

/** Returns the mean size of a photo in bytes. */
async function writeAlbum(folder: string, count: number): Promise<number> {
  mkdirSync(folder, { recursive: true })
  const grain = Uint8Array.from({ length: 186 * 140 * 3 }, (_, at) => at / 400 + 40 * Math.random())
  let bytes = 0
  for (let n = 0; n < count; n++) {
    const jpeg = await sharp(grain, { raw: { ...sizeOf(n), channels: 3 } })
      .jpeg({ quality: 90 })
      .toBuffer()
    writeFileSync(join(folder, `${n}.jpg`), jpeg)
    bytes += jpeg.length
  }
  return bytes / count
}

async function convert(laptop: Page, phone: Page, folder: string, count: number): Promise<Map<string, Buffer>> {
  await phone.goto(await linkFrom(laptop, 'Add a device', /#tabkeeper=/))
  const devices = laptop.getByRole('list', { name: 'Devices' }).getByRole('listitem')
  await expect(devices).toHaveCount(2)
  // Both pause until the photos are stored, so that the reload comes early in the job.
  for (const page of [laptop, phone]) await page.getByLabel('Convert on this device').uncheck()
  await laptop.getByLabel('Choose a folder').setInputFiles(folder)
  const status = laptop.getByRole('status')
  await patient(status).toContainText('so you can reload')
  for (const page of [laptop, phone]) await page.getByLabel('Convert on this device').check()
  // The small album may be done before there is an estimate, or before both devices have a share.
  const isLarge = count > 200
  await patient(status).toContainText(isLarge ? /About .* left/ : /^[1-9]/)
  await laptop.reload()
  await patient(status).toContainText(`${count} of ${count} photos converted.`)
  if (isLarge) await expect(devices).toContainText([/ready [1-9]/, /ready [1-9]/])
  await patient(status).toContainText('your other devices have everything')
  const files = await downloadStreamed(laptop)

  const thumbnails = laptop.locator('#results img')
  const visible = await thumbnails.count()
  expect(visible).toBeLessThan(40)
  await laptop.mouse.wheel(0, 2000)
  await expect.poll(() => thumbnails.count()).toBeGreaterThan(visible)
  return files
}

for (const count of [200, 2000])
  test(`the converter takes ${count} photos with a second device and a reload @slow`, async ({
    applications,
    chromiumHere,
  }, info) => {
    test.setTimeout(1_200_000)
    const folder = info.outputPath('album')
    const bytes = await writeAlbum(folder, count)
    const profiles = [info.outputPath('laptop'), info.outputPath('phone')] as const
    const browsers = await Promise.all(profiles.map((profile) => launchChromium(profile, chromiumHere)))
    try {
      const [laptop, phone] = (await Promise.all(browsers.map((browser) => browser.newPage()))) as [Page, Page]
      await laptop.goto(`${applications}/examples/convert-photos/`)
      const work = convert(laptop, phone, folder, count)
      const measured = await Promise.all(
        profiles.map((profile) => withPeakMemory(profile, () => work.then(() => ({})))),
      )
      const peaks = measured.map(({ peak }) => Math.round(peak / 1e6)).join(' and ')
      console.log(`${count} photos of ${Math.round(bytes / 1000)} kB: the two browsers peaked at ${peaks} MB`)
      const files = await work
      expect(files.size).toBe(count)
      const found = []
      for (let n = 0; n < count; n++) found.push(await sharp(files.get(`album/${n}.webp`)).metadata())
      expect(found).toMatchObject(found.map((_, n) => ({ format: 'webp', ...sizeOf(n) })))
    } finally {
      await Promise.all(browsers.map((browser) => browser.close()))
      for (const path of [folder, ...profiles]) rmSync(path, { recursive: true, force: true, maxRetries: 5 })
    }
  })
