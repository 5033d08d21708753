// What a call costs in a long queue, in requests and listed children, and that it stays right there.
// @module-tag full
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { textOrEmpty } from '../../../src/base/bytes.ts'
import { Counter } from '../../../src/recipes/counter.ts'
import type { Hold } from '../../../src/recipes/hold.ts'
import type { LockMode } from '../../../src/recipes/lock-queue.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { Group } from '../../../src/recipes/membership.ts'
import { PlainQueue } from '../../../src/recipes/plain-queue.ts'
import { Semaphore } from '../../../src/recipes/semaphore.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { codeOf, lossy, SERVERS } from './lossy.ts'
import { type Tab, Tabs } from './tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
})
afterEach(() => tabs.close())

const range = (length: number): number[] => Array.from({ length }, (_, at) => at)
const together = <T>(count: number, call: (at: number) => Promise<T>): Promise<T[]> =>
  tabs.until(Promise.all(range(count).map(call)))

/** Counts the names that the tabs' listings return from now on. */
function countListed(pages: readonly Tab[]): () => number {
  let listed = 0
  for (const { client } of pages) {
    const list = client.getChildren.bind(client)
    vi.spyOn(client, 'getChildren').mockImplementation(async (...call) => {
      const result = await list(...call)
      listed += result.children.length
      return result
    })
  }
  return () => listed
}

/** Resolves with the number of transactions during `act`, including refused ones. */
async function transactionsOf({ client }: Tab, act: () => Promise<unknown>): Promise<number> {
  const zxid = async (): Promise<number> => (await tabs.until(client.setData('/', null))).mzxid
  const before = await zxid()
  await tabs.until(act())
  return (await zxid()) - before - 1
}

describe.each(SERVERS)('with %s', (_, plain) => {
  beforeEach(() => {
    tabs.plain = plain
  })

  // Listing the queue for each request would return over 300 names for each.
  test.each<[string, (tab: Tab, callback: () => unknown) => Promise<unknown>]>([
    ['a lock', (tab, callback) => new Locks(tab).request('db', callback)],
    ['a permit', (tab, callback) => new Semaphore(tab, 'db', 1).request(callback)],
  ])('300 interleaved requests of two pages for %s list few names each', async (_, request) => {
    const pages = [await tabs.open(), await tabs.open()]
    const listed = countListed(pages)
    const gate = Promise.withResolvers<void>()
    const order: number[] = []
    const requests: Promise<unknown>[] = []
    for (const at of range(300)) {
      requests.push(request(pages[at % 2] as Tab, () => gate.promise.then(() => order.push(at))))
      await tabs.server.settled()
    }
    gate.resolve()
    await tabs.until(Promise.all(requests))
    expect(order).toEqual(range(300))
    expect(listed() / 300).toBeLessThan(10)
  })

  test('permits that are held are not listed for each further one', async () => {
    const tab = await tabs.open()
    const semaphore = new Semaphore(tab, 'pool', 101)
    const holds = await together(100, () => semaphore.acquire())
    const listed = countListed([tab])
    await tabs.until(semaphore.acquire({ timeout: 0 }))
    expect(await tabs.until(codeOf(semaphore.acquire({ timeout: 0 })))).toBe('Timeout')
    const waiting = codeOf(semaphore.acquire({ permits: 2 }))
    await tabs.until(holds[0]?.release() as Promise<void>)
    expect(await Promise.race([waiting, tabs.pass(100)])).toBeUndefined()
    await tabs.until(holds[1]?.release() as Promise<void>)
    expect(await tabs.until(waiting)).toBe('resolved')
    expect(listed()).toBeLessThan(10)
  })

  test('two consumers list a plain queue once each, and take later items by their priority', async () => {
    const [producer, ...consumers] = [await tabs.open(), await tabs.open(), await tabs.open()]
    await together(300, (at) => new PlainQueue(producer, 'mail').put(String(at)))
    const listed = countListed(consumers)
    const take = async (at: number): Promise<string> =>
      textOrEmpty((await tabs.until(new PlainQueue(consumers[at] as Tab, 'mail').take())).data)
    for (const at of range(20)) {
      await tabs.until(new PlainQueue(producer, 'mail').put('urgent', { priority: 1 }))
      expect([await take(0), await take(1)]).toEqual(['urgent', String(at)])
    }
    expect(await tabs.until(new PlainQueue(consumers[0] as Tab, 'mail').size())).toBe(280)
    // Each take also lists the consumers' lock, which has one or two requests.
    expect(listed()).toBeLessThanOrEqual(2 * 301 + 2 * 40)
  })

  test('a long queue grants what a model of the lock grants, with rising tokens', async () => {
    const step = fc.record({
      kind: fc.constantFrom('request', 'release', 'release', 'release', 'abort', 'steal', 'try', 'cut', 'expire'),
      which: fc.nat(),
      mode: fc.constantFrom<LockMode>('exclusive', 'shared'),
    })
    const play = fc.asyncProperty(fc.nat(), fc.array(step, { minLength: 25, maxLength: 40 }), async (seed, steps) => {
      await tabs.close()
      tabs = new Tabs(seed)
      tabs.plain = plain
      const model = new LockModel([await tabs.open(), await tabs.open(), await tabs.open()])
      for (const at of range(70)) await model.request(at % 3, tabs.draw() < 0.3 ? 'shared' : 'exclusive')
      for (const { kind, which, mode } of steps) {
        const page = which % 3
        if (kind === 'request') await model.request(page, mode)
        else if (kind === 'steal') await model.request(page, 'exclusive', { steal: true })
        else if (kind === 'try') await model.attempt(page, mode)
        else if (kind === 'cut') model.pages[page]?.cut()
        else if (kind === 'expire' && which % 4 === 0) await model.expire(page)
        else model.leave(which, kind === 'abort' ? 'any' : 'holder')
        await tabs.pass(kind === 'cut' ? 1000 : 50)
        model.check()
      }
    })
    await fc.assert(play, { numRuns: cases({ ci: 6, nightly: 200 }) })
  })

  test('concurrent additions count once each although replies are lost', async () => {
    const pages = [await tabs.open(), await tabs.open()]
    tabs.step = 5
    tabs.lag = () => 5
    tabs.fate = lossy(tabs, 0.15)
    const sums: Promise<number>[] = []
    for (const at of range(60)) {
      sums.push(new Counter(pages[at % 2] as Tab, 'visits').add(1))
      await tabs.pass(5 * (at % 3))
    }
    const values = await tabs.until(Promise.all(sums))
    expect(values.toSorted((a, b) => a - b)).toEqual(range(60).map((at) => at + 1))
    const first = values.filter((_, at) => at % 2 === 0)
    expect(first).toEqual(first.toSorted((a, b) => a - b))
  })
})

interface Request {
  readonly page: number
  readonly mode: LockMode
  readonly stop: AbortController
  hold: Hold | null
}

/** Makes requests for one lock, and keeps the queue that they must form. */
class LockModel {
  readonly pages: Tab[]
  #queue: Request[] = []
  readonly #granted: Hold[] = []

  constructor(pages: Tab[]) {
    this.pages = pages
  }

  get #holders(): Request[] {
    const end = this.#queue.findIndex(({ mode }) => mode === 'exclusive')
    return this.#queue.slice(0, end < 0 ? undefined : Math.max(end, 1))
  }

  async request(page: number, mode: LockMode, { steal = false } = {}): Promise<void> {
    const request: Request = { page, mode, stop: new AbortController(), hold: null }
    if (steal) this.#queue.splice(0, this.#holders.length, request)
    else this.#queue.push(request)
    const options = { mode, steal, signal: request.stop.signal, lossPolicy: 'lost' } as const
    const granted = (hold: Hold): void => {
      request.hold = hold
      this.#granted.push(hold)
    }
    void codeOf(new Locks(this.pages[page] as Tab).acquire('db', options).then(granted))
    await tabs.server.settled()
  }

  async attempt(page: number, mode: LockMode): Promise<void> {
    const isFree = this.#queue.every((other) => mode === 'shared' && other.mode === 'shared')
    const attempt = new Locks(this.pages[page] as Tab).request(
      'db',
      { mode, ifAvailable: true },
      (hold) => hold !== null,
    )
    expect(await tabs.until(attempt)).toBe(isFree)
  }

  leave(which: number, among: 'any' | 'holder'): void {
    const requests = among === 'any' ? this.#queue : this.#holders
    const request = requests[which % requests.length]
    this.#queue = this.#queue.filter((other) => other !== request)
    request?.stop.abort()
    void request?.hold?.release()
  }

  async expire(page: number): Promise<void> {
    this.pages[page]?.expire()
    this.#queue = this.#queue.filter((request) => request.page !== page)
    this.pages[page] = await tabs.open()
  }

  check(): void {
    const isHeld = this.#queue.map(({ hold }) => hold?.signal.aborted === false)
    expect(isHeld).toEqual(this.#queue.map((_, at) => at < this.#holders.length))
    expect(this.#granted.filter(({ signal }) => !signal.aborted)).toHaveLength(this.#holders.length)
    const overtaken = this.#granted.filter(({ mode, token }, at) =>
      this.#granted
        .slice(0, at)
        .some((earlier) => [mode, earlier.mode].includes('exclusive') && earlier.token.zxid >= token.zxid),
    )
    expect(overtaken).toEqual([])
  }
}

test.each([0, 5])(
  'shared requests start together, before a later one for another name, with a lag of %i ms',
  async (lag) => {
    const locks = new Locks(await tabs.open())
    tabs.lag = () => lag
    // In the second round, the locks' nodes exist.
    for (const _ of range(2)) {
      const order: string[] = []
      await tabs.until(
        Promise.all([
          locks.request('a', { mode: 'shared' }, () => order.push('first')),
          locks.request('a', { mode: 'shared' }, () => order.push('second')),
          locks.request('a', { mode: 'shared' }, () => order.push('third')),
          locks.request('b', () => order.push('other')),
        ]),
      )
      expect(order).toEqual(['first', 'second', 'third', 'other'])
    }
  },
)

test('shared requests keep their order across both methods and a lost connection', async () => {
  const [tab, other] = [await tabs.openLasting(), await tabs.open()]
  const gate = await tabs.until(new Locks(other).acquire('a'))
  const locks = new Locks(tab)
  const order: number[] = []
  tab.goOffline(200)
  await tabs.pass(50)
  const first = locks.acquire('a', { mode: 'shared' }).then(() => order.push(1))
  await tabs.pass(2000)
  const second = locks.request('a', { mode: 'shared' }, () => order.push(2))
  await tabs.pass(50)
  await tabs.until(Promise.all([first, second, gate.release()]))
  expect(order).toEqual([1, 2])
})

test('a free permit and an item take three transactions, and none is refused', async () => {
  const tab = await tabs.open()
  const use = (name: string) => new Semaphore(tab, name, 10).request(() => null)
  await tabs.until(use('first'))
  expect(await transactionsOf(tab, () => use('first'))).toBe(3)
  // A new name also needs its three nodes and its total, once for a whole burst.
  const [create, setData] = [vi.spyOn(tab.client, 'create'), vi.spyOn(tab.client, 'setData')]
  const multi = vi.spyOn(tab.client, 'multi')
  await together(10, () => use('second'))
  expect([create.mock.calls.length, setData.mock.calls.length]).toEqual([3, 1])
  expect(
    [create, setData, multi].flatMap(({ mock }) => mock.settledResults.filter(({ type }) => type === 'rejected')),
  ).toEqual([])
  await tabs.until(new PlainQueue(tab, 'mail').put('x'))
  await tabs.until(new PlainQueue(tab, 'mail').put('y'))
  await tabs.until(new PlainQueue(tab, 'mail').take())
  expect(await transactionsOf(tab, () => new PlainQueue(tab, 'mail').take())).toBe(3)
})

describe('concurrent additions to a counter', () => {
  test('share a write, also on separate objects, and each has its own sum', async () => {
    const tab = await tabs.open()
    await tabs.until(new Counter(tab, 'c').add(10))
    let sums: number[] = []
    const add = async (): Promise<void> => {
      sums = await Promise.all(range(200).map(() => new Counter(tab, 'c').add(2)))
    }
    expect(await transactionsOf(tab, add)).toBe(1)
    expect(sums).toEqual(range(200).map((at) => 12 + 2 * at))
  })

  test('leave out one that overflows or is aborted, and write nothing if none is left', async () => {
    const tab = await tabs.open()
    const counter = new Counter(tab, 'c')
    const stop = new AbortController()
    const calls = [
      counter.add(100, { signal: stop.signal }),
      counter.add(1),
      counter.add(Number.MAX_SAFE_INTEGER),
      counter.add(2),
    ]
    stop.abort()
    expect(await tabs.until(Promise.all(calls.map((call) => call.catch(({ code }) => code))))).toEqual([
      'Aborted',
      1,
      'BadArguments',
      3,
    ])
    expect(await transactionsOf(tab, () => codeOf(counter.add(Number.MAX_SAFE_INTEGER)))).toBe(0)
    const late = new AbortController()
    const aborted = codeOf(counter.add(100, { signal: late.signal }))
    late.abort()
    expect(await tabs.until(Promise.all([aborted, counter.add(1)]))).toEqual(['Aborted', 4])
  })

  test('are not repeated in the next session if their write may have been applied', async () => {
    const tab = await tabs.openLasting()
    const counter = new Counter(tab, 'c')
    await tabs.until(counter.add(1))
    const multi = tab.client.multi.bind(tab.client)
    vi.spyOn(tab.client, 'multi').mockImplementationOnce((...call) => {
      tab.deafen(500)
      return multi(...call)
    })
    const calls = range(3).map(() => codeOf(counter.add(1)))
    await tabs.pass(100)
    tab.expire()
    expect(await tabs.until(Promise.all(calls))).toEqual(Array(3).fill('SessionExpired'))
    expect(await tabs.until(counter.add(1))).toBe(5)
  })

  test('share no write with one that was called under a lost lock', async () => {
    const [tab, thief] = [await tabs.open(), await tabs.open()]
    const counter = new Counter(tab, 'c')
    const hold = await tabs.until(new Locks(tab).acquire('l'))
    await tabs.until(new Locks(thief).acquire('l', { steal: true }))
    const under = codeOf(counter.add(100))
    void hold.release()
    expect(await tabs.until(Promise.all([under, counter.add(1)]))).toEqual(['LockLost', 1])
  })
})

test('a watcher of a group reads only the members that have changed, and misses no change', async () => {
  const [tab, other] = [await tabs.open(), await tabs.open()]
  const group = new Group(other, 'room')
  const joined = await together(40, (at) => group.join('0', { id: `m${2 * at}` }))
  const lists = new Group(tab, 'room').watch()
  await tabs.until(lists.next())
  const reads = vi.spyOn(tab.client, 'getData')
  await tabs.until(Promise.all([joined[3]?.update('1'), joined[4]?.leave(), group.join('new', { id: 'm11' })]))
  expect((await tabs.until(lists.next())).value).toEqual(await tabs.until(group.members()))
  expect(reads).toHaveBeenCalledTimes(3)
  tab.cut()
  await tabs.until(Promise.all([joined[5]?.update('2'), joined[6]?.leave()]))
  await tabs.pass(1000)
  expect((await tabs.until(lists.next())).value).toEqual(await tabs.until(group.members()))
  await tabs.until(lists.return())
})
