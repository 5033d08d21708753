// The example extension, built from lib/ and packed. Puppeteer runs it, because Playwright attaches
// to every service worker, which keeps the browser from stopping an idle one.
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { test as base, expect } from '@playwright/test'
import type { Page } from 'puppeteer-core'
import { build, type Plugin } from 'vite'
import { buildPackage } from '../fixtures/prebuilt.ts'
import { Random } from '../simulation/random.ts'
import { startBrowser } from './browser-processes.ts'
import { chromiumArgs, findWholeChromium } from './chromium.ts'
import { installsFromProfile, packInto } from './packed-extension.ts'

const DOWNLOADS = 100

/** Gives the test the keeper of each context, and a count that needs the lock to be right. */
const COUNTING = `
  globalThis.opening = opening
  globalThis.count = async () => {
    const keeper = await opening
    for (let step = 0; step < 20; step++)
      await keeper.locks.request('count', async () => {
        const before = (await keeper.cell('count').get())?.value ?? 0
        await keeper.cell('count').set(before + 1)
      })
  }
  if (!globalThis.document) chrome.runtime.onMessage.addListener((message, _, answer) => message === 'count' && !!count().then(answer))
`
const counting: Plugin = {
  name: 'counting',
  buildStart() {
    this.emitFile({ type: 'asset', fileName: 'control.html', source: '<!doctype html>' })
  },
  transform: {
    filter: { id: /extension[\\/](?:background|popup)\.ts$/ },
    handler: (code) => code.replace(/const opening = Keeper\.open\([^;]*;/, (opening) => opening + COUNTING),
  },
}

interface Extension {
  /** A page of the extension that has no keeper. */
  readonly control: Page
  popup(): Promise<Page>
  /** Adds the downloads in a popup, which it then closes. */
  addDownloads(): Promise<void>
  /** Is called with each request. By default, it answers after 100 ms. */
  onrequest: (index: number, response: ServerResponse) => void
  /** The downloads that the server has answered. */
  readonly answered: Set<number>
  answer(index: number, response: ServerResponse): void
}

const test = base.extend<{ readonly extension: Extension }>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from it which fixtures are needed
  async extension({}, use) {
    const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-extension-'))
    const outDir = join(folder, 'extension')
    await buildPackage()
    const root = join(import.meta.dirname, '../../examples/extension')
    await build({ root, logLevel: 'error', plugins: [counting], build: { outDir, minify: false } })
    const server = createServer(({ url = '' }, response) => extension.onrequest(Number(url.slice(1)), response))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const { executablePath } = await findWholeChromium()
    const userDataDir = join(folder, 'profile')
    const packed = installsFromProfile(executablePath) ? packInto(userDataDir, outDir, executablePath) : null
    // This switch disables external extensions too.
    const ignoreDefaultArgs = ['--disable-default-apps']
    const args = chromiumArgs().filter((one) => !ignoreDefaultArgs.includes(one))
    const options = { executablePath, args, ignoreDefaultArgs, userDataDir }
    const { browser, kill } = await startBrowser({ ...options, pipe: true, enableExtensions: true })
    const id = packed ?? (await browser.installExtension(outDir)).id
    await browser.waitForTarget((target) => target.url().startsWith(`chrome-extension://${id}/`))
    const control = await browser.newPage()
    await control.goto(`chrome-extension://${id}/control.html`)
    const installType = await control.evaluate('chrome.management.getSelf().then((self) => self.installType)')
    expect(installType).toBe(packed === null ? 'development' : 'sideload')
    const extension: Extension = {
      control,
      answered: new Set(),
      onrequest: (index, response) => setTimeout(() => extension.answer(index, response), 100),
      answer(index, response) {
        response.end(`file ${index} `.repeat(1000))
        extension.answered.add(index)
      },
      async popup() {
        const page = await browser.newPage()
        await page.goto(`chrome-extension://${id}/popup.html`)
        await page.waitForSelector('button:enabled', { timeout: 60_000 })
        return page
      },
      async addDownloads() {
        const { port } = server.address() as AddressInfo
        const urls = Array.from({ length: DOWNLOADS }, (_, index) => `http://127.0.0.1:${port}/${index}`)
        const page = await extension.popup()
        await page.$eval('textarea', (field, text) => Object.assign(field, { value: text }), urls.join('\n'))
        await page.click('form button')
        await expect.poll(() => page.$eval('textarea', ({ value }) => value)).toBe('')
        await page.close()
      },
    }
    await use(extension)
    await kill()
    server.close().closeAllConnections()
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  },
})

async function expectFiles(page: Page): Promise<void> {
  await expect.poll(() => page.$eval('p', ({ textContent }) => textContent)).toBe(`${DOWNLOADS} of ${DOWNLOADS} done`)
  const wrong = await page.evaluate(`(async () => {
    const downloads = (await opening).queue('downloads')
    const wrong = []
    for await (const { id, meta } of downloads.tasks()) {
      const text = await (await downloads.handle('download', id).result()).text()
      if (text !== ('file ' + meta.split('/').at(-1) + ' ').repeat(1000)) wrong.push(meta)
    }
    return wrong
  })()`)
  expect(wrong).toEqual([])
}

/** The background and two popups count to 60 under one lock. */
async function expectCount({ control, popup }: Extension): Promise<void> {
  const popups = [await popup(), await popup()] as const
  await Promise.all([
    control.evaluate("chrome.runtime.sendMessage('count')"),
    ...popups.map((one) => one.evaluate('count()')),
  ])
  const total = "opening.then(async (keeper) => (await keeper.sync(), await keeper.cell('count').get()).value)"
  expect(await popups[0].evaluate(total)).toBe(60)
}

test('an extension finishes its downloads although its background is stopped at random @whole-browser', async ({
  extension,
}) => {
  // This page stops the background, and wakes it as an alarm would.
  const { control } = extension
  const session = await control.createCDPSession()
  await session.send('ServiceWorker.enable')
  const { onrequest } = extension
  let allowed = 0
  const waiting: Parameters<Extension['onrequest']>[] = []
  extension.onrequest = (...request) => (request[0] < allowed ? onrequest(...request) : waiting.push(request))
  await extension.addDownloads()
  const random = new Random(1, 'stops')
  // The server holds back the downloads from `allowed` on, so that each stop interrupts some.
  for (allowed of [0, 0, 0, 0, 20, 45, 70]) {
    await expect.poll(() => waiting.length, { intervals: [20] }).toBeGreaterThan(0)
    await sleep(random.int(0, 300))
    await session.send('ServiceWorker.stopAllWorkers')
    waiting.length = 0
    await control.evaluate("void chrome.runtime.sendMessage('wake')")
  }
  allowed = DOWNLOADS
  for (const request of waiting) onrequest(...request)
  await expect.poll(() => extension.answered.size).toBe(DOWNLOADS)
  await expectFiles(await extension.popup())
  await expectCount(extension)
})

test("an extension finishes its downloads after the browser's idle timer has stopped its background @slow", async ({
  extension,
}) => {
  const { onrequest } = extension
  // The second half hangs until the stop closes these requests.
  const stopped = new Promise<void>((resolve) => {
    extension.onrequest = (index, response) =>
      index < DOWNLOADS / 2 ? onrequest(index, response) : response.once('close', resolve)
  })
  await extension.addDownloads()
  const idleSince = performance.now()
  const backgrounds = "chrome.runtime.getContexts({ contextTypes: ['BACKGROUND'] }).then(({ length }) => length)"
  expect(await extension.control.evaluate(backgrounds)).toBe(1)
  await stopped
  extension.onrequest = onrequest
  // Chrome's timer runs for 30 s from the last event, which was the popup's message.
  expect(performance.now() - idleSince).toBeGreaterThan(20_000)
  await expect.poll(() => extension.control.evaluate(backgrounds)).toBe(0)
  expect(extension.answered.size).toBeLessThan(DOWNLOADS)
  await expect.poll(() => extension.answered.size, { timeout: 120_000 }).toBe(DOWNLOADS)
  await expectFiles(await extension.popup())
  await expectCount(extension)
})
