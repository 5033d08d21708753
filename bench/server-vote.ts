import { mkdtempSync, rmSync } from 'node:fs'
import { loadavg, tmpdir } from 'node:os'
import { join } from 'node:path'
import type { BrowserContext, Page } from '@playwright/test'
import type { Keeper } from '../src/index.ts'
import { launchChromium } from '../test/browser/chromium.ts'
import { Relay } from '../test/browser/relay.ts'
import { serve } from '../test/browser/serve.ts'
import { LogServer } from '../test/browser/server-vote.ts'
import { machine, median, percentile } from './report.ts'
import { SETTLED_AFTER } from './workload.ts'

const ROUNDS = 3
/** For so many milliseconds each figure is measured in each round. */
const MEASURE_MS = 1500
/** How far away the server is: a round trip, in milliseconds. */
const ROUND_TRIPS = [0, 30] as const

type Here = Window & { readonly tabkeeper: { readonly Keeper: typeof Keeper }; keeper: Keeper }

/** Two tabs of one browser, in an ensemble of their own. */
interface Pair {
  readonly vote: 'at a page' | 'at the server'
  readonly roundTrip: number
  /** The first one leads, and the second one follows. */
  readonly pages: readonly [Page, Page]
  readonly url: string
  readonly one: number[]
  readonly many: number[]
  readonly free: number[]
  readonly passed: number[]
  readonly trips: number[]
}

async function openPage(browser: BrowserContext, origin: string, options: object): Promise<Page> {
  const page = await browser.newPage()
  await page.goto(`${origin}/test/browser/pages/blank.html`)
  await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  await page.evaluate(async (terms) => {
    const here = window as unknown as Here
    here.keeper = await here.tabkeeper.Keeper.open(terms as Parameters<typeof Keeper.open>[0])
  }, options)
  return page
}

const inspect = (page: Page) =>
  page.evaluate(async () => {
    const { replica, role, voters } = await (window as unknown as Here).keeper.inspect()
    return { replica, role, voters }
  })

/** Opens two tabs, and waits until the vote is where it belongs. */
export async function openPair(
  browser: BrowserContext,
  origin: string,
  url: string,
  terms: Pick<Pair, 'vote' | 'roundTrip'>,
) {
  const ensemble = `vote ${terms.vote}, ${terms.roundTrip} ms`
  const keepVote = terms.vote === 'at a page'
  const options = { ensemble, signaling: [url], secret: 'a secret of 16 bytes or more', keepVote }
  const pages = [await openPage(browser, origin, options), await openPage(browser, origin, options)] as const
  await pages[0].evaluate(async () => {
    const { keeper } = window as unknown as Here
    await keeper.create('/bench')
    // From now on other devices are expected.
    await keeper.invitation()
  })
  for (const deadline = Date.now() + 30_000; Date.now() < deadline;) {
    const [one, two] = [await inspect(pages[0]), await inspect(pages[1])]
    const isAway = one.voters.length === 1 && !one.voters.some((id) => id === one.replica || id === two.replica)
    const leads = [one, two].findIndex(({ role }) => role === 'leading')
    if (isAway !== keepVote && leads !== -1) {
      const sorted = leads === 0 ? pages : ([pages[1], pages[0]] as const)
      return { ...terms, url, pages: sorted, one: [], many: [], free: [], passed: [], trips: [] } satisfies Pair
    }
    await new Promise((resolve) => setTimeout(resolve, 100))
  }
  throw new Error(`Within 30 s the vote did not come to be ${terms.vote}.`)
}

/** The latencies of writes of 100 bytes in milliseconds, with so many in flight. */
const write = (page: Page, inFlight: number): Promise<readonly number[]> =>
  page.evaluate(
    async ([loops, ms]) => {
      const { keeper } = window as unknown as Here
      const data = new Uint8Array(100)
      const times: number[] = []
      const end = performance.now() + ms
      const loop = async (): Promise<void> => {
        for (let sent = performance.now(); sent < end;) {
          await keeper.setData('/bench', data)
          const answered = performance.now()
          times.push(answered - sent)
          sent = answered
        }
      }
      await Promise.all(Array.from({ length: loops }, loop))
      return times
    },
    [inFlight, MEASURE_MS] as const,
  )

/** How long it takes until this page has the lock and has given it back, each time. */
const lock = (page: Page): Promise<readonly number[]> =>
  page.evaluate(async (ms) => {
    const { keeper } = window as unknown as Here
    const times: number[] = []
    for (let began = performance.now(), end = began + ms; began < end;) {
      await keeper.locks.request('bench', () => undefined)
      const now = performance.now()
      times.push(now - began)
      began = now
    }
    return times
  }, MEASURE_MS)

/** The time of a question to the signaling server itself, in milliseconds. */
const ask = (page: Page, url: string): Promise<number> =>
  page.evaluate(async (address) => {
    const socket = new WebSocket(address)
    await new Promise((resolve) => {
      socket.onopen = resolve
    })
    const times: number[] = []
    for (let i = 0; i < 21; i++) {
      const began = performance.now()
      await new Promise((resolve) => {
        socket.onmessage = resolve
        socket.send('{"type":"ping"}')
      })
      times.push(performance.now() - began)
    }
    socket.close()
    return times.sort((a, b) => a - b)[10] as number
  }, url)

async function measure({ pages, url, ...times }: Pair): Promise<void> {
  const [leader, follower] = pages
  times.trips.push(await ask(follower, url))
  times.one.push(...(await write(follower, 1)))
  times.many.push(((await write(follower, 64)).length / MEASURE_MS) * 1000)
  times.free.push(...(await lock(follower)))
  const both = await Promise.all([lock(leader), lock(follower)])
  times.passed.push(MEASURE_MS / both.flat().length)
}

const half = (times: readonly number[]): string => median(times).toFixed(1)

/**
 * Measures what a write and a lock cost two tabs if the signaling server has the only vote, next to
 * tabs whose ensemble has it in one of them.
 */
export async function benchServerVote(): Promise<void> {
  const profile = mkdtempSync(join(tmpdir(), 'tabkeeper-bench-'))
  const before = loadavg()
  const site = await serve()
  const server = new LogServer()
  const lines: Relay[] = []
  const browser = await launchChromium(profile)
  try {
    await server.start('--first-start')
    const pairs: Pair[] = []
    for (const roundTrip of ROUND_TRIPS) {
      const line = roundTrip === 0 ? null : await Relay.to(Number(new URL(server.url).port))
      if (line !== null) lines.push(Object.assign(line, { delay: roundTrip / 2 }))
      const url = line?.url ?? server.url
      for (const vote of ['at a page', 'at the server'] as const)
        pairs.push(await openPair(browser, site.origin, url, { vote, roundTrip }))
    }
    await new Promise((resolve) => setTimeout(resolve, SETTLED_AFTER))
    for (let round = 0; round < ROUNDS; round++) for (const pair of pairs) await measure(pair)
    console.log(machine(before, [`Chromium ${browser.browser()?.version() ?? ''}`]))
    console.log(
      '| the vote is | round trip to the server, ms | `setData`, median / p95 ms | with 64 in flight, ops/s | a free lock, ms | a lock that passes from tab to tab, ms |\n| --- | --- | --- | --- | --- | --- |',
    )
    for (const { vote, one, many, free, passed, trips } of pairs) {
      const most = percentile(
        one.sort((a, b) => a - b),
        0.95,
      )
      console.log(
        `| ${vote} | ${half(trips)} | ${half(one)} / ${most.toFixed(1)} | ${Math.round(median(many)).toLocaleString('en-US')} | ${half(free)} | ${half(passed)} |`,
      )
    }
    for (const roundTrip of ROUND_TRIPS) {
      const [page, away] = pairs.filter((pair) => pair.roundTrip === roundTrip) as [Pair, Pair]
      const more = (of: 'one' | 'free' | 'passed'): string => (median(away[of]) - median(page[of])).toFixed(1)
      console.log(
        `more than with the vote at a page, ${roundTrip} ms away: a write ${more('one')} ms, a free lock ${more('free')} ms, a lock that passes ${more('passed')} ms`,
      )
    }
  } finally {
    await browser.close()
    for (const line of lines) await line.close()
    await server.end()
    await site.close()
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 })
  }
}
