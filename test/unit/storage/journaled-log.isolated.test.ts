import 'fake-indexeddb/auto'
import { IDBFactory } from 'fake-indexeddb'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { openDatabase } from '../../../src/storage/database.ts'
import { openIndexedDbLog } from '../../../src/storage/indexeddb-txn-log.ts'
import { createLog } from '../../../src/storage/recover.ts'
import { EMPTY_STATE } from '../../../src/storage/schema.ts'
import type { TxnLog } from '../../../src/storage/txn-log.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { entry, run } from '../../conformance/txn-log.contract.ts'
import { MemoryJournals } from './journals.ts'

const STRICT = { relaxed: false, committed: 0 as Zxid }
const identity = { ensemble: '0123456789abcdef0123456789abcdef' as EnsembleId, replica: 7 as ReplicaId }
const MARK: Entry = entry(0, 1, 'config')

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

const allowsJournal = ({ kind }: Entry) => kind === 'config'

async function logWithJournal() {
  const databases = new IDBFactory() as never as globalThis.IDBFactory
  const journals = new MemoryJournals()
  const empty = await openDatabase(databases, 'log')
  await createLog(empty, identity, EMPTY_STATE, [MARK])
  empty.close()
  const open = async () => {
    // The worker that held the file has ended.
    if (!journals.held) journals.takeAway()
    const opened = await openIndexedDbLog(databases, 'log', null, { journals, allowsJournal })
    if (opened === null) throw new Error('no identity')
    await Promise.resolve()
    await opened.log.write([], STRICT)
    return opened
  }
  const file = () => [...journals.files.values()][0]?.bytes.length ?? 0
  /** What IndexedDB contains without the journal. */
  const inDatabase = async () => {
    const db = await openDatabase(databases, 'log')
    const [records, state] = [await db.getAll('log'), await db.get('state', 'state')]
    db.close()
    return { last: records.at(-1)?.last, journal: state?.journal }
  }
  return { open, journals, file, inDatabase, databases }
}

const write = (log: TxnLog, ...entries: Entry[]) => log.write([{ kind: 'append', entries }], STRICT)

it('a write goes to the journal, which is moved into IndexedDB a second later', async () => {
  const { open, file, inDatabase } = await logWithJournal()
  const { log } = await open()
  await write(log, ...run(1, 1, 2))
  const bytes = file()
  expect([bytes > 0, (await inDatabase()).last]).toEqual([true, MARK.zxid])
  expect((await log.usage()).entries).toBe(3)
  vi.advanceTimersByTime(1000)
  expect((await inDatabase()).last).toBe(makeZxid(1, 2))
  // The next record overwrites the moved one, so that its flush need not store a new size.
  await write(log, entry(1, 3))
  expect([file(), (await inDatabase()).last]).toEqual([bytes, makeZxid(1, 2)])
  expect((await open()).recovered).toMatchObject({ entries: [MARK, ...run(1, 1, 3)], demoted: false })
})

it('the file of a journal that gets no record for a second is emptied, and used again later', async () => {
  const { open, file, inDatabase } = await logWithJournal()
  const { log } = await open()
  await write(log, ...run(1, 1, 2))
  vi.advanceTimersByTime(1000)
  await inDatabase()
  vi.advanceTimersByTime(1000)
  expect([file(), vi.getTimerCount()]).toEqual([0, 0])
  await write(log, entry(1, 3))
  expect([file() > 0, (await inDatabase()).last]).toEqual([true, makeZxid(1, 2)])
})

it('512 small txns of one turn go to the journal in one flush, more than 256 KiB go to IndexedDB', async () => {
  const { open, journals, inDatabase } = await logWithJournal()
  const { log } = await open()
  let flushes = 0
  journals.onFlush = () => {
    flushes++
  }
  await write(log, ...run(1, 1, 512))
  expect([flushes, (await inDatabase()).last]).toEqual([1, MARK.zxid])
  await write(log, { ...entry(1, 513), bytes: new Uint8Array(256 * 1024) })
  expect([flushes, (await inDatabase()).last]).toEqual([1, makeZxid(1, 513)])
  expect((await open()).recovered.entries.slice(0, -1)).toEqual([MARK, ...run(1, 1, 512)])
})

it('`writeNow` has txns on the disk when it returns, and writes nothing that must go to IndexedDB', async () => {
  const { open, journals, file } = await logWithJournal()
  const { log } = await open()
  let flushes = 0
  journals.onFlush = () => {
    flushes++
  }
  expect(log.writeNow?.([{ kind: 'append', entries: run(1, 1, 2) }], STRICT)).toBe(true)
  const bytes = file()
  expect([flushes, bytes > 0]).toEqual([1, true])
  const next = [{ kind: 'append', entries: [entry(1, 3)] }] as const
  expect(log.writeNow?.([...next, { kind: 'acceptedEpoch', epoch: 2 }], STRICT)).toBe(false)
  expect(log.writeNow?.([{ kind: 'append', entries: [entry(1, 3, 'format')] }], STRICT)).toBe(false)
  expect([flushes, file()]).toEqual([1, bytes])
  expect((await open()).recovered.entries).toEqual([MARK, ...run(1, 1, 2)])
})

it('the journal is moved immediately when anything but txns is written, and for a snapshot', async () => {
  const { open, inDatabase } = await logWithJournal()
  const { log } = await open()
  await write(log, entry(1, 1))
  await write(log, entry(1, 2, 'format'))
  expect((await inDatabase()).last).toBe(makeZxid(1, 2))
  await write(log, entry(1, 3))
  await log.saveSnapshot(makeZxid(1, 3), MARK, [new Uint8Array(9)], makeZxid(1, 3))
  expect((await open()).recovered).toMatchObject({ base: makeZxid(1, 3), entries: [] })
})

it('a log that is closed leaves an empty journal, so that the next worker needs no file', async () => {
  const { open, journals, inDatabase } = await logWithJournal()
  const { log } = await open()
  await write(log, ...run(1, 1, 2))
  await log.close()
  expect(await inDatabase()).toEqual({ last: makeZxid(1, 2), journal: 0 })
  journals.refusal = new DOMException('not in private windows', 'SecurityError')
  expect((await open()).recovered.entries).toEqual([MARK, ...run(1, 1, 2)])
})

it.each([
  ['the disk is full', (journals: MemoryJournals) => journals.fill(150)],
  ['the browser takes the file away', (journals: MemoryJournals) => journals.takeAway()],
])('a log continues in IndexedDB alone when %s', async (_, happens) => {
  const { open, journals, inDatabase } = await logWithJournal()
  const { log } = await open()
  await write(log, ...run(1, 1, 2))
  happens(journals)
  for (let n = 3; n < 9; n++) await write(log, entry(1, n))
  expect(await inDatabase()).toEqual({ last: makeZxid(1, 8), journal: 0 })
  await journals.remove(identity)
  expect((await open()).recovered).toMatchObject({ entries: [MARK, ...run(1, 1, 8)], demoted: false })
})

it('a log works without a journal in a browser that offers no file for it', async () => {
  const { open, journals, inDatabase } = await logWithJournal()
  journals.refusal = new TypeError('createSyncAccessHandle is not a function')
  const { log } = await open()
  await write(log, entry(1, 1))
  expect(await inDatabase()).toEqual({ last: makeZxid(1, 1), journal: 0 })
})

it('a log does not use its journal for ten seconds after a flush that blocked the thread for long', async () => {
  const { open, journals, inDatabase } = await logWithJournal()
  let now = 0
  vi.spyOn(performance, 'now').mockImplementation(() => now)
  const { log } = await open()
  journals.onFlush = () => {
    now += 400
  }
  await write(log, entry(1, 1))
  expect((await inDatabase()).last).toBe(MARK.zxid)
  await write(log, entry(1, 2))
  now += 9000
  await write(log, entry(1, 3))
  expect((await inDatabase()).last).toBe(makeZxid(1, 3))
  now += 1000
  await write(log, entry(1, 4))
  expect((await inDatabase()).last).toBe(makeZxid(1, 3))
  expect((await open()).recovered.entries).toEqual([MARK, ...run(1, 1, 4)])
})

it('a log uses its journal as soon as an earlier worker has closed the file', async () => {
  const { open, journals, file } = await logWithJournal()
  const held = await journals.open(identity)
  journals.held = true
  const { log } = await open()
  await write(log, entry(1, 1))
  expect(file()).toBe(0)
  held.close()
  vi.advanceTimersByTime(250)
  await vi.waitFor(async () => {
    expect(journals.opened).toBe(2)
    await log.write([], STRICT)
  }, 60_000)
  await write(log, entry(1, 2))
  expect(file()).toBeGreaterThan(0)
})

it('a log whose journal cannot be read is not opened, because acknowledged writes may be in it', async () => {
  const { open, journals, databases } = await logWithJournal()
  const { log } = await open()
  await write(log, entry(1, 1))
  journals.refusal = new DOMException('blocked', 'SecurityError')
  await expect(openIndexedDbLog(databases, 'log', null, { journals, allowsJournal })).rejects.toThrow('blocked')
  journals.refusal = null
  expect((await open()).recovered.entries).toEqual([MARK, entry(1, 1)])
})

it('a replica whose journal is gone is demoted, because it must not vote as if it had every write', async () => {
  const { open, journals } = await logWithJournal()
  const { log } = await open()
  await write(log, entry(1, 1))
  await journals.remove(identity)
  for (let time = 0; time < 2; time++)
    expect((await open()).recovered).toMatchObject({ entries: [MARK], demoted: true })
})

it('a log that another worker takes over ends, and never writes to the journal again', async () => {
  const { open, file } = await logWithJournal()
  const first = await open()
  await write(first.log, entry(1, 1))
  const lost: string[] = []
  first.log.onlost = ({ code }) => lost.push(code)
  const second = await open()
  expect(second.recovered.entries).toEqual([MARK, entry(1, 1)])
  expect(lost).toEqual(['StorageFailed'])
  const before = file()
  await expect(write(first.log, entry(1, 2))).rejects.toMatchObject({ code: 'StorageFailed' })
  expect(file()).toBe(before)
})

it('the journal is not used while the log lacks the record that keeps earlier builds from opening it', async () => {
  const { open, file } = await logWithJournal()
  const { log } = await open()
  await log.write([{ kind: 'truncate', zxid: 0 as Zxid }], STRICT)
  await write(log, { ...MARK, kind: 'txn' })
  expect(file()).toBe(0)
  await write(log, entry(0, 2, 'config'))
  await write(log, entry(0, 3))
  expect(file()).toBeGreaterThan(0)
})

const observe = (log: TxnLog, ...entries: Entry[]) =>
  log.writeNow?.([{ kind: 'append', entries }], { ...STRICT, relaxed: true })

it("an observer's writes go to the journal, and its first strict write moves them into IndexedDB", async () => {
  const { open, inDatabase } = await logWithJournal()
  const { log } = await open()
  expect(observe(log, entry(1, 1))).toBe(false)
  await log.write([{ kind: 'append', entries: [entry(1, 1)] }], { ...STRICT, relaxed: true })
  expect([observe(log, entry(1, 2)), (await inDatabase()).last]).toEqual([true, makeZxid(1, 1)])
  await write(log, entry(1, 3))
  expect((await inDatabase()).last).toBe(makeZxid(1, 3))
  expect(observe(log, entry(1, 4))).toBe(true)
  expect((await open()).recovered).toMatchObject({ entries: [MARK, ...run(1, 1, 4)], demoted: false })
})

it("a power cut in the middle of an observer's journal shortens its log, and does not demote it", async () => {
  const { open, journals, file } = await logWithJournal()
  const { log } = await open()
  for (const one of run(0, 2, 4)) expect(observe(log, one)).toBe(true)
  const middle = Math.floor(file() / 2)
  for (const { bytes } of journals.files.values()) bytes.fill(0xee, middle, middle + 4)
  expect((await open()).recovered).toMatchObject({ entries: [MARK, entry(0, 2)], demoted: false })
})

it('closing does not apply the commit point of a history that was set aside to the one that replaced it', async () => {
  const { open } = await logWithJournal()
  const { log } = await open()
  await log.write([{ kind: 'append', entries: run(1, 1, 5) }], { relaxed: false, committed: makeZxid(1, 4) })
  const entries = [MARK, ...run(1, 1, 3)]
  await log.write([{ kind: 'setAside' }, { kind: 'append', entries }], { relaxed: false, committed: makeZxid(1, 1) })
  await log.close()
  const { recovered } = await open()
  expect(recovered.entries).toEqual(entries)
  // A stored commit point may lag, but must never be ahead.
  expect(recovered.committed).toBeLessThanOrEqual(makeZxid(1, 1))
})
