import 'fake-indexeddb/auto'
import { IDBFactory } from 'fake-indexeddb'
import { expect, it, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { openDatabase } from '../../../src/storage/database.ts'
import { openIndexedDbLog } from '../../../src/storage/indexeddb-txn-log.ts'
import { createLog } from '../../../src/storage/recover.ts'
import { type Database, EMPTY_STATE, type LogRecord } from '../../../src/storage/schema.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { run, type Subject, txnLogContract } from '../../conformance/txn-log.contract.ts'
import { MemoryDisk, MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { MemoryJournals } from './journals.ts'

const ensemble = '0123456789abcdef0123456789abcdef' as EnsembleId
const replica = 7 as ReplicaId
const STRICT = { relaxed: false, committed: 0 as Zxid }

txnLogContract('memory', async () => {
  const disk = new MemoryDisk(ensemble, replica)
  return {
    open: async () => {
      const log = new MemoryTxnLog(disk)
      return { log, recovered: log.recover() }
    },
  }
})

interface OnDisk extends Subject {
  database(): Promise<Database>
}

async function onDisk(): Promise<OnDisk> {
  const factory = new IDBFactory()
  const database = () => openDatabase(factory as never, 'log')
  const first = await database()
  await createLog(first, { ensemble, replica }, EMPTY_STATE, [])
  first.close()
  const open = async () => {
    const opened = await openIndexedDbLog(factory as never, 'log', null, { allowsJournal: () => false })
    if (opened === null) throw new Error('no identity')
    return opened
  }
  return { open, database }
}

txnLogContract('IndexedDB', onDisk)

const MARK: Entry = { zxid: 0 as Zxid, kind: 'config', bytes: new Uint8Array(1) }

txnLogContract('IndexedDB with a journal', async () => {
  const factory = new IDBFactory()
  const journals = new MemoryJournals()
  const first = await openDatabase(factory as never, 'log')
  await createLog(first, { ensemble, replica }, { ...EMPTY_STATE, baseConfig: MARK }, [])
  first.close()
  return {
    open: async () => {
      const allowsJournal = ({ kind }: Entry) => kind === 'config'
      // The worker that held the file has ended.
      journals.takeAway()
      const opened = await openIndexedDbLog(factory as never, 'log', null, { journals, allowsJournal })
      if (opened === null) throw new Error('no identity')
      // Waits for the write that starts the use of the journal.
      await Promise.resolve()
      await opened.log.write([], STRICT)
      return opened
    },
  }
})

async function garble(subject: OnDisk, key: Zxid, change: (record: LogRecord) => LogRecord | null): Promise<void> {
  const db = await subject.database()
  const record = await db.get('log', key)
  const changed = record === undefined ? null : change(record)
  if (changed === null) await db.delete('log', key)
  else await db.put('log', changed, key)
  db.close()
}

async function threeRecords(): Promise<OnDisk> {
  const subject = await onDisk()
  const { log } = await subject.open()
  for (const [from, to] of [
    [1, 3],
    [4, 6],
    [7, 9],
  ] as const) {
    await log.write([{ kind: 'append', entries: run(1, from, to) }], STRICT)
  }
  await log.close()
  return subject
}

const flip = (record: LogRecord): LogRecord => {
  const bytes = record.bytes.slice()
  bytes[20] = (bytes[20] ?? 0) ^ 1
  return { ...record, bytes }
}

it('a batch of entries is written as one record', async () => {
  const subject = await threeRecords()
  const db = await subject.database()
  expect(await db.getAllKeys('log')).toEqual([1, 4, 7].map((n) => makeZxid(1, n)))
})

it('a damaged last record is dropped permanently, and the replica demoted, as it may have acked it', async () => {
  const subject = await threeRecords()
  await garble(subject, makeZxid(1, 7), flip)
  const { log, recovered } = await subject.open()
  expect(recovered.entries).toEqual(run(1, 1, 6))
  await log.write([{ kind: 'append', entries: run(2, 1, 1) }], STRICT)
  expect(recovered.demoted).toBe(true)
  const again = await subject.open()
  expect(again.recovered.entries).toEqual([...run(1, 1, 6), ...run(2, 1, 1)])
  expect(again.recovered.demoted).toBe(true)
  await again.log.write([{ kind: 'demoted', demoted: false }], STRICT)
  expect((await subject.open()).recovered.demoted).toBe(false)
})

it('a damaged or missing record in the middle is an error', async () => {
  for (const change of [flip, () => null]) {
    const subject = await threeRecords()
    await garble(subject, makeZxid(1, 4), change)
    await expect(subject.open()).rejects.toMatchObject({ code: 'StorageFailed' })
  }
})

it('every write fails after the database was deleted', async () => {
  const factory = new IDBFactory()
  const db = await openDatabase(factory as never, 'log')
  await createLog(db, { ensemble, replica }, EMPTY_STATE, [])
  db.close()
  const opened = await openIndexedDbLog(factory as never, 'log')
  await new Promise((resolve) => {
    factory.deleteDatabase('log').onsuccess = resolve
  })
  const write = opened?.log.write([{ kind: 'acceptedEpoch', epoch: 1 }], STRICT)
  await expect(write).rejects.toMatchObject({ code: 'StorageFailed' })
})

it('the incarnation is higher than ever before, even after the identity was restored from a backup', async () => {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2026, 10, 1) })
  try {
    const subject = await onDisk()
    const { log } = await subject.open()
    await log.close()
    const db = await subject.database()
    const backup = await db.get('identity', 'identity')
    db.close()
    const had: number[] = []
    for (let i = 0; i < 5; i++) {
      vi.advanceTimersByTime(60_000)
      const { log, recovered } = await subject.open()
      had.push(recovered.incarnation)
      await log.close()
    }
    const again = await subject.database()
    if (backup !== undefined) await again.put('identity', backup, 'identity')
    again.close()
    vi.advanceTimersByTime(60_000)
    expect((await subject.open()).recovered.incarnation).toBeGreaterThan(Math.max(...had))
  } finally {
    vi.useRealTimers()
  }
})

it('a log reports once that its database was claimed again, but not if the log was closed before', async () => {
  const subject = await onDisk()
  const first = (await subject.open()).log
  const reported: string[] = []
  first.onlost = ({ code, message }) => reported.push(`${code}: ${message}`)
  const second = (await subject.open()).log
  expect(reported).toEqual([expect.stringMatching(/^StorageFailed: another worker has taken over this log/)])
  second.onlost = first.onlost
  await second.close()
  await subject.open()
  expect(reported).toHaveLength(1)
})

it('a damaged last record is removed, too, if a snapshot covers a part of it', async () => {
  const subject = await onDisk()
  const first = await subject.open()
  await first.log.write([{ kind: 'append', entries: run(1, 1, 3) }], STRICT)
  await first.log.write([{ kind: 'append', entries: run(1, 4, 9) }], STRICT)
  await first.log.saveSnapshot(makeZxid(1, 6), null, [new Uint8Array(3)], makeZxid(1, 6))
  await first.log.close()
  await garble(subject, makeZxid(1, 4), flip)
  const { log, recovered } = await subject.open()
  expect(recovered).toMatchObject({ base: makeZxid(1, 6), entries: [], demoted: true })
  await log.write([{ kind: 'append', entries: run(2, 1, 1) }], STRICT)
  expect((await subject.open()).recovered.entries).toEqual(run(2, 1, 1))
})

it('if the browser refuses one record of a write, nothing of that write is kept', async () => {
  const subject = await threeRecords()
  const { log } = await subject.open()
  const put = IDBObjectStore.prototype.put
  const refusing = vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(function (this: IDBObjectStore, ...of) {
    if (Array.isArray(of[1]) && of[1][2] === 1) throw new DOMException('out of memory', 'DataCloneError')
    return put.apply(this, of)
  })
  const chunks = [new Uint8Array(9), new Uint8Array(9)]
  const install = log.write([{ kind: 'install', zxid: makeZxid(2, 9), config: null, chunks }], STRICT)
  await expect(install).rejects.toMatchObject({ code: 'StorageFailed' })
  refusing.mockRestore()
  expect((await subject.open()).recovered.entries).toEqual(run(1, 1, 9))
})

it('only the bytes of a view are stored, not its whole buffer', async () => {
  const subject = await onDisk()
  const { log } = await subject.open()
  const buffer = new Uint8Array(1_000_000)
  const part = (at: number, length: number) => buffer.subarray(at, at + length)
  const config = { zxid: makeZxid(1, 3), kind: 'config', bytes: part(9, 50) } as const
  await log.write([{ kind: 'append', entries: run(1, 1, 5) }], STRICT)
  await log.saveSnapshot(makeZxid(1, 5), config, [part(0, 10), part(10, 10)], makeZxid(1, 5))
  await log.write([{ kind: 'install', zxid: makeZxid(2, 1), config, chunks: [part(0, 10), part(10, 10)] }], STRICT)
  const db = await subject.database()
  const kept = [...(await db.getAll('snapshot')), (await db.get('state', 'state'))?.baseConfig]
  expect(kept.map((one) => one?.bytes.buffer.byteLength)).toEqual([10, 10, 50])
})
