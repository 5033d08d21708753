import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { BrowserContext, Page } from '@playwright/test'
import type { Channel, Keeper } from '../src/index.ts'
import { SignalServer } from '../src/node/signal/server.ts'
import { launchChromium } from '../test/browser/chromium.ts'
import { cpuOfBrowser, diskOfBrowser } from '../test/browser/process-cost.ts'
import { serve } from '../test/browser/serve.ts'
import { connect } from './bare-channel.ts'
import { machine, median, percentile } from './report.ts'

const ROUNDS = 5
const PINGS = 1000
const FLOOD = 10_000
const CURSOR_MS = 10_000

/** The ways by which a page reaches another one. */
const WAYS = ['BroadcastChannel', 'channel, one browser', 'bare data channel', 'channel, two browsers'] as const
type Way = (typeof WAYS)[number]

interface Message {
  readonly number: number
  readonly fill: string
}

interface Talking {
  post(message: Message): void
  heard: (message: Message) => void
}

type Here = Window & {
  readonly tabkeeper: { readonly Keeper: typeof Keeper }
  keeper: Keeper
  bare: { readonly channel: RTCDataChannel }
  ways: Partial<Record<Way, Talking>>
}

/** Makes a way in a page. What runs over a data channel is JSON. */
const prepare = (page: Page, way: Way) =>
  page.evaluate((name) => {
    const here = window as unknown as Here
    const talking: Talking = { post: () => undefined, heard: () => undefined }
    if (name === 'BroadcastChannel') {
      const channel = new BroadcastChannel('bench')
      talking.post = (message) => channel.postMessage(message)
      channel.onmessage = ({ data }) => talking.heard(data)
    } else if (name === 'bare data channel') {
      const { channel } = here.bare
      talking.post = (message) => channel.send(JSON.stringify(message))
      channel.onmessage = ({ data }) => talking.heard(JSON.parse(data))
    } else {
      const channel: Channel<Message> = here.keeper.channel(name)
      talking.post = (message) => channel.postMessage(message)
      channel.onmessage = ({ data }) => talking.heard(data)
    }
    here.ways = { ...here.ways, [name]: talking }
  }, way)

/** Answers each message, or only the last one of a flood. */
const answer = (page: Page, way: Way, last: number) =>
  page.evaluate(
    ([name, only]) => {
      const talking = (window as unknown as Here).ways[name] as Talking
      talking.heard = (message) => {
        if (only === 0 || message.number === only) talking.post(message)
      }
    },
    [way, last] as const,
  )

/**
 * The round trips of messages of 70 bytes, one after the other, in milliseconds. Each figure is the
 * mean of ten, because a page's clock shows no less than 0.1 ms.
 */
const ping = (page: Page, way: Way) =>
  page.evaluate(
    async ([name, count]) => {
      const talking = (window as unknown as Here).ways[name] as Talking
      const times: number[] = []
      for (let began = performance.now(), number = 1; number <= count; number++) {
        await new Promise<void>((resolve) => {
          talking.heard = () => resolve()
          talking.post({ number, fill: 'x'.repeat(45) })
        })
        if (number % 10 > 0) continue
        times.push((performance.now() - began) / 10)
        began = performance.now()
      }
      return times
    },
    [way, PINGS] as const,
  )

/** How many messages a second arrive if all are posted at once. */
const flood = (page: Page, way: Way) =>
  page.evaluate(
    async ([name, count]) => {
      const talking = (window as unknown as Here).ways[name] as Talking
      const began = performance.now()
      const done = new Promise<void>((resolve) => {
        talking.heard = () => resolve()
      })
      for (let number = 1; number <= count; number++) talking.post({ number, fill: 'x'.repeat(45) })
      await done
      return (count / (performance.now() - began)) * 1000
    },
    [way, FLOOD] as const,
  )

/** Moves a cursor 60 times a second. */
const move = (page: Page, by: 'BroadcastChannel' | 'share' | 'nothing') =>
  page.evaluate(
    async ([how, ms]) => {
      const plain = new BroadcastChannel('cursor')
      const channel = (window as unknown as Here).keeper.channel('cursor')
      for (const end = performance.now() + ms; performance.now() < end;) {
        const at = { x: Math.random(), y: Math.random() }
        if (how === 'BroadcastChannel') plain.postMessage(at)
        if (how === 'share') channel.share(at)
        await new Promise((resolve) => setTimeout(resolve, 1000 / 60))
      }
      plain.close()
      channel.close()
    },
    [by, CURSOR_MS] as const,
  )

/**
 * Measures how pages talk, next to the browser's own ways. All take turns in one run. Then the cost
 * of one cursor that moves for ten seconds.
 */
export async function benchChannels(): Promise<void> {
  const profiles = [0, 1].map(() => mkdtempSync(join(tmpdir(), 'tabkeeper-bench-')))
  const before = loadavg()
  const server = await serve()
  const signal = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  const browsers: BrowserContext[] = []
  try {
    for (const profile of profiles) browsers.push(await launchChromium(profile))
    const options = { ensemble: 'talk', signaling: [`ws://127.0.0.1:${signal.address.port}/`], secret: 'bench' }
    const open = async (browser: BrowserContext | undefined): Promise<Page> => {
      const page = await (browser as BrowserContext).newPage()
      await page.goto(`${server.origin}/test/browser/pages/blank.html`)
      await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
      await page.evaluate(async (terms) => {
        const here = window as unknown as Here
        here.keeper = await here.tabkeeper.Keeper.open(terms)
      }, options)
      return page
    }
    const [one, near, far] = [await open(browsers[0]), await open(browsers[0]), await open(browsers[1])]
    await connect(one, far)
    const otherEnd = (way: Way): Page => (way.includes('one browser') || way === 'BroadcastChannel' ? near : far)
    for (const way of WAYS) for (const page of [one, otherEnd(way)]) await prepare(page, way)
    await one.waitForTimeout(3000)
    const results = new Map(WAYS.map((way) => [way, { times: [] as number[], rates: [] as number[] }]))
    for (let round = 0; round < ROUNDS; round++)
      for (const [way, { times, rates }] of results) {
        await answer(otherEnd(way), way, 0)
        times.push(...(await ping(one, way)))
        await answer(otherEnd(way), way, FLOOD)
        rates.push(await flood(one, way))
      }
    console.log(machine(before, [`Chromium ${browsers[0]?.browser()?.version() ?? ''}`]))
    console.log('| way | round trip, median / p95 ms | messages a second |\n| --- | --- | --- |')
    const middles = [...results].map(([way, { times, rates }]) => {
      const sorted = times.sort((a, b) => a - b)
      const [half, most] = [percentile(sorted, 0.5), percentile(sorted, 0.95)]
      console.log(`| ${way} | ${half.toFixed(2)} / ${most.toFixed(1)} | ${Math.round(median(rates))} |`)
      return { half, rate: median(rates) }
    })
    const [plain, near1, bare, far1] = middles as [(typeof middles)[0], ...typeof middles]
    for (const [name, ours, theirs] of [
      ['one browser, over BroadcastChannel', near1, plain],
      ['two browsers, over the bare data channel', far1, bare],
    ] as const)
      if (ours && theirs)
        console.log(
          `ratio  ${name}: round trip ${(ours.half / theirs.half).toFixed(2)}, messages ${(ours.rate / theirs.rate).toFixed(2)}`,
        )
    console.log(`| a cursor for ${CURSOR_MS / 1000} s | CPU, ms | disk, kB |\n| --- | --- | --- |`)
    for (const way of ['nothing', 'BroadcastChannel', 'share'] as const) {
      const used = (): number[] => [cpuOfBrowser, diskOfBrowser].map((of) => of(profiles[0] as string) ?? Number.NaN)
      const [cpu = 0, disk = 0] = used()
      await move(one, way)
      const [cpuNow = 0, diskNow = 0] = used()
      console.log(`| ${way} | ${cpuNow - cpu} | ${Math.round((diskNow - disk) / 1000)} |`)
    }
  } finally {
    for (const browser of browsers) await browser.close()
    await signal.close()
    await server.close()
    for (const profile of profiles) rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}
