import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { LockLostError } from '../../../src/recipes/hold.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { ownerOf, Partition } from '../../../src/recipes/partition.ts'
import { PlainQueue } from '../../../src/recipes/plain-queue.ts'
import { codeOf, lossy, SERVERS } from './lossy.ts'
import { type Tab, Tabs } from './tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs(11)
})
afterEach(() => tabs.close())

const pages = (count: number, timeout = 10_000): Promise<Tab[]> =>
  Promise.all(Array.from({ length: count }, () => tabs.open(timeout)))
const text = (data: Uint8Array | null): string => new TextDecoder().decode(data ?? undefined)

describe('a plain queue', () => {
  test.each(SERVERS)('gives each item to one taker, in order, although replies are lost, with %s', async (_, plain) => {
    tabs.plain = plain
    const all = await pages(3, 60_000)
    const [producer, ...takers] = all as [Tab, ...Tab[]]
    tabs.fate = lossy(tabs, 0.05)
    const queue = new PlainQueue(producer, 'q')
    for (let i = 0; i < 12; i++) await tabs.until(queue.put(String(i)), 600_000)
    const taken: string[] = []
    const taking = takers.map(async (page) => {
      const own = new PlainQueue(page, 'q')
      for (let i = 0; i < 6; i++) taken.push(text((await own.take()).data))
    })
    await tabs.until(Promise.all(taking), 900_000)
    tabs.fate = () => 'passes'
    expect(taken.map(Number)).toEqual(Array.from({ length: 12 }, (_, i) => i))
    await tabs.until(producer.client.sync('/'))
    expect(await tabs.until(queue.size())).toBe(0)
  })

  test('gives the highest priority first, waits while it is empty, and takes nothing after a timeout', async () => {
    const [a, b] = (await pages(2)) as [Tab, Tab]
    const queue = new PlainQueue(a, 'q')
    expect(await tabs.until(codeOf(queue.take({ timeout: 200 })))).toBe('Timeout')
    const waiting = queue.take()
    await tabs.pass(100)
    const others = new PlainQueue(b, 'q')
    await tabs.until(others.put('one'))
    expect(text((await tabs.until(waiting)).data)).toBe('one')
    await tabs.until(others.put('later', { priority: 900 }))
    await tabs.until(others.put('now', { priority: 1 }))
    expect(await tabs.until(queue.take())).toMatchObject({ priority: 1 })
    expect(await tabs.until(codeOf(others.put('x', { priority: 1000 })))).toBe('BadArguments')
  })

  test('keeps an item if its work fails or its page dies, for the next taker', async () => {
    const [a, b] = (await pages(2, 4000)) as [Tab, Tab]
    const queue = new PlainQueue(a, 'q')
    await tabs.until(queue.put('job'))
    const boom = queue.process(() => {
      throw new Error('boom')
    })
    await expect(tabs.until(boom)).rejects.toThrow('boom')
    const dying = queue.process(() => new Promise<void>(() => {}))
    dying.catch(() => {})
    await tabs.pass(100)
    a.freeze()
    const done = await tabs.until(new PlainQueue(b, 'q').process((item) => `did ${text(item.data)}`))
    expect(done).toBe('did job')
    expect(await tabs.until(new PlainQueue(b, 'q').size())).toBe(0)
  })
})

describe('a connection that breaks for a moment', () => {
  test('while a page waits for several locks takes none of them away', async () => {
    const [a, b] = (await pages(2, 60_000)) as [Tab, Tab]
    const other = await tabs.until(new Locks(b).acquire('y'))
    const all = new Locks(a).acquireAll(['x', 'y'])
    await tabs.pass(500)
    a.cut()
    await tabs.pass(2000)
    await tabs.until(other.release())
    const held = await tabs.until(all)
    expect(held.signal.aborted).toBe(false)
    await tabs.until(a.client.multi(held.guards()))
    a.cut()
    await tabs.pass(2000)
    expect(held.signal.reason).toMatchObject({ loss: 'suspended' })
    await tabs.until(held.release())
    await tabs.until(new Locks(b).acquireAll(['x', 'y']))
  })

  test('does not hide that one of several locks was taken away meanwhile', async () => {
    const [a, b] = (await pages(2, 60_000)) as [Tab, Tab]
    const other = await tabs.until(new Locks(b).acquire('y'))
    const all = codeOf(new Locks(a).acquireAll(['x', 'y']))
    await tabs.pass(500)
    a.cut()
    await tabs.until(new Locks(b).revoke('x'))
    await tabs.until(other.release())
    expect(await tabs.until(all)).toBe('NoNode')
    await tabs.until(new Locks(b).acquireAll(['x', 'y']))
  })

  test('while a page waits for an item does not abort the signal of its hold', async () => {
    const [a, b] = (await pages(2, 60_000)) as [Tab, Tab]
    const working = new PlainQueue(a, 'q').process((_, hold) => hold.signal.aborted)
    await tabs.pass(500)
    a.cut()
    await tabs.pass(2000)
    await tabs.until(new PlainQueue(b, 'q').put('x'))
    expect(await tabs.until(working)).toBe(false)
  })
})

describe('several locks together', () => {
  test('do not deadlock, whatever the order of the names, and are taken all or none', async () => {
    const [a, b] = (await pages(2)) as [Tab, Tab]
    const log: string[] = []
    const work = [
      { page: a, names: ['x', 'y'] },
      { page: b, names: ['y', 'x', 'y'] },
    ].map(async ({ page, names }, i) => {
      await using held = await new Locks(page).acquireAll(names)
      log.push(`in ${i}`)
      await page.client.multi([...held.guards(), { op: 'create', path: `/done-${i}` }])
      log.push(`out ${i}`)
    })
    await tabs.until(Promise.all(work))
    expect(log).toEqual(['in 0', 'out 0', 'in 1', 'out 1'])
    const y = await tabs.until(new Locks(a).acquire('y'))
    expect(await tabs.until(codeOf(new Locks(b).acquireAll(['x', 'y'], { timeout: 300 })))).toBe('Timeout')
    await tabs.pass(50)
    await tabs.until(new Locks(a).acquire('x', { timeout: 300 }))
    await tabs.until(y.release())
  })
})

describe('a revoked lock', () => {
  test('is requested first, then revoked: its guard is refused from then on', async () => {
    const [a, b] = (await pages(2)) as [Tab, Tab]
    const hold = await tabs.until(new Locks(a).acquire('doc'))
    const revoking = new Locks(b).revoke('doc', { reason: 'maintenance', grace: 1000 })
    await tabs.pass(200)
    expect(hold.asked.aborted).toBe(true)
    expect(hold.asked.reason).toBe('maintenance')
    expect(hold.signal.aborted).toBe(false)
    await tabs.until(revoking)
    expect(hold.signal.reason).toBeInstanceOf(LockLostError)
    expect(hold.signal.reason).toMatchObject({ loss: 'revoked' })
    expect(await tabs.until(codeOf(a.client.multi([hold.guard()])))).toBe('NoNode')
  })

  test('is still held if the session of the page that revokes it ends first, and that page learns so', async () => {
    const [a, b] = (await pages(2)) as [Tab, Tab]
    const hold = await tabs.until(new Locks(a).acquire('doc'))
    const remove = b.client.delete.bind(b.client)
    vi.spyOn(b.client, 'delete').mockImplementationOnce((...call) => {
      b.expire()
      return remove(...call)
    })
    expect(await tabs.until(codeOf(new Locks(b).revoke('doc')))).toBe('SessionExpired')
    expect(hold.signal.aborted).toBe(false)
  })

  test('may be released in time, which ends the grace period early', async () => {
    const [a, b] = (await pages(2)) as [Tab, Tab]
    const hold = await tabs.until(new Locks(a).acquire('doc'))
    hold.asked.addEventListener('abort', () => hold.release())
    const start = tabs.server.now
    await tabs.until(new Locks(b).revoke('doc', { grace: 60_000 }))
    expect(tabs.server.now - start).toBeLessThan(2000)
    expect(hold.signal.reason).toMatchObject({ loss: 'released' })
  })

  test('goes to the page that steals it, before all that wait; its request rejects as in navigator.locks', async () => {
    const [a, b, c] = (await pages(3)) as [Tab, Tab, Tab]
    const order: string[] = []
    const held = new Locks(a).request('doc', () => new Promise<void>(() => {}))
    const ended = codeOf(held)
    const error = held.catch((reason: unknown) => reason)
    await tabs.pass(50)
    const waiting = new Locks(b).request('doc', async () => void order.push('waited'))
    await tabs.pass(50)
    const stolen = new Locks(c).request('doc', { steal: true }, () => new Promise<void>(() => order.push('thief')))
    const alsoStolen = stolen.catch((reason: unknown) => reason)
    await tabs.pass(50)
    await tabs.until(new Locks(c).request('doc', { steal: true }, async () => void order.push('second thief')))
    await tabs.until(waiting)
    expect(order).toEqual(['thief', 'second thief', 'waited'])
    await tabs.until(ended)
    for (const lost of [error, alsoStolen]) expect(await tabs.until(lost)).toMatchObject({ name: 'AbortError' })
    const impossible = new Locks(c).request('doc', { steal: true, ifAvailable: true }, () => 0)
    expect(await tabs.until(codeOf(impossible))).toBe('BadArguments')
  })
})

test('the locks of queues and partitions have names that no lock of the application can have', async () => {
  const page = await tabs.open()
  const queue = new PlainQueue(page, 'mail')
  await tabs.until(queue.put('x'))
  const item = new Locks(page).request('queue:mail', () => queue.take({ timeout: 500 }))
  expect(text((await tabs.until(item)).data)).toBe('x')
  const stop = new AbortController()
  const done: string[] = []
  const share = (name: string, items: readonly string[]): Promise<void> =>
    new Partition(page, name, items).run(
      async ({ item }) => {
        await new Locks(page).request(`${name}/${item}`, { timeout: 500 }, () => done.push(`${name}, ${item}`))
      },
      { signal: stop.signal },
    )
  const runs = [share('a', ['b/c']), share('a/b', ['c'])]
  await tabs.pass(2000)
  stop.abort()
  await tabs.until(Promise.all(runs))
  expect(done.sort()).toEqual(['a, b/c', 'a/b, c'])
})

describe('a partition', () => {
  test('moves only what must move when a member comes', () => {
    const items = Array.from({ length: 300 }, (_, i) => `item ${i}`)
    const before = items.map((item) => ownerOf(item, ['a', 'b', 'c']))
    const after = items.map((item) => ownerOf(item, ['a', 'b', 'c', 'd']))
    const moved = items.filter((_, i) => before[i] !== after[i])
    expect(moved.every((item) => ownerOf(item, ['a', 'b', 'c', 'd']) === 'd')).toBe(true)
    expect(moved.length).toBeGreaterThan(45)
    expect(moved.length).toBeLessThan(105)
    expect(ownerOf('x', [])).toBeNull()
  })

  test('has one page at a time work on each item, while pages come and die', async () => {
    const all = (await pages(3, 4000)) as [Tab, Tab, Tab]
    const items = ['p', 'q', 'r', 's', 't', 'u']
    const working = new Map<string, Set<number>>(items.map((item) => [item, new Set()]))
    let overlap = false
    const stops = all.map(() => new AbortController())
    const run = (at: number): Promise<void> =>
      new Partition(all[at] as Tab, 'shards', items).run(
        async ({ item, signal }) => {
          const here = working.get(item) as Set<number>
          // A frozen page does not know that it has lost the item. Its guard would be refused.
          if ([...here].some((other) => other !== 0)) overlap = true
          here.add(at)
          await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
          here.delete(at)
        },
        { id: `page ${at}`, signal: (stops[at] as AbortController).signal },
      )
    const runs = [run(0)]
    await tabs.pass(500)
    expect([...working.values()].every((at) => at.has(0))).toBe(true)
    runs.push(run(1), run(2))
    await tabs.pass(2000)
    const owners = (): number[][] => items.map((item) => [...(working.get(item) ?? [])])
    expect(owners().every((at) => at.length === 1)).toBe(true)
    expect(new Set(owners().flat()).size).toBe(3)
    all[0].freeze()
    await tabs.pass(10_000)
    expect(items.every((item) => [...(working.get(item) ?? [])].some((at) => at !== 0))).toBe(true)
    expect(overlap).toBe(false)
    all[0].thaw()
    for (const stop of stops) stop.abort()
    await tabs.until(Promise.all(runs.map((one) => one.catch(() => undefined))))
  })
})
