import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { utf8 } from '../../../src/base/bytes.ts'
import { replicaLock } from '../../../src/base/liveness-locks.ts'
import { PROBE_MS } from '../../../src/base/uptime.ts'
import { wait } from '../../../src/base/wait.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import type { Claim, ClaimOptions } from '../../../src/storage/claim.ts'
import { storedReplicas } from '../../../src/storage/database.ts'
import { browserEviction } from '../../../src/storage/eviction.ts'
import { holderOf, tryLock } from '../../../src/storage/locks.ts'
import { databaseName, maintenanceLock } from '../../../src/storage/names.ts'
import { evictOwners, offeredLogs } from '../../../src/storage/revocable.ts'
import { SimulatedLocks } from '../../simulation/takeover/web-locks.ts'
import { World } from '../../simulation/world.ts'
import { browser } from './browser.ts'
import { MemoryJournals } from './journals.ts'

const STRICT = { relaxed: false, committed: makeZxid(0, 2) }
const append = ({ log }: Claim, counter: number, kind: 'txn' | 'config' = 'txn', text = 'x'): Promise<void> =>
  log.write([{ kind: 'append', entries: [{ zxid: makeZxid(1, counter), kind, bytes: utf8(text) }] }], {
    ...STRICT,
    committed: makeZxid(1, counter),
  })

let pump: NodeJS.Timeout
let manager: SimulatedLocks
let shared: ReturnType<typeof browser>
let journals: MemoryJournals
let claims: Claim[]

beforeEach(() => {
  const world = new World(1, false)
  manager = new SimulatedLocks(world)
  shared = browser()
  journals = new MemoryJournals()
  claims = []
  pump = setInterval(() => void world.run(world.now + 1000), 1)
  vi.stubGlobal('indexedDB', shared.databases)
})

afterEach(async () => {
  for (const claim of claims) await claim.release()
  clearInterval(pump)
  vi.unstubAllGlobals()
})

/** A worker with locks of its own, which claims logs that may use a journal. */
function worker(id: string) {
  const locks = manager.of({ id, boot: 0, frozen: false, backlog: [], onstep: () => undefined })
  const claim = async (options: Partial<ClaimOptions> = {}): Promise<Claim> => {
    const claimed = await shared.claim({ locks, journals, allowsJournal: () => true, isRevocable: true, ...options })
    claims.push(claimed)
    return claimed
  }
  return { locks, claim }
}

/** Opens two tabs, of which the second evicts the first. */
async function evictFirst(prepare = async (_: Claim): Promise<void> => undefined) {
  const former = await worker('former').claim()
  await prepare(former)
  const { locks, claim } = worker('thief')
  const own = await claim()
  const lost = new Promise((resolve) => {
    former.log.onlost = resolve
  })
  expect(await evictOwners(locks, 'shop', await offeredLogs(locks, own.recovered))).toBe(true)
  return { former, own, lost }
}

test('an evicted owner is told, although it writes nothing', async () => {
  const { former, own, lost } = await evictFirst()
  expect(await lost).toMatchObject({ code: 'StorageFailed' })
  expect([await former.log.isOwner?.(), await own.log.isOwner?.()]).toEqual([false, true])
})

test('the next owner has every acknowledged write, and the former one stores no further write', async () => {
  const { former } = await evictFirst((claim) => append(claim, 1))
  const name = databaseName('shop', former.recovered)
  const next = await worker('next').claim()
  expect(next.recovered.entries.at(-1)?.zxid).toBe(makeZxid(1, 1))
  await expect(append(former, 2)).rejects.toMatchObject({ code: 'StorageFailed' })
  // A stopped owner would block an upgrade, and could still write to a journal.
  expect((await shared.databases.databases()).find((one) => one.name === name)?.version).toBe(1)
  expect(journals.opened).toBe(0)
})

test('a log with a journal is offered only once it has taken the journal in', async () => {
  const older = await worker('older').claim({ isRevocable: false })
  const entries = [{ zxid: makeZxid(1, 1), kind: 'txn' as const, bytes: utf8('x') }]
  await expect.poll(() => older.log.writeNow?.([{ kind: 'append', entries }], STRICT)).toBe(true)
  const { locks, claim } = worker('thief')
  const own = await claim()
  expect(await offeredLogs(locks, own.recovered)).toEqual([])
  // The older tab crashes, and its journal is deleted as soon as the next owner has opened the log.
  manager.ended('older')
  for (const file of journals.files.values()) file.open = false
  const next = await worker('next').claim()
  expect(await offeredLogs(locks, own.recovered)).toMatchObject([{ identity: { replica: older.recovered.replica } }])
  await next.release()
  journals.files.clear()
  expect((await worker('last').claim()).recovered).toMatchObject({ demoted: false, entries: [{}, {}, entries[0]] })
})

test('an eviction passes on the maintenance of files', async () => {
  const { locks, claim } = worker('former')
  const { recovered } = await claim()
  const name = maintenanceLock(recovered.ensemble)
  expect(await tryLock(locks, name)).not.toBeNull()
  const thief = worker('thief')
  await evictOwners(thief.locks, 'shop', await offeredLogs(thief.locks, (await thief.claim()).recovered))
  expect(await tryLock(thief.locks, name)).not.toBeNull()
})

test('an evicted owner is not granted the life lock for which it was still waiting', async () => {
  const first = await worker('first').claim()
  const life = replicaLock(first.recovered)
  const { locks, claim } = worker('thief')
  const own = await claim()
  // A frozen tab that watched the first owner is granted the life lock, and does not release it.
  const watcher = worker('watcher').locks
  watcher.request(life, { mode: 'shared' }, () => new Promise(() => undefined)).catch(() => undefined)
  await watcher.query()
  manager.ended('first')
  await worker('former').claim()
  await expect.poll(async () => (await locks.query()).pending).toMatchObject([{ name: life, clientId: 'former' }])
  expect(await evictOwners(locks, 'shop', await offeredLogs(locks, own.recovered))).toBe(true)
  manager.ended('watcher')
  await expect.poll(async () => holderOf(await locks.query(), life)).toBeUndefined()
})

test('a tab that makes no offer takes an evicted log without an upgrade, which the former owner would block', async () => {
  const { former } = await evictFirst()
  const next = await worker('next').claim({ isRevocable: false })
  expect(next.recovered.replica).toBe(former.recovered.replica)
  expect((await shared.databases.databases()).map(({ version }) => version)).toEqual([1, 1, 1])
  await expect(append(former, 1)).rejects.toMatchObject({ code: 'StorageFailed' })
})

test('a former owner does not discard the log that another tab has taken over', async () => {
  const { former } = await evictFirst()
  await append(await worker('next').claim(), 1)
  await former.discard()
  expect(await storedReplicas('shop', former.recovered.ensemble, shared.databases)).toContain(former.recovered.replica)
})

test('a log without a vote is deleted only when its evicted owner has closed it', async () => {
  const { former, own } = await evictFirst()
  await append(own, 1, 'config', String(own.recovered.replica))
  await own.release()
  const stored = () => storedReplicas('shop', former.recovered.ensemble, shared.databases)
  await (await worker('next').claim()).release()
  expect(await stored()).toHaveLength(2)
  await former.release()
  await worker('last').claim()
  expect(await stored()).toEqual([own.recovered.replica])
})

test('the probes tell a running owner from a silent one, and find an unfinished transaction', async () => {
  const owner = await worker('owner').claim()
  const { locks, claim } = worker('thief')
  const eviction = browserEviction(locks, 'shop', (await claim()).recovered)
  const [log] = await eviction.offeredLogs()
  if (log === undefined) throw new Error('No log is offered.')
  expect([await eviction.isSilent(log), await eviction.isBlocked(log)]).toEqual([false, false])
  const opening = shared.databases.open(databaseName('shop', owner.recovered))
  await new Promise((resolve) => opening.addEventListener('success', resolve))
  const store = opening.result.transaction('log', 'readwrite').objectStore('log')
  let isStopped = true
  const keepBusy = (): void => {
    if (isStopped) store.count().onsuccess = keepBusy
  }
  keepBusy()
  expect(await eviction.isBlocked(log)).toBe(true)
  // The probing worker is stopped, and its overdue timer fires before the answer arrives.
  const verdict = eviction.isBlocked(log)
  await wait(PROBE_MS / 2)
  vi.setSystemTime(Date.now() + 10 * PROBE_MS)
  await wait(0.75 * PROBE_MS)
  // A stall of the machine must not let the second probe time out.
  vi.setSystemTime(Date.now() + 10 * PROBE_MS)
  isStopped = false
  expect(await verdict).toBe(false)
  vi.useRealTimers()
  expect(await eviction.isSilent({ ...log, offer: 'an offer whose worker does not answer' })).toBe(true)
})
