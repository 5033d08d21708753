// The example extension, built from lib/. Puppeteer runs it, because Playwright attaches to every
// service worker, which keeps the browser from stopping an idle one.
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
    const options = { executablePath, args: chromiumArgs(), userDataDir: join(folder, 'profile') }
    const { browser, kill } = await startBrowser({ ...options, pipe: true, enableExtensions: true })
    const { id } = await browser.installExtension(outDir)
    const extension: Extension = {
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

test('an extension finishes its downloads although its background is stopped at random @whole-browser', async ({
  extension,
}) => {
  // This page has no keeper. It stops the background, and wakes it as an alarm would.
  const control = await extension.popup()
  await control.goto(control.url().replace('popup.html', 'control.html'))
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
  const popups = [await extension.popup(), await extension.popup()] as const
  await expectFiles(popups[0])

  await Promise.all([
    control.evaluate("chrome.runtime.sendMessage('count')"),
    ...popups.map((one) => one.evaluate('count()')),
  ])
  const total = "opening.then(async (keeper) => (await keeper.sync(), await keeper.cell('count').get()).value)"
  expect(await popups[0].evaluate(total)).toBe(60)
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
  await stopped
  extension.onrequest = onrequest
  await expect.poll(() => extension.answered.size, { timeout: 120_000 }).toBe(DOWNLOADS)
  await expectFiles(await extension.popup())
})
