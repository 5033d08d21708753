import 'fake-indexeddb/auto'
import { IDBFactory } from 'fake-indexeddb'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { databaseStore } from '../../../src/files/indexeddb-store.ts'
import { claimDatabase, openDatabase } from '../../../src/storage/database.ts'
import { type Fencing, fenceByMark, fenceByVersion } from '../../../src/storage/fencing.ts'
import { openIndexedDbLog } from '../../../src/storage/indexeddb-txn-log.ts'
import { createLog } from '../../../src/storage/recover.ts'
import { EMPTY_STATE } from '../../../src/storage/schema.ts'
import type { TxnLog } from '../../../src/storage/txn-log.ts'
import { entry, run, txnLogContract } from '../../conformance/txn-log.contract.ts'
import { MemoryJournals } from './journals.ts'

const STRICT = { relaxed: false, committed: 0 as Zxid }
const IDENTITY = { ensemble: '0'.repeat(32) as EnsembleId, replica: 7 as ReplicaId }
const FAILED = { code: 'StorageFailed' }
const FENCINGS = Object.entries({ mark: fenceByMark, version: fenceByVersion })

afterEach(() => void vi.restoreAllMocks())

async function newLog(hasJournal = false) {
  const databases: globalThis.IDBFactory = new IDBFactory()
  const journals = new MemoryJournals()
  const empty = await openDatabase(databases, 'log')
  await createLog(empty, IDENTITY, { ...EMPTY_STATE, baseConfig: hasJournal ? entry(0, 0, 'config') : null }, [])
  empty.close()
  const open = async (fencing: Fencing = fenceByMark) => {
    const opened = await openIndexedDbLog(databases, 'log', null, {
      fencing,
      journals,
      allowsJournal: () => hasJournal,
    })
    if (opened === null) throw new Error('no identity')
    // This waits for the write that activates the journal.
    await opened.log.write([], STRICT)
    return opened
  }
  return { open, databases, journals, version: async () => (await databases.databases())[0]?.version }
}

const append = (log: TxnLog, counter: number) => log.write([{ kind: 'append', entries: [entry(1, counter)] }], STRICT)

txnLogContract('IndexedDB, fenced by a mark', () => newLog())

describe.each(FENCINGS)('an owner by %s', (_, earlier) => {
  describe.each(FENCINGS)('after a takeover by %s', (_, later) => {
    it.each([false, true])('cannot append (journal: %s)', async (hasJournal) => {
      const { open, journals } = await newLog(hasJournal)
      const first = await open(earlier)
      journals.onFlush = vi.fn()
      await append(first.log, 1)
      expect(journals.onFlush).toHaveBeenCalledTimes(Number(hasJournal))
      const second = await open(later)
      await expect(append(first.log, 2)).rejects.toMatchObject(FAILED)
      expect(first.mayReopen()).toBe(false)
      await second.log.close()
      const third = await open(later)
      expect(third.recovered.entries).toEqual([entry(1, 1)])
      await third.log.close()
    })

    it('cannot install a snapshot, which would also restore its mark', async () => {
      const { open } = await newLog()
      const first = await open(earlier)
      const second = await open(later)
      const install = { kind: 'install', zxid: makeZxid(1, 9), config: null, chunks: [new Uint8Array(1)] } as const
      await expect(first.log.write([install], STRICT)).rejects.toMatchObject(FAILED)
      await append(second.log, 1)
      expect((await open()).recovered).toMatchObject({ base: 0, entries: [entry(1, 1)] })
    })
  })
})

it('a mark from before an upgrade is not trusted, although the upgrader has not deleted it yet', async () => {
  const { open, databases } = await newLog()
  await open()
  const upgrader = await claimDatabase(databases, await openDatabase(databases, 'log'))
  await open()
  expect(() => upgrader.transaction('log', 'readwrite')).toThrow()
})

it('the successor of an ended worker needs no upgrade, and has the entries of its journal', async () => {
  const { open, journals, version } = await newLog(true)
  await (await open(fenceByVersion)).log.close()
  const { log } = await open()
  const before = await version()
  await append(log, 1)
  journals.takeAway()
  expect((await open()).recovered.entries).toEqual([entry(1, 1)])
  expect(await version()).toBe(before)
})

it('a fenced owner that gets the journal late does not erase the entries of its successor', async () => {
  const { open, journals } = await newLog(true)
  let proceed = (): void => undefined
  const late = new Promise<void>((resolve) => {
    proceed = resolve
  })
  vi.spyOn(journals, 'open').mockImplementationOnce(() => late.then(() => journals.open(IDENTITY)))
  const first = await open()
  await append((await open()).log, 1)
  journals.takeAway()
  proceed()
  await new Promise((resolve) => {
    first.log.onlost = resolve
  })
  const { log, recovered } = await open()
  expect(recovered.entries).toEqual([entry(1, 1)])
  await log.close()
})

it('the log and the file store neither overlap transactions nor call commit, which can lock WebKit', async () => {
  vi.stubGlobal('navigator', { userAgent: 'AppleWebKit/605.1.15' })
  onTestFinished(() => void vi.unstubAllGlobals())
  const { transaction } = IDBDatabase.prototype
  const commit = vi.spyOn(IDBTransaction.prototype, 'commit')
  const busy = new Set<IDBDatabase>()
  let overlaps = 0
  vi.spyOn(IDBDatabase.prototype, 'transaction').mockImplementation(function (this: IDBDatabase, ...given) {
    const tx = transaction.apply(this, given)
    if (tx.mode === 'versionchange') return tx
    if (busy.has(this)) overlaps++
    busy.add(this)
    tx.addEventListener('complete', () => busy.delete(this))
    return tx
  })
  const { log } = await (await newLog()).open()
  await log.write([{ kind: 'append', entries: run(1, 1, 3) }], STRICT)
  const files = databaseStore('fencing-files', async () => 1e9)
  await Promise.all([
    log.saveSnapshot(makeZxid(1, 3), null, [new Uint8Array(1), new Uint8Array(1)], makeZxid(1, 3)),
    append(log, 4),
    ...['a', 'b'].map(async (id) => (await files.draft(id, 0)).finish(new Uint8Array(0))),
    files.list(),
    files.find('a'),
    files.remove('c'),
  ])
  expect([overlaps, commit.mock.calls.length]).toEqual([0, 0])
})
