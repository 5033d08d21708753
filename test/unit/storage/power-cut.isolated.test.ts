import 'fake-indexeddb/auto'
import { IDBFactory } from 'fake-indexeddb'
import { afterEach, expect, it, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { openDatabase } from '../../../src/storage/database.ts'
import { type OpenedLog, openIndexedDbLog } from '../../../src/storage/indexeddb-txn-log.ts'
import { createLog } from '../../../src/storage/recover.ts'
import { EMPTY_STATE } from '../../../src/storage/schema.ts'
import type { Entry } from '../../../src/zab/entry.ts'

/**
 * Chromium stores a value of this size or more (in bytes) as a file of its own. It flushes that
 * file only if the transaction that wrote it is strict.
 */
const FILE_BYTES = 64 * 1024
const STRICT = { relaxed: false, committed: 0 as Zxid }
const RELAXED = { ...STRICT, relaxed: true }

afterEach(() => void vi.restoreAllMocks())

const entries = (from: number, to: number, bytes: number): Entry[] =>
  Array.from({ length: to - from + 1 }, (_, i) => ({
    zxid: makeZxid(1, from + i),
    kind: 'txn',
    bytes: new Uint8Array(bytes).fill(i),
  }))

async function computer() {
  const databases = new IDBFactory() as never as globalThis.IDBFactory
  const identity = { ensemble: '0123456789abcdef0123456789abcdef' as EnsembleId, replica: 7 as ReplicaId }
  const empty = await openDatabase(databases, 'log')
  await createLog(empty, identity, EMPTY_STATE, [])
  empty.close()

  const relaxed = new WeakSet<IDBTransaction>()
  const unflushed: { readonly store: 'log' | 'snapshot'; readonly key: never }[] = []
  const { transaction } = IDBDatabase.prototype
  vi.spyOn(IDBDatabase.prototype, 'transaction').mockImplementation(function (
    this: IDBDatabase,
    stores,
    mode,
    options,
  ) {
    const made = transaction.call(this, stores, mode, options)
    if (options?.durability === 'relaxed') relaxed.add(made)
    return made
  })
  const { put } = IDBObjectStore.prototype
  vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(function (this: IDBObjectStore, value, key) {
    if ((value?.bytes?.length ?? 0) >= FILE_BYTES && relaxed.has(this.transaction))
      unflushed.push({ store: this.name as 'log', key: key as never })
    return put.call(this, value, key)
  })

  const open = async (): Promise<OpenedLog> => {
    const opened = await openIndexedDbLog(databases, 'log')
    if (opened === null) throw new Error('no log')
    return opened
  }
  /**
   * The power fails. All records are kept, because a strict transaction came last, but files that
   * were not flushed are empty.
   */
  const powerCut = async (): Promise<void> => {
    vi.restoreAllMocks()
    const db = await openDatabase(databases, 'log')
    for (const { store, key } of unflushed) {
      const record = await db.get(store, key)
      if (record !== undefined) await db.put(store, { ...record, bytes: new Uint8Array(0) } as never, key)
    }
    db.close()
  }
  return { open, powerCut }
}

it('a snapshot for which log entries were deleted survives a power cut', async () => {
  const { open, powerCut } = await computer()
  const { log } = await open()
  await log.write([{ kind: 'append', entries: entries(1, 9, 10) }], STRICT)
  const chunk = new Uint8Array(256 * 1024).fill(1)
  await log.saveSnapshot(makeZxid(1, 9), null, [chunk], makeZxid(1, 9))
  await log.write([{ kind: 'append', entries: entries(10, 10, 10) }], STRICT)
  await log.close()
  await powerCut()
  const { recovered } = await open()
  expect(recovered.snapshot.map(({ length }) => length)).toEqual([chunk.length])
  expect(recovered.entries).toEqual(entries(10, 10, 10))
})

it('a snapshot and large records that an observer wrote before it became a voter survive a power cut', async () => {
  const { open, powerCut } = await computer()
  const { log } = await open()
  const chunks = [new Uint8Array(256 * 1024).fill(1)]
  await log.write([{ kind: 'install', zxid: makeZxid(1, 0), config: null, chunks }], RELAXED)
  await log.write([{ kind: 'append', entries: entries(1, 3, 50_000) }], RELAXED)
  // This write makes the others durable. From here on the replica acknowledges.
  await log.write([{ kind: 'currentEpoch', epoch: 1 }], STRICT)
  await log.close()
  await powerCut()
  const { recovered } = await open()
  expect(recovered.snapshot.map(({ length }) => length)).toEqual([256 * 1024])
  expect(recovered.entries.map(({ bytes }) => bytes.length)).toEqual([50_000, 50_000, 50_000])
})
