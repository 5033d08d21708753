import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest'
import { textOrEmpty } from '../../../src/base/bytes.ts'
import type { Keeper } from '../../../src/index.ts'
import { valueStore } from '../../../src/stores/index.ts'
import { keeperOf } from '../keeper/keeper-of.ts'
import { codeOf } from './lossy.ts'
import { type LastingTab, Tabs } from './tabs.ts'

let tabs: Tabs
let page: LastingTab
let keeper: Keeper
let other: Keeper

beforeEach(async () => {
  tabs = new Tabs()
  tabs.step = 100
  page = await tabs.openLasting()
  keeper = keeperOf(page)
  other = keeperOf(await tabs.openLasting())
  await tabs.until(
    Promise.all([other.create('/data', 'first'), other.create('/theme'), other.cell('data').set('first')]),
  )
})
afterEach(() => tabs.close())

const ignore = (): void => undefined
const read = async (path: string): Promise<string> => textOrEmpty((await tabs.until(other.getData(path))).data)
const outcome = (write: Promise<unknown>): Promise<unknown> => tabs.until(codeOf(write))

/** Runs `work` under the hold `x`. */
type Way = (from: Keeper, work: () => Promise<unknown>) => Promise<unknown>
const request: Way = (from, work) => from.locks.request('x', work)
const WAYS: [string, Way][] = [
  ['request', request],
  ['acquire', (from, work) => from.locks.acquire('x').then((hold) => work().finally(hold.release))],
  ['acquireAll', (from, work) => from.locks.acquireAll(['x', 'y']).then((all) => work().finally(all.release))],
  ['lead', (from, work) => from.election('x').lead(work)],
  ['the only permit', (from, work) => from.semaphore('x', 1).request(work)],
]

/** Resolves when the page has the hold, with a function that ends its work. */
function enter(way: Way): Promise<() => void> {
  return tabs.until(
    new Promise((entered) => void way(keeper, () => new Promise<void>((finish) => entered(finish))).catch(ignore)),
  )
}

/** The page is frozen until another one has had the hold, and has written. */
async function overtake(way: Way): Promise<void> {
  page.freeze()
  await tabs.until(way(other, () => Promise.all([other.setData('/data', 'next'), other.cell('data').set('next')])))
}

async function wake(): Promise<void> {
  page.thaw()
  await tabs.until(keeper.sync())
}

const blindWrites = (): Promise<unknown>[] => [
  keeper.setData('/data', 'stale'),
  keeper.delete('/data'),
  keeper.multi([
    { op: 'check', path: '/theme' },
    { op: 'setData', path: '/data', data: 'stale' },
  ]),
  keeper.cell('data').set('stale'),
  keeper.cell('data').update(() => 'stale'),
  keeper.cell('data').delete(),
]

describe.each(WAYS)('under %s', (_, way) => {
  test.each([
    ['before it knows', null],
    ['just after it has learned that', 0],
    ['long after it has learned that', 60_000],
  ])("a page does not overwrite the next holder's data %s", async (_, ms) => {
    await enter(way)
    await overtake(way)
    if (ms !== null) await wake().then(() => tabs.pass(ms, 2000))
    const writes = Promise.allSettled(blindWrites())
    page.thaw()
    for (const write of await tabs.until(writes)) {
      const message = expect.stringMatching(/"x".*Release the lost hold/)
      expect(write).toMatchObject({ reason: { name: 'LockLostError', outcome: 'not-applied', message } })
    }
    expect([await read('/data'), await read('/tk/cells/data')]).toEqual(['next', '"next"'])
  })

  test('the next holder reads the writes that were not awaited', async () => {
    tabs.lag = () => 300 * tabs.draw()
    const writes: Promise<unknown>[] = []
    const add = (from: Keeper) =>
      way(from, async () => {
        const sum = from.cell<number>('sum')
        writes.push(sum.set(((await sum.get())?.value ?? 0) + 1))
      })
    await tabs.until(Promise.all([keeper, other, keeper, other].map(add)))
    await tabs.until(Promise.all(writes))
    expect(await read('/tk/cells/sum')).toBe('4')
  })

  test('nothing is refused after an interruption that the session survives', async () => {
    await enter(way)
    page.goOffline(2000)
    await tabs.pass(100)
    const writes = [keeper.setData('/data', 'mine'), keeper.cell('data').set('mine')]
    expect(await tabs.until(Promise.all(writes.map(codeOf)))).toEqual(['resolved', 'resolved'])
  })

  test('a page writes everything again when its work has ended', async () => {
    const finish = await enter(way)
    await overtake(way)
    await wake()
    finish()
    await tabs.pass(100)
    expect(await outcome(keeper.setData('/data', 'mine'))).toBe('resolved')
  })
})

test('a write with a version is not refused, and neither is a new id', async () => {
  await enter(request)
  await overtake(request)
  const writes = [
    keeper.setData('/theme', 'dark', { version: 0 }),
    keeper.cell('data').set('mine', { ifVersion: 1 }),
    keeper.ids('n').next(),
  ]
  page.thaw()
  expect(await tabs.until(Promise.all(writes.map(codeOf)))).toEqual(['resolved', 'resolved', 'resolved'])
})

test('a page whose callback never ends soon writes unrelated data again, in the order of its calls', async () => {
  await enter(request)
  await tabs.until(keeper.setData('/theme', 'light'))
  await overtake(request)
  await wake()
  expect(await outcome(keeper.setData('/theme', 'dark'))).toBe('LockLost')
  await tabs.pass(5000)
  const bytes = Uint8Array.of(49)
  const writes = [
    keeper.setData('/theme', 'dark'),
    keeper.setData('/theme', bytes),
    keeper.create('/new'),
    keeper.setData('/new', 'mine'),
    keeper.counter('views').add(1),
    keeper.counter('views').add(1),
  ]
  bytes[0] = 50
  await tabs.until(Promise.all(writes))
  expect([await read('/theme'), await read('/new'), await read('/tk/counters/views')]).toEqual(['1', 'mine', '2'])
  expect(await outcome(keeper.setData('/missing', ''))).toBe('NoNode')
})

test("such a write is refused if it races with the next holder's", async () => {
  await enter(request)
  await tabs.until(other.locks.acquire('x', { steal: true }))
  await tabs.pass(6000)
  page.deafen(1000)
  const write = codeOf(keeper.setData('/data', 'stale'))
  await tabs.pass(200)
  await tabs.until(other.setData('/data', 'next'))
  expect([await tabs.until(write), await read('/data')]).toEqual(['LockLost', 'next'])
})

test("a write with a version does not expose the next holder's data to a stale one", async () => {
  await enter(request)
  await overtake(request)
  await wake()
  await tabs.pass(6000)
  await tabs.until(keeper.setData('/data', 'next, edited', { version: 1 }))
  await tabs.until(keeper.cell('data').set('next, edited', { ifVersion: 1 }))
  expect(new Set(await tabs.until(Promise.all(blindWrites().map(codeOf))))).toEqual(new Set(['LockLost']))
})

describe('a store', () => {
  const storeAt = async (path: string) => {
    const store = valueStore(keeper, path, '', { as: 'text' })
    onTestFinished(store.subscribe(ignore))
    await tabs.pass(500)
    return store
  }

  test.each([null, 0, 6000])("does not overwrite the next holder's data, %s ms after a loss", async (ms) => {
    const store = await storeAt('/data')
    await enter(request)
    await overtake(request)
    if (ms !== null) await wake().then(() => tabs.pass(ms))
    const writes = [store.set('stale'), store.update(() => 'stale')].map(codeOf)
    page.thaw()
    expect(await tabs.until(Promise.all(writes))).toEqual(['LockLost', 'LockLost'])
    await tabs.pass(500)
    expect([await read('/data'), store.state]).toEqual(['next', 'next'])
  })

  test('writes unrelated data again, although the callback never ends', async () => {
    const store = await storeAt('/theme')
    await enter(request)
    await overtake(request)
    await wake()
    await tabs.pass(6000)
    for (const theme of ['dark', 'light']) await tabs.until(store.set(theme))
    expect(await read('/theme')).toBe('light')
  })

  test('has written before the lock passes on, also without `await`', async () => {
    const store = await storeAt('/data')
    await tabs.until(request(keeper, async () => void ['a', 'b'].map(store.set)))
    expect(await read('/data')).toBe('b')
  })

  test.each([null, 0, 6000])("does not undo the next holder's deletion, %s ms after a loss", async (ms) => {
    const store = await storeAt('/data')
    await enter(request)
    if (ms === null) page.deafen(2000)
    const next = other.locks.request('x', { steal: true }, () => other.delete('/data'))
    await tabs.until(next).then(() => tabs.pass(ms ?? 0))
    expect(await outcome(store.set('stale'))).toBe('LockLost')
    expect(await outcome(other.getData('/data'))).toBe('NoNode')
  })

  test('creates neither its node nor the parents under a lock that has been stolen unnoticed', async () => {
    const store = await storeAt('/list/new')
    await enter(request)
    page.deafen(2000)
    await tabs.until(other.locks.request('x', { steal: true }, ignore))
    expect(await outcome(store.set('stale'))).toBe('LockLost')
    expect(await outcome(other.getData('/list'))).toBe('NoNode')
  })

  test.each(['/new', '/lists/today/new'])('creates %s under a lock, and changes it', async (path) => {
    const store = await storeAt(path)
    await tabs.until(request(keeper, () => store.set('a').then(() => store.update((text) => `${text}b`))))
    expect(await read(path)).toBe('ab')
  })

  test("that creates its node as the lock is stolen does not expose the next holder's data", async () => {
    const store = await storeAt('/new')
    await enter(request)
    page.deafen(2000)
    await tabs.until(other.locks.request('x', { steal: true }, () => other.setData('/data', 'next')))
    await outcome(store.set('mine'))
    await tabs.pass(6000)
    expect(await outcome(keeper.setData('/data', 'stale'))).toBe('LockLost')
  })
})

test("the refusal of a woken page's `create` names the lock and the remedy", async () => {
  await enter(request)
  await overtake(request)
  const writes = Promise.allSettled([keeper.create('/new'), keeper.plainQueue('q').put('item')])
  page.thaw()
  const message = expect.stringMatching(/\/tk\/locks\/x\/.*repeat the write/)
  for (const write of await tabs.until(writes))
    expect(write).toMatchObject({ reason: { code: 'SessionExpired', outcome: 'not-applied', message } })
})

test('a write that is on its way when the lock is stolen is refused', async () => {
  await enter(request)
  page.freeze()
  const write = codeOf(keeper.setData('/data', 'stale'))
  await tabs.until(other.locks.request('x', { steal: true }, () => other.setData('/data', 'next')))
  page.thaw()
  expect([await tabs.until(write), await read('/data')]).toEqual(['LockLost', 'next'])
})

test('a page that steals a lock from its own callback can write', async () => {
  await enter(request)
  expect(await outcome(keeper.locks.request('x', { steal: true }, () => keeper.setData('/data', 'mine')))).toBe(
    'resolved',
  )
})

test("a leader's function that outlasts the signal of `lead` cannot write", async () => {
  const stop = new AbortController()
  await enter((from, work) => from.election('x').lead(work, { signal: stop.signal }))
  stop.abort()
  await tabs.until(other.election('x').lead(() => other.setData('/data', 'next')))
  expect(await outcome(keeper.setData('/data', 'stale'))).toBe('LockLost')
})

test('losing one of several permits refuses no write, but rejects its request', async () => {
  const held = keeper.semaphore('x', 2).request(() => new Promise(ignore))
  const ending = held.catch(({ name }: Error) => name)
  await tabs.pass(500)
  page.freeze()
  await tabs.pass(12_000, 500)
  const writes = Promise.all([keeper.setData('/data', 'mine'), keeper.create('/new'), ending])
  page.thaw()
  expect(await tabs.until(writes)).toMatchObject([{}, {}, 'AbortError'])
})

test('the writes of a keeper that was closed with a hold reject with Closed', async () => {
  await enter(request)
  await tabs.until(keeper.close())
  expect(new Set(await tabs.until(Promise.all(blindWrites().map(codeOf))))).toEqual(new Set(['Closed']))
})

test('results and errors under a lock are those of a write without one', async () => {
  const calls = async (): Promise<unknown[]> => {
    const shown = (call: Promise<unknown>) =>
      call.then(
        (value) => Object.keys(value ?? {}),
        ({ code, path, message, results }) => ({ code, path, message, results }),
      )
    const all = [
      keeper.setData('/data', 'a'),
      keeper.setData('/missing', 'a'),
      keeper.setData('/data', 5 as never),
      keeper.setData('/data', 'a', { version: 99 }),
      keeper.delete('/'),
      keeper.delete('/missing'),
      keeper.multi([{ op: 'setData', path: '/data', data: 'a' }]),
      keeper.multi([
        { op: 'setData', path: '/data', data: 'a' },
        { op: 'delete', path: '/missing' },
      ]),
      keeper.multi(null as never),
      keeper.create('/data'),
    ]
    return Promise.all(all.map(shown))
  }
  expect(await tabs.until(keeper.locks.request('x', calls))).toEqual(await tabs.until(calls()))
})

test("a write with a hold's own guard fails with NoNode, and only for that hold", async () => {
  const lost = await tabs.until(keeper.locks.acquire('x'))
  await tabs.until(other.locks.request('x', { steal: true }, ignore))
  const write = { op: 'setData', path: '/data', data: 'mine' } as const
  expect(await outcome(keeper.multi([lost.guard(), write]))).toBe('NoNode')
  expect(await outcome(keeper.locks.request('x', (hold) => keeper.multi([hold.guard(), write])))).toBe('resolved')
})
