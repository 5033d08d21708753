import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { fromUtf8 } from '../../../src/base/bytes.ts'
import { Cache } from '../../../src/recipes/cache.ts'
import { Cell } from '../../../src/recipes/cell.ts'
import { Counter } from '../../../src/recipes/counter.ts'
import { Election } from '../../../src/recipes/election.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { Group } from '../../../src/recipes/membership.ts'
import { Partition } from '../../../src/recipes/partition.ts'
import { keepPresent } from '../../../src/recipes/presence.ts'
import { Semaphore } from '../../../src/recipes/semaphore.ts'
import { Services } from '../../../src/recipes/services.ts'
import { codeOf } from './lossy.ts'
import { type Tab, Tabs } from './tabs.ts'

type Page = Awaited<ReturnType<Tabs['openLasting']>>

let tabs: Tabs
let page: Page
let other: Tab
beforeEach(async () => {
  tabs = new Tabs()
  page = await tabs.openLasting()
  other = await tabs.open()
})
afterEach(() => tabs.close())

/** The page is frozen for longer than its session lasts, and thaws. */
async function sleep(meanwhile: () => Promise<void> = async () => {}): Promise<void> {
  const { client } = page
  page.freeze()
  await tabs.pass(12_000)
  await meanwhile()
  page.thaw()
  await tabs.pass(3000)
  expect(page.sessions.state).toBe('connected')
  expect(page.client).not.toBe(client)
}

/** The events that a loop over `events` has got so far, and its error if it fails. */
function reading<T>(events: AsyncIterable<T>): T[] {
  const seen: T[] = []
  void (async () => {
    for await (const event of events) seen.push(event)
  })().catch((error) => seen.push(error))
  return seen
}

describe('after a sleep, without any code of the application', () => {
  test('a member is in its group again, with its last data', async () => {
    const member = await tabs.until(new Group(page, 'room').join('early', { id: 'ann' }))
    await tabs.until(member.update('late'))
    const group = new Group(other, 'room')
    const seen = reading(new Group(page, 'room').watch())
    await sleep(async () => {
      expect(await tabs.until(group.members())).toEqual([])
      await tabs.until(group.join(null, { id: 'bob' }))
    })
    const [ann] = await tabs.until(group.members())
    expect([ann?.id, fromUtf8(ann?.data ?? new Uint8Array()), ann?.session]).toEqual([
      'ann',
      'late',
      page.client.sessionId,
    ])
    expect(seen.at(-1)?.map(({ id }) => id)).toEqual(['ann', 'bob'])
    await tabs.until(member.update('later'))
    await tabs.until(member.leave())
    expect((await tabs.until(group.members())).map(({ id }) => id)).toEqual(['bob'])
    await sleep()
    expect(await tabs.until(group.members())).toHaveLength(1)
  })

  test('a member that leaves while another session has its id cannot be updated', async () => {
    const member = await tabs.until(new Group(page, 'room').join('1', { id: 'ann' }))
    await sleep(async () => {
      await tabs.until(new Group(other, 'room').join('2', { id: 'ann' }))
    })
    await tabs.until(member.leave())
    expect(await tabs.until(codeOf(member.update('3')))).toBe('NoNode')
    expect(await tabs.until(new Group(other, 'room').members())).toHaveLength(1)
  })

  test('an update while there is no session is there with the next one', async () => {
    const member = await tabs.until(new Group(page, 'room').join('1', { id: 'ann' }))
    const presence = await tabs.until(keepPresent(page, '/here', '1'))
    tabs.server.stop()
    await tabs.pass(12_000)
    expect(page.sessions.state).toBe('connecting')
    const updated = Promise.all([member.update('2'), presence.update('2')])
    await tabs.pass(1000)
    tabs.server.start()
    await tabs.until(updated)
    await tabs.pass(1000)
    const later = await tabs.open()
    const [ann] = await tabs.until(new Group(later, 'room').members())
    const here = await tabs.until(later.client.getData('/here'))
    expect([ann?.data, here.data].map((data) => fromUtf8(data ?? new Uint8Array()))).toEqual(['2', '2'])
  })

  test('a service is offered again, and a provider chooses among the present instances', async () => {
    const offer = await tabs.until(new Services(page).offer('render', { gpu: true }, { id: 'a' }))
    const provider = await tabs.until(new Services(page).provider('render'))
    await sleep(async () => {
      await tabs.until(new Services(other).offer('render', {}, { id: 'b' }))
    })
    expect((await tabs.until(new Services(other).instances('render'))).map(({ id }) => id)).toEqual(['a', 'b'])
    expect(new Set([provider.pick()?.id, provider.pick()?.id])).toEqual(new Set(['a', 'b']))
    expect(offer.signal.aborted).toBe(false)
    await tabs.until(Promise.all([offer.close(), provider.close()]))
    expect((await tabs.until(new Services(other).instances('render'))).map(({ id }) => id)).toEqual(['b'])
  })

  test('a cache is not stale any more when its readers get `resync`', async () => {
    await tabs.until(other.client.create('/doc', 'old'))
    const cache = await tabs.until(new Cache(page, '/doc').ready())
    const staleAt: (readonly [string, boolean])[] = []
    const read = (async () => {
      for await (const { type } of cache.events()) staleAt.push([type, cache.stale])
    })()
    await sleep(async () => {
      await tabs.until(other.client.setData('/doc', 'new'))
    })
    expect(staleAt.at(-1)).toEqual(['resync', false])
    await tabs.until(cache.close())
    await read
  })

  test('caches, cells and counters are current', async () => {
    await tabs.until(other.client.create('/doc', 'old'))
    const cache = await tabs.until(new Cache(page, '/doc').ready())
    const events = reading(cache.events())
    const cells = reading(new Cell<string>(page, 'theme').watch())
    const votes = reading(new Counter(page, 'votes').watch())
    await tabs.pass(100)
    await sleep(async () => {
      await tabs.until(other.client.setData('/doc', 'new'))
      await tabs.until(new Cell(other, 'theme').set('dark'))
      await tabs.until(new Counter(other, 'votes').add(2))
    })
    expect(fromUtf8(cache.nodes.get('/doc')?.data ?? new Uint8Array())).toBe('new')
    expect(cache.stale).toBe(false)
    expect(events.map(({ type }) => type)).toEqual(['put', 'ready', 'stale', 'put', 'resync'])
    expect(cells.map((now) => now?.value)).toEqual([undefined, 'dark'])
    expect(votes).toEqual([0, 2])
    await tabs.until(other.client.setData('/doc', 'newer'))
    await tabs.pass(100)
    expect(events.at(-1)).toMatchObject({ type: 'put' })
    await tabs.until(cache.close())
  })

  test('a waiting candidate rejoins, as does a leader with `rejoin`; a leader without it does not', async () => {
    const first = new AbortController()
    const led: string[] = []
    const lead = (at: Tab, id: string, options = {}) =>
      new Election(at, 'e', id).lead(({ signal }) => {
        led.push(id)
        return new Promise<string>((resolve) => signal.addEventListener('abort', () => resolve(`${id} has led`)))
      }, options)
    const leaders = reading(new Election(page, 'e', 'x').observe())
    const before = codeOf(lead(other, 'other', { signal: first.signal }))
    await tabs.pass(500)
    const waiting = lead(page, 'waiting')
    await tabs.pass(500)
    await sleep()
    expect(led).toEqual(['other'])
    first.abort()
    await tabs.pass(500)
    expect([led, await before]).toEqual([['other', 'waiting'], expect.anything()])
    const again = new AbortController()
    const rejoining = codeOf(lead(page, 'rejoining', { rejoin: true, signal: again.signal }))
    await sleep()
    expect(await tabs.until(waiting)).toBe('waiting has led')
    await sleep()
    expect(led).toEqual(['other', 'waiting', 'rejoining', 'rejoining'])
    expect(leaders.at(-1)).toMatchObject({ id: 'rejoining' })
    again.abort()
    await tabs.until(rejoining)
  })

  test('the page works again on its items of a partition', async () => {
    const stop = new AbortController()
    const begun: string[] = []
    const running = new Partition(page, 'shards', ['a', 'b']).run(
      async ({ item, signal }) => {
        begun.push(item)
        await new Promise((resolve) => signal.addEventListener('abort', resolve))
      },
      { signal: stop.signal },
    )
    await tabs.pass(500)
    expect(begun.sort()).toEqual(['a', 'b'])
    await sleep()
    expect(begun.sort()).toEqual(['a', 'a', 'b', 'b'])
    stop.abort()
    await tabs.until(running)
  })
})

test('locks and permits are lost with their session, and requests that wait for them reject', async () => {
  const hold = await tabs.until(new Locks(page).acquire('l'))
  const permit = await tabs.until(new Semaphore(page, 's', 1).acquire())
  const waiting = codeOf(new Locks(page).acquire('l'))
  const asking = codeOf(new Semaphore(page, 's', 1).acquire())
  await sleep()
  expect([hold, permit].map(({ signal }) => signal.aborted)).toEqual([true, true])
  expect([await waiting, await asking]).toEqual(['SessionExpired', 'SessionExpired'])
  expect(await tabs.until(codeOf(page.client.multi([hold.guard()])))).toBe('NoNode')
  await tabs.until(Promise.all([new Locks(page).acquire('l'), new Semaphore(page, 's', 1).acquire()]))
})

test('after `close` nothing is created again, and all loops end with an error', async () => {
  const group = new Group(page, 'room')
  const member = await tabs.until(group.join(null, { id: 'ann' }))
  const presence = await tabs.until(keepPresent(page, '/here', null))
  const sets = reading<unknown>(group.watch())
  const cells = reading<unknown>(new Cell(page, 'c').watch())
  await tabs.pass(100)
  page.sessions.onState(({ state }) => {
    if (state === 'lost') void page.sessions.close()
  })
  page.expire()
  await tabs.pass(5000)
  expect([sets.at(-1), cells.at(-1), presence.signal.reason]).toMatchObject(Array(3).fill({ code: 'Closed' }))
  expect(await tabs.until(codeOf(member.update('x')))).toBe('Closed')
  expect(await tabs.until(new Group(other, 'room').members())).toEqual([])
  expect(await tabs.until(other.client.exists('/here'))).toBeNull()
})

test('a leader with `rejoin` waits for the next session, however long the ensemble is away', async () => {
  const stop = new AbortController()
  let terms = 0
  const untilAborted = ({ signal }: { readonly signal: AbortSignal }) => {
    terms += 1
    return new Promise((resolve) => signal.addEventListener('abort', resolve))
  }
  const leading = codeOf(new Election(page, 'e', 'x').lead(untilAborted, { rejoin: true, signal: stop.signal }))
  await tabs.pass(500)
  const { fate } = tabs
  tabs.fate = () => 'cut before'
  page.cut()
  await tabs.pass(40_000)
  tabs.fate = fate
  await tabs.pass(15_000)
  expect(terms).toBe(2)
  stop.abort()
  await tabs.until(leading)
})
