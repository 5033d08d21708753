import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'
import { OfflineDevice, SESSION_TIMEOUT } from './offline-device.ts'

let tabs: QueueTabs
let device: OfflineDevice
/** The keeper of a device that stays online. */
let other: Keeper

beforeEach(async () => {
  tabs = new QueueTabs()
  const { tab } = await tabs.dispatch()
  device = new OfflineDevice(tabs.server, tab)
  other = new OfflineDevice(tabs.server, tab).open()
  await tabs.until(other.create('/a', 'old'))
})
afterEach(() => tabs.close())

function openOffline(): Keeper {
  device.disconnect()
  return device.open()
}

async function reconnect(keeper: Keeper): Promise<void> {
  device.reconnect()
  await tabs.pass(2000)
  expect(keeper.state).toBe('connected')
}

/** Returns an array that grows as the items arrive. */
function collect<T>(items: AsyncIterable<T>): T[] {
  const all: T[] = []
  const read = async (): Promise<void> => {
    for await (const item of items) all.push(item)
  }
  // The end of the test ends the iteration.
  read().catch(() => undefined)
  return all
}

test('watches that are set without a session report exactly the later changes', async () => {
  await tabs.until(other.create('/same'))
  const keeper = openOffline()
  const fired: string[] = []
  const watch = ({ type, path }: { type: string; path: string }) => void fired.push(`${type} ${path}`)
  await Promise.all([keeper.getData('/a', { watch }), keeper.getData('/same', { watch })])
  await Promise.all([keeper.exists('/a/b', { watch }), keeper.getChildren('/a', { watch })])
  // Removing an earlier watch of the path must not remove the later one.
  await (await keeper.watch('/later')).return?.()
  const notices = collect(await keeper.watch('/later'))
  await tabs.until(Promise.all([other.setData('/a', 'new'), other.create('/a/b')]))
  await tabs.pass(1000)
  expect(fired).toEqual([])
  await reconnect(keeper)
  expect(fired).toEqual(['NodeDataChanged /a', 'NodeCreated /a/b', 'NodeChildrenChanged /a'])
  await tabs.until(other.create('/later'))
  await tabs.pass(100)
  expect(notices.map(({ type }) => type)).toEqual(['lost', 'resync', 'NodeCreated'])
})

test.each(['before it opens', 'later'])(
  'if the network goes %s, writes reject in time and are never sent',
  async (when) => {
    const task = await tabs.until(other.queue('q').add('send', 0))
    await tabs.until(other.queue('q').map('send', [0], { id: 'job' }))
    const keeper = when === 'later' ? device.open() : openOffline()
    const queue = keeper.queue('q')
    if (when === 'later') await tabs.until(queue.add('send', 1))
    device.disconnect()
    await tabs.pass(100)
    const cell = keeper.cell('c')
    const writes = {
      node: () => keeper.setData('/a', 'new'),
      cell: () => cell.set(1),
      swap: () => cell.set(1, { ifVersion: null }),
      add: () => queue.add('late', 1),
      guarded: () => queue.add('late', 1, { dedup: { key: 'k' }, group: 'g' }),
      batch: () => queue.addAll([{ name: 'late', input: 1 }]),
      map: () => queue.map('late', [1, 2]),
      job: async () => (await queue.job('job'))?.cancel(),
      cancel: () => queue.handle('send', task.id).cancel(),
      delete: () => queue.handle('send', task.id).delete(),
      pause: () => queue.pause(),
    }
    const outcomes: string[] = []
    const calls = Object.entries(writes).flatMap((entry) => [entry, entry, entry])
    for (const [name, write] of calls) write().catch(({ code }) => outcomes.push(`${name} ${code}`))
    await tabs.pass(SESSION_TIMEOUT + 200)
    expect(outcomes.sort()).toEqual(calls.map(([name]) => `${name} SessionExpired`).sort())
    await reconnect(keeper)
    const late = collect(queue.tasks({ name: 'late' }))
    expect(
      await tabs.until(Promise.all([cell.get(), task.state(), queue.config(), keeper.exists('/a')])),
    ).toMatchObject([null, 'waiting', {}, { version: 0 }])
    await tabs.pass(100)
    expect(late).toEqual([])
  },
)

test('the session expires offline as ever, and a listing continues across that', async () => {
  await tabs.until(other.queue('q').addAll(Array.from({ length: 50 }, (_, input) => ({ name: 'send', input }))))
  const keeper = device.open()
  const hold = await tabs.until(keeper.locks.acquire('l'))
  const states: string[] = []
  keeper.onState(({ state }) => states.push(state))
  device.disconnect()
  await tabs.pass(100)
  const listing = keeper.queue('q').tasks()
  await tabs.until(listing.next())
  await tabs.pass(SESSION_TIMEOUT)
  expect([hold.signal.aborted, states]).toEqual([true, ['suspended', 'lost', 'connecting']])
  const rest = collect(listing)
  await tabs.pass(500)
  expect(rest).toHaveLength(49)
})

test('a protected node is unreadable without a session, and a cache adds it afterwards', async () => {
  await tabs.until(other.addAuth('digest', 'user:word'))
  await tabs.until(other.create('/a/own', 'x', { acl: [{ scheme: 'auth', id: '', permissions: ['read'] }] }))
  const keeper = openOffline()
  void keeper.addAuth('digest', 'user:word')
  const cache = keeper.cache('/a')
  expect(await tabs.codeOf(keeper.getData('/a/own', { watch: () => undefined }))).toBe('SessionExpired')
  await tabs.until(cache.ready())
  expect([cache.stale, ...cache.nodes.keys()]).toEqual([true, '/a'])
  await reconnect(keeper)
  expect([cache.stale, ...cache.nodes.keys()]).toEqual([false, '/a', '/a/own'])
  device.disconnect()
  await tabs.pass(3 * SESSION_TIMEOUT)
  expect([cache.stale, ...cache.nodes.keys()]).toEqual([true, '/a', '/a/own'])
})
