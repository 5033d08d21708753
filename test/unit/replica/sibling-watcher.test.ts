import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { ReplicaId, SessionId } from '../../../src/base/ids.ts'
import { sessionLock } from '../../../src/base/liveness-locks.ts'
import { isOnlyReplica, SiblingWatcher } from '../../../src/replica/service/sibling-watcher.ts'
import { type HeldLock, tryLock } from '../../../src/storage/locks.ts'
import { MemoryLocks } from '../storage/locks.ts'
import { ENSEMBLE } from './tabs.ts'

const SESSION = '0123456789abcdef'
const OTHERS = 'fedcba9876543210fedcba9876543210'
const replicaLock = (replica: number): string => `tabkeeper:${ENSEMBLE}:${replica}`

let locks: MemoryLocks
let watchers: SiblingWatcher[]
beforeEach(() => {
  locks = new MemoryLocks()
  watchers = []
})
afterEach(() => {
  for (const one of watchers) one.stop()
})

/** A watcher in the tab of this replica, and the deaths that it has reported. */
function watcher(self: number) {
  const gone: (ReplicaId | SessionId)[] = []
  const siblings = new SiblingWatcher(locks as unknown as LockManager, ENSEMBLE, self as ReplicaId, {
    died: (holder) => void gone.push(holder.kind === 'replica' ? holder.replica : holder.session),
  })
  watchers.push(siblings)
  return { siblings, gone }
}

async function takeLock(name: string): Promise<HeldLock> {
  const held = await tryLock(locks, name)
  if (held === null) throw new Error(`${name} is held already`)
  return held
}

const settled = () => new Promise((resolve) => setTimeout(resolve, 5))

test('each watcher that saw a replica or a session alive reports its death once', async () => {
  const [one, two] = [watcher(1), watcher(2)]
  const alive = [await takeLock(replicaLock(7)), await takeLock(sessionLock(ENSEMBLE, SESSION))]
  for (const { siblings } of [one, two]) {
    await siblings.look()
    await siblings.look()
  }
  await settled()
  expect([one.gone, two.gone]).toEqual([[], []])
  for (const lock of alive) lock.release()
  await settled()
  for (const { siblings } of [one, two]) await siblings.look()
  await settled()
  const dead = [7, BigInt(`0x${SESSION}`)]
  expect([one.gone, two.gone]).toEqual([dead, dead])
})

test('a replica that was never seen alive does not count as dead, and one that is opened again can die again', async () => {
  const { siblings, gone } = watcher(1)
  await siblings.look()
  await settled()
  expect(gone).toEqual([])
  for (const deaths of [1, 2]) {
    const life = await takeLock(replicaLock(7))
    await siblings.look()
    life.release()
    await settled()
    expect(gone).toEqual(Array(deaths).fill(7))
  }
})

test('another watcher that was granted the lock of a dead replica, and froze with it, does not count as that replica', async () => {
  const { siblings, gone } = watcher(1)
  let thaw = (): void => {}
  const notified = locks.request(
    replicaLock(7),
    { mode: 'shared' },
    () =>
      new Promise<void>((resolve) => {
        thaw = resolve
      }),
  )
  await settled()
  await siblings.look()
  thaw()
  await notified
  await settled()
  expect(gone).toEqual([])
})

test('a watcher ignores its own lock, and those of other ensembles and other libraries', async () => {
  const { siblings, gone } = watcher(1)
  const foreign = [`tabkeeper:${OTHERS}:7`, `tabkeeper:${ENSEMBLE}:7x`, `tabkeeper:${ENSEMBLE}:claim`, 'a lock']
  const held = await Promise.all([replicaLock(1), ...foreign].map(takeLock))
  await siblings.look()
  for (const lock of held) lock.release()
  await settled()
  expect(gone).toEqual([])
})

test('a watcher that has stopped reports nothing, and keeps no lock from being taken', async () => {
  const { siblings, gone } = watcher(1)
  const life = await takeLock(replicaLock(7))
  await siblings.look()
  siblings.stop()
  life.release()
  await settled()
  await siblings.look()
  expect(gone).toEqual([])
  const again = await takeLock(replicaLock(7))
  again.release()
})

test('a watcher reports no deaths in a browser that lists its locks but grants none', async () => {
  const gone: unknown[] = []
  const refusing = {
    query: async () => ({ held: [{ name: replicaLock(7), mode: 'exclusive' }] }),
    request: () => Promise.reject(new DOMException('not here', 'SecurityError')),
  } as unknown as LockManager
  const siblings = new SiblingWatcher(refusing, ENSEMBLE, 1 as ReplicaId, { died: (holder) => void gone.push(holder) })
  await siblings.look()
  await settled()
  await siblings.look()
  expect(gone).toEqual([])
  siblings.stop()
})

test('a replica is the only one while no other identity is claimed, and no page opens the ensemble', async () => {
  const isOnly = () =>
    isOnlyReplica(locks as unknown as LockManager, 'work', { ensemble: ENSEMBLE, replica: 1 as ReplicaId })
  await takeLock(`${replicaLock(1)}:claim`)
  await takeLock(`tabkeeper:${OTHERS}:2:claim`)
  await takeLock('tabkeeper:play:found')
  expect(await isOnly()).toBe(true)
  for (const taken of ['tabkeeper:work:found', `${replicaLock(2)}:claim`]) {
    const lock = await takeLock(taken)
    expect(await isOnly()).toBe(false)
    lock.release()
    await settled()
  }
  expect(await isOnly()).toBe(true)
  locks.query = () => Promise.reject(new Error('this browser lists no locks'))
  expect(await isOnly()).toBe(false)
})

test.each([
  [2, 12],
  [9, 2],
])('beside %i other pages a watcher lists the locks %i times in twelve ticks', async (pages, queries) => {
  for (let page = 2; page < 2 + pages; page++) {
    await takeLock(replicaLock(page))
    await takeLock(sessionLock(ENSEMBLE, page.toString(16).padStart(16, '0')))
  }
  const { siblings } = watcher(1)
  await siblings.look()
  const query = vi.spyOn(locks, 'query')
  for (let tick = 0; tick < 12; tick++) await siblings.ticked()
  expect(query).toHaveBeenCalledTimes(queries)
})

test('the sessions that its own page has had do not make a watcher list the locks less often', async () => {
  const { siblings } = watcher(1)
  for (let session = 0; session < 50; session++)
    siblings.ignore(sessionLock(ENSEMBLE, session.toString(16).padStart(16, '0')))
  const query = vi.spyOn(locks, 'query')
  for (let tick = 0; tick < 12; tick++) await siblings.ticked()
  expect(query).toHaveBeenCalledTimes(12)
})

test('a link that opens after a death has it reported again, unless the replica is back', async () => {
  const { siblings, gone } = watcher(1)
  const alive = await takeLock(replicaLock(7))
  await siblings.look()
  alive.release()
  await settled()
  await siblings.linked(7 as ReplicaId)
  expect(gone).toEqual([7, 7])
  await takeLock(replicaLock(7))
  await siblings.linked(7 as ReplicaId)
  // A copy of this profile on another machine has this browser's id, but none of its locks.
  await siblings.linked(8 as ReplicaId)
  expect(gone).toEqual([7, 7])
})
