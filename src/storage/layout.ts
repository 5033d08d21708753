// The database holds *log records* (batches of entries, keyed by their first zxid), the chunks of a
// snapshot, and one *state record* of metadata. In the state record, `base` is the snapshot's zxid,
// and `logFrom` is the zxid after which the stored log begins. A *serial* distinguishes snapshots
// at the same zxid.

import { assert, unreachable } from '../base/assert.ts'
import { owned } from '../base/bytes.ts'
import { LIMITS } from '../base/limits.ts'
import { epochOf, follows, type Zxid } from '../base/zxid.ts'
import { type Entry, entryBytes } from '../zab/entry.ts'
import type { StateRecord } from './schema.ts'
import type { StoredChange } from './txn-log.ts'

/** The zxid range of one log record. All its entries are of one epoch, so the range has no gaps. */
export interface Batch {
  readonly first: Zxid
  readonly last: Zxid
}

const countOf = (batch: Batch): number => batch.last - batch.first + 1

/** One database operation. All steps of a write are carried out in order, in one transaction. */
export type Step =
  | { readonly kind: 'put'; readonly entries: readonly Entry[] }
  /**
   * Delete all entries after `zxid`. If a record has entries on both sides of `zxid`, `split` is
   * its key, and that record is shortened.
   */
  | { readonly kind: 'cut'; readonly zxid: Zxid; readonly split: Zxid | null }
  /** Delete the records that start at or before `zxid`. */
  | { readonly kind: 'forget'; readonly zxid: Zxid }
  /** Delete all log records. Snapshots stay. */
  | { readonly kind: 'clear' }
  /** Delete all snapshots except the one with this zxid and serial, if it exists. */
  | { readonly kind: 'sweep'; readonly serial: number; readonly zxid: Zxid }
  | { readonly kind: 'chunks'; readonly serial: number; readonly zxid: Zxid; readonly chunks: readonly Uint8Array[] }

/** A snapshot whose chunks are being written. */
export interface UnfinishedSnapshot {
  readonly serial: number
  /** How many times the log had been truncated or replaced when the snapshot was started. */
  readonly generation: number
}

/**
 * An in-memory model of the stored log, as it will be once all planned writes are on disk. It
 * translates logical changes (append, truncate, install) into database steps, and does no I/O.
 */
export class Layout {
  #state: StateRecord
  #batches: Batch[]
  /**
   * The index in `#batches` of the log's first record. Earlier ones are already deleted on disk,
   * and are removed from the array later, in bulk.
   */
  #firstBatch = 0
  #entries = 0
  #stateChanged = false
  #nextSerial: number
  /** Counts how many times the log was truncated or replaced. */
  #generation = 0

  constructor(state: StateRecord, batches: readonly Batch[], nextSerial: number) {
    this.#state = state
    this.#batches = [...batches]
    this.#nextSerial = nextSerial
    for (const batch of batches) this.#entries += countOf(batch)
  }

  get state(): StateRecord {
    return this.#state
  }

  /** How many entries the log's records have. */
  get entries(): number {
    return this.#entries
  }

  /** The last zxid of the log, or the snapshot's if that is later. */
  get last(): Zxid {
    const batch = this.#batches.length > this.#firstBatch ? this.#batches.at(-1) : undefined
    return batch === undefined || batch.last < this.#state.base ? this.#state.base : batch.last
  }

  /** Returns true if the state record has changed since the last call. */
  takeStateChanged(): boolean {
    const changed = this.#stateChanged
    this.#stateChanged = false
    return changed
  }

  /** To be called before the first chunk of a snapshot is written. */
  beginSnapshot(): UnfinishedSnapshot {
    return { serial: this.#nextSerial++, generation: this.#generation }
  }

  /**
   * Raises the committed zxid. This does not mark the state record as changed, because each log
   * record also stores the committed zxid. If the caller writes no log record, it must write the
   * state record to make the new value durable.
   */
  noteCommitted(committed: Zxid): void {
    if (committed > this.#state.committed) this.#state = { ...this.#state, committed }
  }

  /**
   * Turns changes into steps. Appends that follow one another share records (see `inRecords`).
   * Throws AssertionError if a change does not fit the log.
   */
  plan(changes: readonly StoredChange[]): Step[] {
    const steps: Step[] = []
    let run: Entry[] = []
    const flush = (): void => {
      for (const entries of inRecords(run)) {
        this.#batches.push({ first: (entries[0] as Entry).zxid, last: (entries.at(-1) as Entry).zxid })
        steps.push({ kind: 'put', entries })
      }
      this.#entries += run.length
      run = []
    }
    for (const change of changes) {
      if (change.kind === 'append') {
        for (const entry of change.entries) {
          assert(follows(run.at(-1)?.zxid ?? this.last, entry.zxid), 'append does not follow the log')
          run.push(entry)
        }
        continue
      }
      flush()
      this.#planOne(change, steps)
    }
    flush()
    return steps
  }

  /**
   * Plans several writes. Changes of adjacent writes are planned together, so that their appends
   * share records. If `changes` is a function, it is called in order and returns the steps itself.
   */
  planAll(writes: readonly { readonly changes: readonly StoredChange[] | (() => Step[]) }[]): Step[] {
    const steps: Step[] = []
    let run: StoredChange[] = []
    for (const { changes } of writes) {
      if (typeof changes !== 'function') {
        run.push(...changes)
        continue
      }
      steps.push(...this.plan(run), ...changes())
      run = []
    }
    steps.push(...this.plan(run))
    return steps
  }

  #planOne(change: Exclude<StoredChange, { kind: 'append' }>, steps: Step[]): void {
    switch (change.kind) {
      case 'acceptedEpoch':
        this.#changeState({ acceptedEpoch: change.epoch })
        break
      case 'currentEpoch':
        this.#changeState({ currentEpoch: change.epoch })
        break
      case 'remember':
        // What other voters have promised and acknowledged, kept to detect that they have lost
        // data.
        this.#changeState({ memory: change.of })
        break
      case 'demoted':
        // Whether this replica may have lost acknowledged writes, and so must not vote.
        this.#changeState({ demoted: change.demoted })
        break
      case 'journal':
        // Which records of the write-ahead journal, a separate file, belong to this log.
        this.#changeState({ journal: change.generation })
        break
      case 'truncate':
        this.#truncate(change.zxid, steps)
        break
      case 'setAside':
        // Discard the whole log, because it conflicts with the ensemble's history.
        this.#replace({ zxid: 0 as Zxid, config: null, chunks: [] }, steps)
        this.#changeState({ currentEpoch: 0, committed: 0 as Zxid })
        break
      case 'install':
        this.#replace(change, steps)
        break
      default:
        unreachable(change)
    }
  }

  /** Replaces the log by a snapshot. */
  #replace({ zxid, config, chunks }: Omit<Extract<StoredChange, { kind: 'install' }>, 'kind'>, steps: Step[]): void {
    const serial = this.#nextSerial++
    this.#batches = []
    this.#firstBatch = 0
    this.#entries = 0
    this.#generation++
    this.#changeState({ logFrom: zxid, ...snapshotAt(zxid, config, serial, chunks.length) })
    steps.push({ kind: 'clear' }, { kind: 'chunks', serial, zxid, chunks }, { kind: 'sweep', serial, zxid })
  }

  #truncate(zxid: Zxid, steps: Step[]): void {
    if (zxid < this.#state.base) {
      assert(this.#state.logFrom === 0, 'the log before this snapshot was dropped, so it cannot be cut there')
      // The snapshot includes entries that must be removed, so drop it. That is safe, because the
      // log reaches back to the start.
      const serial = this.#nextSerial++
      this.#changeState(snapshotAt(0 as Zxid, null, serial, 0))
      steps.push({ kind: 'sweep', serial, zxid })
    }
    // Drop the records after `zxid`. A record that straddles it is shortened, and `split` is its
    // key.
    let split: Zxid | null = null
    while (this.#batches.length > this.#firstBatch) {
      const batch = this.#batches.at(-1) as Batch
      if (batch.last <= zxid) break
      this.#batches.pop()
      this.#entries -= countOf(batch)
      if (batch.first > zxid) continue
      const shortened = { first: batch.first, last: zxid }
      this.#batches.push(shortened)
      this.#entries += countOf(shortened)
      split = batch.first
      break
    }
    this.#generation++
    if (this.#state.committed > zxid) this.#changeState({ committed: zxid })
    steps.push({ kind: 'cut', zxid, split })
  }

  /**
   * Activates a snapshot whose chunks are all written, and drops the log records that end at or
   * before `dropUpTo`. But the new snapshot is deleted instead if it is outdated: if the log was
   * truncated or replaced since the snapshot was started, or if the current snapshot is at least as
   * recent.
   */
  planSnapshot(zxid: Zxid, config: Entry | null, written: UnfinishedSnapshot, chunks: number, dropUpTo: Zxid): Step[] {
    assert(dropUpTo <= zxid, 'a snapshot replaces the log up to its own zxid at most')
    if (written.generation !== this.#generation || zxid <= this.#state.base || zxid > this.last) {
      return this.planSweep()
    }
    let logFrom = this.#state.logFrom
    for (let batch = this.#batches[this.#firstBatch]; batch !== undefined && batch.last <= dropUpTo;) {
      logFrom = batch.last
      this.#entries -= countOf(batch)
      batch = this.#batches[++this.#firstBatch]
    }
    if (this.#firstBatch > 1024 && this.#firstBatch * 2 > this.#batches.length) {
      this.#batches.splice(0, this.#firstBatch)
      this.#firstBatch = 0
    }
    this.#changeState({ logFrom, ...snapshotAt(zxid, config, written.serial, chunks) })
    return [
      { kind: 'forget', zxid: logFrom },
      { kind: 'sweep', serial: written.serial, zxid },
    ]
  }

  /** Deletes the chunks of all snapshots but the current one. */
  planSweep(): Step[] {
    return [{ kind: 'sweep', serial: this.#state.snapshotSerial, zxid: this.#state.base }]
  }

  #changeState(change: Partial<StateRecord>): void {
    this.#state = { ...this.#state, ...change }
    this.#stateChanged = true
  }
}

const snapshotAt = (base: Zxid, baseConfig: Entry | null, snapshotSerial: number, snapshotChunks: number) => ({
  base,
  baseConfig: baseConfig && { ...baseConfig, bytes: owned(baseConfig.bytes) },
  snapshotSerial,
  snapshotChunks,
})

/**
 * Divides entries into records: each of one epoch, and of at most LIMITS.batchBytesMax bytes unless
 * it is a single entry.
 */
function* inRecords(run: readonly Entry[]): Generator<readonly Entry[]> {
  let from = 0
  let bytes = 0
  for (let i = 0; i < run.length; i++) {
    const entry = run[i] as Entry
    const size = entryBytes(entry)
    const later = epochOf(entry.zxid) !== epochOf((run[from] as Entry).zxid)
    if (i > from && (later || bytes + size > LIMITS.batchBytesMax)) {
      yield run.slice(from, i)
      from = i
      bytes = 0
    }
    bytes += size
  }
  if (from < run.length) yield run.slice(from)
}
