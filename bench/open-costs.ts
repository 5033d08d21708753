// What the library costs a page: reloads of a used profile, twenty tabs, idle CPU and tasks.
//
// Tabkeeper and plain Web Locks take turns in one headless Chromium, without a signaling server.
// All tabs but one report that they are hidden. CPU time is the whole browser's. A write is the
// median of five series of 300, and the other figures are single measurements.
import { loadavg } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Page } from 'puppeteer-core'
import { KEEPER_BUILDS } from './builds.ts'
import { type Build, startTabs, type Tabs } from './open-tabs.ts'
import { machine, median } from './report.ts'

type Report = (what: string, value: number) => void
type Part = (tabs: Tabs, build: Build, report: Report) => Promise<void>

/** A quiet log is compacted within this time. */
const COMPACT_MS = 5000
/** A hidden leader has handed over by then, and spare links are closed. */
const SETTLE_MS = 16_000
const IDLE_MS = 5000

const run = <T>(page: Page, body: string): Promise<T> => page.evaluate(`(async () => { ${body} })()`) as Promise<T>

/** Opens tabs one after the other. The first of the result is the visible one. */
async function openMany(tabs: Tabs, count: number, build: Build, ensemble?: string): Promise<[Page, ...Page[]]> {
  const pages: [Page, ...Page[]] = [await tabs.open(build, ensemble)]
  while (pages.length < count) pages.unshift(await tabs.open(build, ensemble))
  for (const page of pages.slice(1)) await run(page, 'hide()')
  return pages
}

const closeAll = (pages: readonly Page[]): Promise<unknown> => Promise.all(pages.map((page) => page.close()))

/** Returns the milliseconds from the navigation to the first lock. */
async function reload(page: Page): Promise<number> {
  await page.reload()
  return run(page, 'return started')
}

/** Returns the browser's CPU time for each idle second, in milliseconds. */
async function idleCpu(tabs: Tabs): Promise<number> {
  await sleep(SETTLE_MS)
  return (await tabs.cpuOf(() => sleep(IDLE_MS))) / (IDLE_MS / 1000)
}

const used: Part = async (tabs, build, report) => {
  const [page, ...others] = await openMany(tabs, build === 'Web Locks' ? 1 : 6, build, 'used')
  if (build !== 'Web Locks') {
    await run(page, `await keeper.create('/value')`)
    const writes = `for (let i = 0; i < 1000; i++) await keeper.setData('/value', String(i))`
    await Promise.all([page, ...others.slice(0, 3)].map((one) => run(one, writes)))
    await sleep(COMPACT_MS)
    for (const other of others) await run(other, 'await keeper.close()')
  }
  await closeAll(others)
  const fresh = await tabs.open(build, 'new')
  const times = { fresh: [] as number[], used: [] as number[] }
  for (let i = 0; i < 7; i++) {
    times.fresh.push(await reload(fresh))
    times.used.push(await reload(page))
  }
  report('Reload to first lock, new, ms', median(times.fresh))
  report('The same after 4,000 writes in six tabs, ms', median(times.used))
  await closeAll([page, fresh])
}

const idle: Part = async (tabs, build, report) => {
  const first = await tabs.open(build, 'idle')
  report('Idle CPU of 1 tab, ms/s', await idleCpu(tabs))
  await run(first, 'hide()')
  const others = await openMany(tabs, 2, build, 'idle')
  report('Idle CPU of 3 tabs, ms/s', await idleCpu(tabs))
  await closeAll([first, ...others])
}

const twenty: Part = async (tabs, build, report) => {
  const pages = await openMany(tabs, 20, build)
  for (const kind of ['new', 'restored']) {
    if (kind === 'restored') await Promise.all(pages.map((page) => page.reload()))
    const began = Date.now()
    const start = (page: Page, i: number) => run<number>(page, `await start('twenty', 'own-${i}'); return Date.now()`)
    let times: number[] = []
    // The visible tab starts last, which is the worst case for it.
    const cpu = await tabs.cpuOf(async () => {
      times = await Promise.all(pages.toReversed().map(start))
    })
    const alarms = await Promise.all(pages.map((page) => run(page, 'return /may be frozen/.test(notices)')))
    report(`20 ${kind} tabs: the visible one has a lock, ms`, (times.at(-1) as number) - began)
    report(`20 ${kind} tabs: all have a lock, ms`, Math.max(...times) - began)
    report(`20 ${kind} tabs: CPU until then, ms`, cpu)
    report(`20 ${kind} tabs: notices of a frozen tab`, alarms.filter(Boolean).length)
  }
  report('Idle CPU of 20 tabs, ms/s', await idleCpu(tabs))
  await closeAll(pages)
}

/** Opens tabs that run tasks. Their journals are marked as used, which saves a minute's wait. */
async function openWorkers(
  tabs: Tabs,
  count: number,
  build: Build,
  ensemble = `tasks-${count}`,
): Promise<[Page, ...Page[]]> {
  const pages = await openMany(tabs, count, build, ensemble)
  await sleep(2000)
  await run(
    pages[0],
    `for await (const file of (await navigator.storage.getDirectory()).values())
      if (file.kind === 'file' && (await file.getFile()).size === 1)
        await new Blob([new Uint8Array(2)]).stream().pipeTo(await file.createWritable())`,
  )
  for (const page of pages.toReversed()) await reload(page)
  for (const page of pages)
    await run(page, `window.queue = keeper.queue('bench'); await queue.worker({ same: (n) => n }, { slots: 32 })`)
  return pages
}

/** Returns the median CPU time of `body` in milliseconds, after a run that warms up. */
async function cpuOfRuns(tabs: Tabs, page: Page, body: string): Promise<number> {
  const times: number[] = []
  for (let i = 0; i < 4; i++) times.push(await tabs.cpuOf(() => run(page, body)))
  return median(times.slice(1))
}

const addTasks = (count: number): string =>
  `for (let i = 0; i < ${count}; i++) await (await queue.add('same', i)).result()`

const six: Part = async (tabs, build, report) => {
  const pages = await openWorkers(tabs, 6, build)
  report('CPU for a single task in six tabs, ms', (await cpuOfRuns(tabs, pages[0], addTasks(150))) / 150)
  await closeAll(pages)
}

const one: Part = async (tabs, build, report) => {
  const [page] = await openWorkers(tabs, 1, build)
  const many = `await Promise.all(Array.from({ length: 64 }, async () => { ${addTasks(50)} }))`
  report('CPU for a task in one tab, 64 in flight, µs', (await cpuOfRuns(tabs, page, many)) / 3.2)
  const map = `await (await queue.map('same', Array.from({ length: 100_000 }, (_, i) => i))).result()`
  report('CPU for an item of a map in one tab, µs', (await cpuOfRuns(tabs, page, map)) / 100)
  await page.close()
}

/** Today's logs on a phone have no journal, so that another tab can take them over. */
const phone: Part = async (tabs, build, report) => {
  const blank = await tabs.open(build)
  await run(blank, 'localStorage.phone = true')
  for (const count of [1, 3]) {
    const pages = await openWorkers(tabs, count, build, `phone-${count}`)
    const write = `const began = performance.now()
      for (let i = 0; i < 300; i++) await keeper.setData('/value', String(i))
      return (performance.now() - began) / 0.3`
    await run(pages[0], `await keeper.create('/value')`)
    const times: number[] = []
    for (let i = 0; i < 6; i++) times.push(await run(pages[0], write))
    report(`A single write on a phone with ${count} tab(s), µs`, median(times.slice(1)))
    await closeAll(pages)
  }
  await run(blank, 'delete localStorage.phone')
  await blank.close()
}

const WITH_LOCKS: readonly Build[] = ['Web Locks', ...KEEPER_BUILDS]
const PARTS: Readonly<Record<string, readonly [Part, readonly Build[]]>> = {
  used: [used, WITH_LOCKS],
  twenty: [twenty, WITH_LOCKS],
  idle: [idle, WITH_LOCKS],
  six: [six, KEEPER_BUILDS],
  one: [one, KEEPER_BUILDS],
  phone: [phone, KEEPER_BUILDS],
}

/** Runs the named parts, or all of them if there are none. */
export async function benchPageCosts(names: readonly string[]): Promise<void> {
  const parts = (names.length > 0 ? names : Object.keys(PARTS)).map((name) => {
    const part = PARTS[name]
    if (part === undefined) throw new Error(`There is no part ${name}; there are: ${Object.keys(PARTS).join(', ')}.`)
    return part
  })
  const before = loadavg()
  const tabs = await startTabs()
  try {
    for (const [part, builds] of parts)
      for (const build of builds)
        await part(tabs, build, (what, value) => console.log(`${build.padEnd(10)} ${what}: ${+value.toFixed(1)}`))
    console.log(machine(before, [tabs.version]))
  } finally {
    await tabs.stop()
  }
}
