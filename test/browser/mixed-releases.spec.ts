import type { Keeper } from '../../src/index.ts'
import { mixedSince } from '../fixtures/releases/releases.ts'
import { expect, type Page, test } from './fixtures.ts'
import { inspect, inspectAll, open, settled } from './in-page.ts'
import { releasedPage } from './released-pages.ts'

/** Offers to double numbers, and to do what only this page can. */
const work = (page: Page, own: string) =>
  page.evaluate(async (name) => {
    const double = (n: unknown) => 2 * Number(n)
    const queue = window.keeper.queue('q')
    await queue.worker({ double, [name]: (n: unknown) => `${name} ${n}` }, { slots: 2 })
    window.kept = queue
  }, own)

/** Joins the ensemble with a tab of a released build. */
const previousPage = async (opening: Promise<Page>): Promise<Page> => {
  const page = await opening
  await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  await open(page, 'mixed')
  return page
}

/** Adds tasks of each kind, also a list and one that follows another, and gives their results. */
const results = (page: Page, names: readonly string[]) =>
  page.evaluate(async (all) => {
    const queue = window.keeper.queue('q')
    const single = await Promise.all(all.map(async (name) => (await queue.add(name, 1)).result({ timeout: 60_000 })))
    const list = await queue.addAll([
      { name: 'double', input: 4, options: { id: `first-${all[0]}-${performance.now()}`.replace('.', '-') } },
      { name: 'double', input: 5, options: { retry: 2, priority: 1 } },
    ])
    const next = await queue.add('double', 6, { after: [list[0] as { id: string }], dedup: { key: 'k' } })
    return [...single, ...(await Promise.all([...list, next].map((task) => task.result({ timeout: 60_000 }))))]
  }, names)

for (const [release, { tag }] of mixedSince('0.3')) {
  test(`tabs of ${release} and of this one do each other’s tasks, whichever leads`, { tag }, async ({
    openPage,
    tabs,
  }) => {
    const openPrevious = (): Promise<Page> => previousPage(openPage(releasedPage(release)))
    const first = await openPrevious()
    await work(first, 'before')
    const [today] = (await tabs(1)) as [Page]
    await open(today, 'mixed')
    await work(today, 'now')
    expect((await inspect(first)).role).toBe('leading')
    const names = ['before', 'now', 'double']
    const expected = ['before 1', 'now 1', 2, 8, 10, 12]
    for (const page of [first, today]) expect(await results(page, names)).toEqual(expected)

    // This page's wait goes on while the tab that dispatches is closed, and one of today takes
    // over.
    await today.evaluate(async () => {
      const task = await window.keeper.queue('q').add('later', 3)
      window.kept = task.result({ timeout: 60_000 })
    })
    await first.close()
    await expect.poll(async () => (await inspect(today)).role).toBe('leading')
    const second = await openPrevious()
    await work(second, 'before')
    await second.evaluate(async () => {
      await window.keeper.queue('q').worker({ later: (n: unknown) => `later ${n}` })
    })
    expect(await today.evaluate(() => window.kept)).toBe('later 3')
    for (const page of [second, today]) expect(await results(page, names)).toEqual(expected)
  })

  test(`a pause by a tab of ${release} ends the right to start prefetched tasks`, { tag }, async ({
    openPage,
    tabs,
  }) => {
    const [today] = (await tabs(1)) as [Page]
    await open(today, 'mixed')
    await work(today, 'now')

    /**
     * Adds `count` tasks, one after the other, by the queue object that has the page's worker.
     * Gives the sum of their results.
     */
    const add = (page: Page, count: number) =>
      page.evaluate(async (tasks) => {
        const queue = window.kept as ReturnType<Keeper['queue']>
        let sum = 0
        for (let i = 0; i < tasks; i++) sum += Number(await (await queue.add('double', 1)).result({ timeout: 60_000 }))
        return sum
      }, count)
    /** How many workers have a RunRight. */
    const rights = () =>
      today.evaluate(async () => {
        const { children } = await window.keeper.getChildren('/tk/q/q/a')
        const found = await Promise.all(children.map((wid) => window.keeper.exists(`/tk/q/q/a/${wid}/own`)))
        return found.filter((stat) => stat !== null).length
      })

    // The worker gets it once it has measured its pace, and keeps it when the other tab comes.
    await expect.poll(async () => ((await add(today, 20)) === 40 ? rights() : -1)).toBe(1)
    const before = await previousPage(openPage(releasedPage(release)))
    await work(before, 'before')
    expect(await rights()).toBe(1)
    expect(await Promise.all([add(today, 200), add(before, 100)])).toEqual([400, 200])
    const names = ['before', 'now', 'double']
    const expected = ['before 1', 'now 1', 2, 8, 10, 12]
    expect(await Promise.all([today, before].map((page) => results(page, names)))).toEqual([expected, expected])

    await before.evaluate(() => window.keeper.queue('q').pause())
    await expect.poll(rights).toBe(0)
    const waiting = add(today, 1)
    await expect.poll(async () => (await today.evaluate(() => window.keeper.queue('q').stats())).waiting).toBe(1)
    await before.evaluate(() => window.keeper.queue('q').resume())
    expect(await waiting).toBe(2)
  })

  test(`a voter of ${release} keeps up with a follower that writes nonstop, and continues with it`, { tag }, async ({
    openPage,
    tabs,
    crash,
  }) => {
    const [leader, writer] = (await tabs(2)) as [Page, Page]
    await open(leader, 'mixed')
    const old = await previousPage(openPage(releasedPage(release)))
    await open(writer, 'mixed')
    expect(await settled([leader, writer, old])).toBe(0)
    const write = () =>
      writer.evaluate(async () => {
        for (const end = performance.now() + 2000; ; ) {
          const { version } = await window.keeper.setData('/counted', 'x')
          if (performance.now() > end) return version
        }
      })
    // Without `sync`, so the leader has to send the last batch by itself.
    const seen = () => old.evaluate(async () => (await window.keeper.exists('/counted'))?.version)
    await writer.evaluate(() => window.keeper.create('/counted').then(() => undefined))
    await expect.poll(seen).toBe(await write())

    const last = await write()
    await crash(leader)
    const writeRoot = () => old.evaluate(() => window.keeper.setData('/', 'x').then(() => 'written', String))
    await expect.poll(writeRoot).toBe('written')
    expect(await seen()).toBe(last)
    const states = async () =>
      new Set((await inspectAll([writer, old])).map(({ zxid, digest }) => `${zxid.applied} ${digest}`))
    await expect.poll(async () => (await states()).size).toBe(1)
  })
}
