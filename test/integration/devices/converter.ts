// The photo converter of `examples`, used through its buttons in three homes.
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'vite'
import type { Device, Tab } from './device.ts'
import type { Ground } from './ground.ts'
import { until } from './in-tab.ts'
import { inThreeHomes } from './three-homes.ts'

const PHOTOS = 36
const EXAMPLES = fileURLToPath(new URL('../../../examples', import.meta.url))

const untilShown = (tab: Tab, text: RegExp): Promise<void> =>
  until(`the ${tab.device} shows ${text}`, 120_000, async () => {
    // Thumbnails load only when they are scrolled into view.
    await tab.evaluate(() => document.querySelector('.thumbnails > p')?.scrollIntoView())
    // biome-ignore lint/performance/useDomNodeTextContent: the patterns need the line breaks
    const shown = await tab.evaluate(() => document.body.innerText)
    return text.test(shown) ? null : shown
  })

async function linkFrom(tab: Tab, button: string, label: RegExp): Promise<string> {
  await untilShown(tab, new RegExp(button))
  await tab.evaluate((name: string) => {
    for (const one of document.querySelectorAll('button')) if (one.textContent === name) one.click()
  }, button)
  await untilShown(tab, label)
  return tab.evaluate(() => (document.getElementById('link') as HTMLInputElement).value)
}

/** Runs in the page. The photos have grain, so that each has about 300 kB. */
async function choosePhotos(count: number): Promise<void> {
  const canvas = new OffscreenCanvas(1000, 750)
  const pixels = Uint8ClampedArray.from({ length: 3e6 }, (_, at) =>
    at % 4 === 3 ? 255 : at / 15e3 + 40 * Math.random(),
  )
  canvas.getContext('2d')?.putImageData(new ImageData(pixels, canvas.width), 0, 0)
  const jpeg = await canvas.convertToBlob({ type: 'image/jpeg', quality: 0.92 })
  const chosen = new DataTransfer()
  for (let n = 0; n < count; n++) chosen.items.add(new File([jpeg], `${n}.jpg`, { type: jpeg.type }))
  const input = document.querySelector('input[multiple]') as HTMLInputElement
  input.files = chosen.files
  input.dispatchEvent(new Event('change', { bubbles: true }))
}

async function convertWhileMoving(devices: readonly Device[], { network, origin }: Ground): Promise<void> {
  const open = (at: number, url: string): Promise<Tab> => (devices[at] as Device).open(url)
  const laptop = await open(0, `${origin}/converter/index.html`)
  const phone = await open(1, await linkFrom(laptop, 'Add a device', /gives access/))
  const volunteer = await open(2, await linkFrom(laptop, 'Add a volunteer', /lets a volunteer/))
  await untilShown(phone, /: connected/)
  await laptop.evaluate(choosePhotos, PHOTOS)
  await untilShown(phone, /[1-9]\d* of \d+ photos converted/)
  network.move('phone')
  for (const member of [laptop, phone]) {
    await untilShown(member, new RegExp(`${PHOTOS} of ${PHOTOS} photos converted\\.`))
    await untilShown(member, new RegExp(`(\\b\\d+\\.jpg, \\d+ kB\\s*){${PHOTOS}}`))
    // Each of the three devices has a share.
    await untilShown(member, /(Computer( \(.*\))?\s+(ready|away)\s+[1-9]\d* photos?\s*){3}/)
  }
  await untilShown(volunteer, /You have converted [1-9]/)
}

export const converter = (ground: Ground): Promise<void> =>
  ground.report.check('the photo converter runs in three homes, while the phone changes its address', async () => {
    await build({
      root: join(EXAMPLES, 'convert-photos'),
      configFile: join(EXAMPLES, 'vite.config.ts'),
      base: './',
      logLevel: 'error',
      build: { outDir: join(ground.pages, 'converter') },
    })
    await inThreeHomes(ground, 'ordinary', 0.005, convertWhileMoving)
  })
