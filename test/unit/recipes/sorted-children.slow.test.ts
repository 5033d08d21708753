// A copy of a long list of children must be indistinguishable from listing it.
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { KeeperError } from '../../../src/base/errors.ts'
import { ZXID_NONE } from '../../../src/base/zxid.ts'
import type { Op, Stat, WatchNotice } from '../../../src/client/api.ts'
import { type ChildOrder, readChildren } from '../../../src/recipes/sorted-children.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { type Tab, Tabs } from './tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

const ORDER: ChildOrder<{ readonly name: string; readonly rank: number }> = {
  parse: (name) => (name.startsWith('other') ? null : { name, rank: Number(name.split('-')[0]) }),
  compare: (a, b) => b.rank - a.rank,
}

/** What a listing gives: the highest rank first, and otherwise by name. */
const sorted = (names: readonly string[]): string[] =>
  names
    .filter((name) => !name.startsWith('other'))
    .sort()
    .sort((a, b) => Number.parseInt(b, 10) - Number.parseInt(a, 10))

const read = (tab: Tab, watch?: () => void): Promise<{ names: string[]; stat: Stat }> =>
  readChildren(
    tab.client,
    '/q',
    ORDER,
    (all, stat) => ({ names: all.map(({ name }) => name), stat }),
    watch && { watch },
  )

const create = (name: string): Op => ({ op: 'create', path: `/q/${name}` })

async function fill(tab: Tab, count: number): Promise<string[]> {
  const names = Array.from({ length: count }, (_, at) => `${at % 7}-first${at}`)
  await tabs.until(tab.client.multi([{ op: 'create', path: '/q' }, ...names.map(create)]))
  return names
}

/** Passes the notices of the tab's watches through `change`, which drops one by returning null. */
function alterNotices({ client }: Tab, change: (notice: WatchNotice) => WatchNotice | null): void {
  const watch = client.watch.bind(client)
  vi.spyOn(client, 'watch').mockImplementation((path, options) => {
    const listener = (notice: WatchNotice): void => {
      const changed = change(notice)
      if (changed !== null) options?.listener?.(changed)
    }
    return watch(path, { ...options, listener })
  })
}

describe.each([
  ['with zxids', false],
  ['without zxids, as on ZooKeeper 3.8', true],
])('events %s', (_, plain) => {
  async function openReader(unreported?: string): Promise<Tab> {
    tabs.plain = plain
    const tab = await tabs.open()
    alterNotices(tab, (notice) =>
      notice.path === unreported ? null : { ...notice, zxid: plain ? ZXID_NONE : notice.zxid },
    )
    return tab
  }

  test('every read shows the children that the node had at its stat', async () => {
    const step = fc.record({
      created: fc.array(fc.constantFrom('0', '3', '9', 'other'), { maxLength: 3 }),
      deleted: fc.array(fc.nat(), { maxLength: 3 }),
      also: fc.constantFrom('read', 'read', 'read', 'read', 'read', 'nothing', 'data', 'below'),
      isCut: fc.nat(25).map((drawn) => drawn === 13),
      pause: fc.nat(20),
    })
    const counts = { reads: 0, listings: 0 }
    const play = fc.asyncProperty(fc.nat(), fc.array(step, { minLength: 30, maxLength: 60 }), async (seed, steps) => {
      await tabs.close()
      tabs = new Tabs(seed)
      tabs.step = 5
      const [reader, writer] = [await openReader(), await tabs.open(10_000, true)]
      const names = await fill(writer, 90)
      const listing = vi.spyOn(reader.client, 'getChildren')
      const byCversion = new Map([[names.length, sorted(names)]])
      let cversion = names.length
      const reads: ReturnType<typeof read>[] = []
      tabs.lag = () => 10 * tabs.draw()
      for (const [at, { created, deleted, also, isCut, pause }] of steps.entries()) {
        const gone = deleted.flatMap((which) => names.splice(which % (names.length || 1), 1))
        const added = created.map((rank, nth) => `${rank}-${at}.${nth}`)
        names.push(...added)
        cversion += gone.length + added.length
        byCversion.set(cversion, sorted(names))
        const ops = [...gone.map((name): Op => ({ op: 'delete', path: `/q/${name}` })), ...added.map(create)]
        const some = `/q/${names[0]}`
        if (also === 'data') ops.push({ op: 'setData', path: some, data: 'x' })
        if (also === 'below') ops.push({ op: 'create', path: `${some}/5-x` }, { op: 'delete', path: `${some}/5-x` })
        if (also === 'read') reads.push(read(reader))
        if (ops.length > 0) await tabs.until(writer.client.multi(ops))
        if (isCut) reader.cut()
        await tabs.pass(pause)
      }
      for (const { names, stat } of await tabs.until(Promise.all(reads)))
        expect(names).toEqual(byCversion.get(stat.cversion))
      expect((await tabs.until(read(reader))).names).toEqual(sorted(names))
      counts.reads += reads.length
      counts.listings += listing.mock.calls.length
    })
    await fc.assert(play, { numRuns: cases({ ci: 15, nightly: 300 }) })
    // Otherwise the test would compare listings with listings.
    expect(counts.listings).toBeLessThan(counts.reads / 2)
  })

  test('a missing event causes a listing', async () => {
    const [reader, writer] = [await openReader('/q/9-hidden'), await tabs.open()]
    const names = await fill(writer, 100)
    await tabs.until(read(reader))
    await tabs.until(writer.client.multi([create('9-hidden'), create('9-shown')]))
    expect((await tabs.until(read(reader))).names).toEqual(sorted([...names, '9-hidden', '9-shown']))
  })

  test('a watch fires at the next change, also if the read needed no listing', async () => {
    const [reader, writer] = [await openReader(), await tabs.open()]
    await fill(writer, 100)
    await tabs.until(read(reader))
    const [listing, watch] = [vi.spyOn(reader.client, 'getChildren'), vi.fn()]
    await tabs.until(read(reader, watch))
    expect(watch).not.toHaveBeenCalled()
    await tabs.until(writer.client.multi([create('1-a'), create('1-b')]))
    expect(watch).toHaveBeenCalledOnce()
    expect(listing).not.toHaveBeenCalled()
  })
})

test('a session that has stopped reading soon gets no more events', async () => {
  const [reader, writer] = [await tabs.open(), await tabs.open()]
  let notices = 0
  alterNotices(reader, (notice) => {
    notices++
    return notice
  })
  await fill(writer, 80)
  await tabs.until(read(reader))
  for (let at = 0; at < 40; at++) await tabs.until(writer.client.create(`/q/1-${at}`))
  expect(notices).toBe(12)
})

test('a short list is not watched, and a long one is still read if its watch is refused', async () => {
  const tab = await tabs.open()
  const watch = vi.spyOn(tab.client, 'watch').mockRejectedValue(new KeeperError('QuotaExceeded'))
  const names = await fill(tab, 31)
  await tabs.until(read(tab))
  expect(watch).not.toHaveBeenCalled()
  for (const name of ['8-a', '8-b']) {
    await tabs.until(tab.client.multi([create(name)]))
    names.push(name)
    expect((await tabs.until(read(tab))).names).toEqual(sorted(names))
  }
  expect(watch).toHaveBeenCalledTimes(2)
})
