import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { BrowserContext, Page } from '@playwright/test'
import { SignalServer } from '../src/node/signal/server.ts'
import { launchChromium } from '../test/browser/chromium.ts'
import type { FilesOfPage } from '../test/browser/pages/files.ts'
import { serve } from '../test/browser/serve.ts'
import { bareChannel } from './bare-channel.ts'
import { machine, median } from './report.ts'

const MB = 1_000_000
const SIZE = 50 * MB
const ROUNDS = 3

type Here = Window & { page: FilesOfPage }

const show = (rates: readonly number[]): string =>
  `${Math.round(median(rates) / MB)} | ${rates.map((rate) => Math.round(rate / MB)).join(', ')}`

/**
 * Adds a file. Returns the rates at which it was copied into this browser, and from there into the
 * other browser, in bytes a second.
 */
const add = (page: Page, owner: string) =>
  page.evaluate(
    async ([size, path]) => {
      const { upload } = (window as unknown as Here).page
      const part = crypto.getRandomValues(new Uint8Array(65_536))
      const content = new Blob(Array.from({ length: Math.ceil(size / part.length) }, () => part)).slice(0, size)
      const began = performance.now()
      let half = began
      const ref = await upload(content, path, {
        onProgress: ({ done, total }) => {
          if (done <= total / 2) half = performance.now()
        },
      })
      const ended = performance.now()
      return { ref, here: (size / (half - began)) * 1000, there: (size / (ended - half)) * 1000 }
    },
    [SIZE, owner] as const,
  )

/** Opens a file that another tab has added, and reads all of it. */
const read = (page: Page, ref: Awaited<ReturnType<typeof add>>['ref']) =>
  page.evaluate(async (file) => {
    const began = performance.now()
    const content = await (window as unknown as Here).page.files.open(file)
    let bytes = 0
    for (let at = 0; at < content.size; at += 4_000_000)
      bytes += (await content.slice(at, at + 4_000_000).arrayBuffer()).byteLength
    return (bytes / (performance.now() - began)) * 1000
  }, ref)

/**
 * Measures files between two tabs, and between two browsers, next to a data channel that carries
 * nothing else.
 */
export async function benchFiles(): Promise<void> {
  const profiles = [0, 1].map(() => mkdtempSync(join(tmpdir(), 'tabkeeper-bench-')))
  const before = loadavg()
  const server = await serve()
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  const browsers: BrowserContext[] = []
  try {
    for (const profile of profiles) browsers.push(await launchChromium(profile))
    const options = { ensemble: 'files', signaling: [`ws://127.0.0.1:${signal.address.port}/`], secret: 'bench' }
    const open = async (browser: BrowserContext | undefined): Promise<Page> => {
      if (browser === undefined) throw new Error('no browser')
      const page = await browser.newPage()
      await page.goto(`${server.origin}/test/browser/pages/files.html`)
      await page.evaluate((terms) => window.openFiles(terms).then(() => undefined), options)
      return page
    }
    const [one, far, neighbour] = [await open(browsers[0]), await open(browsers[1]), await open(browsers[0])]
    const rates = { here: [] as number[], tabs: [] as number[], there: [] as number[], bare: [] as number[] }
    for (let i = 0; i < ROUNDS; i++) {
      const { ref, here, there } = await add(one, `/file${i}`)
      rates.here.push(here)
      rates.there.push(there)
      rates.tabs.push(await read(neighbour, ref))
      rates.bare.push(await bareChannel(one, far, SIZE))
    }
    console.log(machine(before, [`Chromium ${browsers[0]?.browser()?.version() ?? ''}`]))
    console.log(`| a file of ${SIZE / MB} MB | MB/s, median | all |\n| --- | --- | --- |`)
    console.log(`| copied into this browser | ${show(rates.here)} |`)
    console.log(`| read in another tab | ${show(rates.tabs)} |`)
    console.log(`| copied into another browser | ${show(rates.there)} |`)
    console.log(`| a bare data channel between the two | ${show(rates.bare)} |`)
    console.log(`Of the bare channel: ${Math.round((100 * median(rates.there)) / median(rates.bare))} %`)
  } finally {
    for (const browser of browsers) await browser.close()
    await signal.close()
    await server.close()
    for (const profile of profiles) rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}
