import { describe, expect, it } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid, type Zxid } from '../../../src/base/zxid.ts'
import { END_BYTES, journalRecord, journalTail, movingChanges, withTail } from '../../../src/storage/journal.ts'
import type { JournalFile } from '../../../src/storage/journal-files.ts'
import { type DatabaseLog, JournaledLog } from '../../../src/storage/journaled-log.ts'
import type { Recovered, StoredChange } from '../../../src/storage/txn-log.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import type { DurableChange } from '../../../src/zab/facts.ts'
import { entry, run } from '../../conformance/txn-log.contract.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { applyChanges, type DiskState, emptyDisk, recover } from '../../simulation/disk.ts'

const z = makeZxid
const GENERATION = 7
const joined = (parts: readonly Uint8Array[]): Uint8Array => {
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    whole.set(part, at)
    at += part.length
  }
  return whole
}

/** The file after these bytes were written at `at`. */
const overwritten = (file: Uint8Array, at: number, bytes: Uint8Array): Uint8Array =>
  joined([file.slice(0, at), new Uint8Array(Math.max(0, at - file.length)), bytes, file.slice(at + bytes.length)])

/**
 * What a power cut may leave of a write: its first bytes, or its last ones, because a disk writes
 * sectors in any order.
 */
function* torn(file: Uint8Array, at: number, bytes: Uint8Array): Generator<Uint8Array> {
  for (let length = 0; length < bytes.length; length++) {
    yield overwritten(file, at, bytes.slice(0, length))
    yield overwritten(file, at + length + 1, bytes.slice(length + 1))
  }
}

/** The file after these batches were written from its beginning, and where the next one goes. */
function written(file: Uint8Array, batches: readonly (readonly Entry[])[]): { file: Uint8Array; at: number } {
  let now = { file, at: 0 }
  for (const entries of batches) {
    const record = journalRecord(GENERATION, 0 as Zxid, entries)
    now = { file: overwritten(now.file, now.at, record), at: now.at + record.length - END_BYTES }
  }
  return now
}

describe('the tail that a journal holds', () => {
  const batches = [run(1, 4, 5), run(1, 6, 6), [...run(1, 7, 7), ...run(2, 1, 2)]]
  const records = batches.map((entries) => journalRecord(GENERATION, z(1, 4), entries).slice(0, -END_BYTES))
  const file = joined(records)
  const ends = records.map((_, i) => joined(records.slice(0, i + 1)).length)
  const wholeUpTo = (length: number): Entry[] => batches.filter((_, i) => (ends[i] as number) <= length).flat()

  it('has every complete record of a file that ends anywhere; an incomplete last one was never acknowledged', () => {
    for (let length = 0; length <= file.length; length++) {
      const { entries, lost } = journalTail(file.slice(0, length), GENERATION, z(1, 3))
      expect([length, entries, lost]).toEqual([length, wholeUpTo(length), false])
    }
  })

  it('is reported as incomplete if a byte is wrong in a record before the last one, and never contains wrong entries', () => {
    const last = ends.at(-2) as number
    for (let at = 0; at < file.length; at++) {
      const garbled = file.slice()
      garbled[at] = (garbled[at] ?? 0) ^ 0x10
      const { entries, lost } = journalTail(garbled, GENERATION, z(1, 3))
      expect(entries).toEqual(wholeUpTo(at))
      // A record with a wrong length looks like an incomplete one.
      const begin = [0, ...ends].findLast((end) => end <= at) as number
      if (at >= begin + 4) expect([at, lost]).toEqual([at, at < last])
    }
  })

  it('has the entries that IndexedDB lacks, however many of them are there already', () => {
    const all = batches.flat()
    for (let had = 0; had <= all.length; had++) {
      const last = had === 0 ? z(1, 3) : (all[had - 1] as Entry).zxid
      expect(journalTail(file, GENERATION, last)).toMatchObject({ entries: all.slice(had), lost: false })
    }
    expect(journalTail(file, GENERATION, z(3, 9))).toMatchObject({ entries: [], lost: false })
  })

  it("is incomplete if there is a gap after IndexedDB's last entry, or if the file is gone", () => {
    expect(journalTail(file, GENERATION, z(1, 2))).toMatchObject({ entries: [], lost: true })
    expect(journalTail(null, GENERATION, z(1, 3))).toMatchObject({ entries: [], lost: true })
  })

  it('lacks nothing that was acknowledged if unflushed records follow a gap', () => {
    const unflushed = journalRecord(-GENERATION, z(1, 4), run(1, 4, 5))
    expect(journalTail(unflushed, GENERATION, z(1, 3))).toMatchObject({ entries: run(1, 4, 5), lost: false })
    expect(journalTail(unflushed, GENERATION, z(1, 2))).toMatchObject({ entries: [], lost: false })
  })

  it('ends at the marker behind the last record, whatever follows it', () => {
    const record = journalRecord(GENERATION, z(1, 4), run(1, 4, 5))
    const later = journalRecord(GENERATION, z(1, 6), run(1, 6, 7))
    // Each offset is tried, because a reader that misses the marker takes it for a record's length.
    for (let gap = 0; gap < 64; gap++) {
      const file = Uint8Array.of(...record, ...new Uint8Array(gap), ...later)
      expect(journalTail(file, GENERATION, z(1, 3))).toMatchObject({ entries: run(1, 4, 5), lost: false })
    }
  })

  it('is empty if the file is of another generation, because the log was truncated since', () => {
    expect(journalTail(file, GENERATION + 1, z(1, 3))).toMatchObject({ entries: [], lost: false })
  })

  it('is whole after a power cut that left zeros instead of the last record', () => {
    const zeros = joined([file, new Uint8Array(100)])
    expect(journalTail(zeros, GENERATION, z(1, 3))).toMatchObject({ entries: batches.flat(), lost: false })
  })
})

describe.each([
  ['as long as those before', 1],
  ['of other lengths', 2],
])('a journal that overwrites moved records with records %s', (_, count) => {
  const moved = written(
    new Uint8Array(0),
    Array.from({ length: 9 }, (_, n) => run(1, 10 + n, 10 + n)),
  ).file
  const last = z(1, 18)
  const batches = [0, 1, 2].map((n) => run(1, 19 + n * count, 18 + (n + 1) * count))

  it('has the new entries and lacks none', () => {
    for (let n = 0; n <= batches.length; n++) {
      const some = batches.slice(0, n)
      expect(journalTail(written(moved, some).file, GENERATION, last)).toMatchObject({
        entries: some.flat(),
        lost: false,
      })
    }
  })

  it('lacks nothing if the last record is torn, although old records follow it', () => {
    for (const [n, next] of batches.entries()) {
      const { file, at } = written(moved, batches.slice(0, n))
      const acknowledged = batches.slice(0, n).flat()
      for (const left of torn(file, at, journalRecord(GENERATION, 0 as Zxid, next))) {
        const { entries, lost } = journalTail(left, GENERATION, last)
        expect(lost).toBe(false)
        expect([acknowledged, [...acknowledged, ...next]]).toContainEqual(entries)
      }
    }
  })

  it('is reported as incomplete if a new record before the last one is damaged', () => {
    const { file } = written(moved, batches)
    const at = written(moved, batches.slice(0, 2)).at - 1
    const damaged = overwritten(file, at, Uint8Array.of((file[at] ?? 0) ^ 1))
    expect(journalTail(damaged, GENERATION, last)).toMatchObject({ entries: batches[0], lost: true })
  })
})

const ensemble = '0123456789abcdef0123456789abcdef' as EnsembleId
const replica = 7 as ReplicaId
const MARK: Entry = entry(0, 1, 'config')

/**
 * A log with its journal, and an IndexedDB whose transactions complete when the test calls
 * `commit`. After each step `crashed` gets the content of both disks, as a crash at that moment
 * would leave them.
 */
class CrashTest {
  readonly disk: DiskState = { ...emptyDisk(ensemble, replica, [MARK]), incarnation: 3 }
  /** The journal file, which begins with entries of an earlier generation. */
  file: Uint8Array = journalRecord(1, 0 as Zxid, run(0, 2, 9))
  /** The file as a power cut leaves it. */
  flushed: Uint8Array = this.file
  #issued: { readonly changes: readonly StoredChange[]; readonly done: () => void }[] = []
  readonly #crashed: (disk: DiskState, file: Uint8Array) => void
  readonly log: JournaledLog
  #timer: (() => void) | null = null

  constructor(crashed: (disk: DiskState, file: Uint8Array) => void) {
    this.#crashed = crashed
    const home: DatabaseLog = {
      write: (changes) => new Promise((done) => void this.#issued.push({ changes, done })),
      saveSnapshot: async () => 0,
      keepCopy: async () => undefined,
      usage: async () => ({ entries: 0, bytes: null }),
      close: async () => undefined,
    }
    this.log = new JournaledLog(home, recover(this.disk), {
      open: async () => this.#openFile(),
      allowsJournal: ({ kind }) => kind === 'config',
      now: () => 0,
      after: (_ms, act) => {
        this.#timer = act
        return () => {
          this.#timer = null
        }
      },
    })
  }

  #openFile(): JournalFile {
    return {
      write: (bytes, { at }) => {
        for (const left of torn(this.file, at, bytes)) this.#crashed(this.disk, left)
        this.file = overwritten(this.file, at, bytes)
        this.#crash()
        return bytes.length
      },
      flush: () => {
        this.flushed = this.file
        this.#crash()
      },
      truncate: (length) => {
        this.file = this.file.slice(0, length)
        this.#crash()
      },
      close: () => undefined,
    }
  }

  #crash(): void {
    this.#crashed(this.disk, this.file)
    if (this.flushed !== this.file) this.#crashed(this.disk, this.flushed)
  }

  /** Commits the oldest transaction that was issued. */
  async commit(): Promise<void> {
    const oldest = this.#issued.shift()
    if (oldest === undefined) return
    applyChanges(this.disk, oldest.changes)
    this.#crash()
    oldest.done()
    await settled()
  }

  async commitAll(): Promise<void> {
    while (this.#issued.length > 0) await this.commit()
  }

  tick(): void {
    const timer = this.#timer
    this.#timer = null
    timer?.()
  }
}

const settled = () => new Promise<void>((resolve) => setImmediate(resolve))

/** What a worker finds that opens the log after a crash. */
function reopened(disk: DiskState, file: Uint8Array) {
  const copy: DiskState = { ...disk, entries: [...disk.entries] }
  const last = copy.entries.at(-1)?.zxid ?? copy.base
  const tail = disk.journal === 0 ? null : journalTail(file, disk.journal, last)
  const found = tail === null ? recover(copy) : withTail(recover(copy), tail)
  // The worker after that one finds the same, when the entries have been moved to IndexedDB.
  if (tail !== null) applyChanges(copy, movingChanges(tail))
  expect(recover(copy).entries).toEqual(found.entries)
  return shown(found)
}

const shown = ({ entries, base, acceptedEpoch, demoted }: Recovered | DiskState) =>
  JSON.stringify([entries.map(({ zxid }) => zxid), base, acceptedEpoch, demoted])

type Move =
  | { readonly kind: 'append'; readonly count: number }
  | { readonly kind: 'epoch' }
  | { readonly kind: 'cut'; readonly drop: number }
  | { readonly kind: 'install' }
  | { readonly kind: 'commit' }
  | { readonly kind: 'commitAll' }
  | { readonly kind: 'tick' }

const moves = fc.array(
  fc.oneof(
    {
      weight: 6,
      arbitrary: fc.record({ kind: fc.constant('append' as const), count: fc.integer({ min: 1, max: 3 }) }),
    },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('cut' as const), drop: fc.integer({ min: 0, max: 3 }) }) },
    { weight: 6, arbitrary: fc.record({ kind: fc.constantFrom('commit' as const, 'commitAll' as const) }) },
    {
      weight: 3,
      arbitrary: fc.record({ kind: fc.constantFrom('epoch' as const, 'install' as const, 'tick' as const) }),
    },
  ),
  { minLength: 5, maxLength: 30 },
)

it('after a crash between any two steps, and at any byte, the log is the result of a prefix of the writes, with all that were acknowledged', async () => {
  let journaled = 0
  await fc.assert(
    fc.property(moves, async (script: readonly Move[]) => {
      // The result of each prefix of the writes.
      const model = emptyDisk(ensemble, replica, [MARK])
      const states = [shown(model)]
      let acknowledged = 0
      const crashTest = new CrashTest((disk, file) => {
        const found = reopened(disk, file)
        const allowed = states.slice(acknowledged)
        if (!allowed.includes(found)) expect(found).toBe(allowed[0])
      })
      await settled()
      await crashTest.commitAll()
      let epoch = 1
      const write = (changes: readonly DurableChange[]): void => {
        applyChanges(model, changes)
        states.push(shown(model))
        const number = states.length - 1
        const before = crashTest.file
        void crashTest.log.write(changes, { relaxed: false, committed: 0 as Zxid }).then(() => {
          acknowledged = Math.max(acknowledged, number)
        })
        if (crashTest.file !== before) journaled++
      }
      const next = (): Zxid => {
        const last = model.entries.at(-1)?.zxid ?? model.base
        return last >= z(epoch, 1) ? ((last + 1) as Zxid) : z(epoch, 1)
      }
      for (const move of script) {
        if (move.kind === 'append') {
          const entries: Entry[] = []
          for (let i = 0; i < move.count; i++) entries.push({ ...MARK, kind: 'txn', zxid: (next() + i) as Zxid })
          write([{ kind: 'append', entries }])
        } else if (move.kind === 'epoch') {
          epoch++
          write([{ kind: 'acceptedEpoch', epoch }])
        } else if (move.kind === 'cut') {
          const kept = model.entries[Math.max(0, model.entries.length - 1 - move.drop)]?.zxid ?? model.base
          // A follower does this when its leader has another history: the same zxids may come
          // again.
          write([{ kind: 'truncate', zxid: kept }])
        } else if (move.kind === 'install') {
          epoch++
          write([{ kind: 'install', zxid: z(epoch, 5), config: { ...MARK, zxid: z(epoch, 1) }, chunks: [] }])
        } else if (move.kind === 'commit') await crashTest.commit()
        else if (move.kind === 'commitAll') await crashTest.commitAll()
        else crashTest.tick()
        await settled()
      }
    }),
    { numRuns: 100 },
  )
  expect(journaled).toBeGreaterThan(50)
})
