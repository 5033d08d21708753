import { KeeperError } from '../../src/base/errors.ts'
import type { EnsembleId, ReplicaId } from '../../src/base/ids.ts'
import type { Zxid } from '../../src/base/zxid.ts'
import type { CopiedTree } from '../../src/storage/copies.ts'
import { journalTail, movingChanges, type Tail } from '../../src/storage/journal.ts'
import type { DatabaseLog } from '../../src/storage/journaled-log.ts'
import { committedOf, type Recovered, type StoredChange, type TxnLog } from '../../src/storage/txn-log.ts'
import type { PeerProgress } from '../../src/zab/durable-progress.ts'
import type { Entry } from '../../src/zab/entry.ts'
import type { Owner, World } from './world.ts'

/** The content of one simulated disk. */
export interface DiskState {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
  incarnation: number
  acceptedEpoch: number
  currentEpoch: number
  base: Zxid
  baseConfig: Entry | null
  snapshot: readonly Uint8Array[]
  entries: Entry[]
  committed: Zxid
  memory: readonly PeerProgress[]
  demoted: boolean
  /** How often the replica learned that its disk had gone backwards. */
  demotions: number
  /** What the disk held each time before it went backwards. */
  ghosts: readonly DiskState[]
  /** The generation of the valid records in the journal's file; 0 if the journal is not in use. */
  journal: number
  /** The bytes of the journal's file. The array is replaced, never changed. */
  file: Uint8Array
  /**
   * The state before the first relaxed write that no strict write has followed. A power cut may
   * bring it back. Null if there is no such write.
   */
  flushed: DiskState | null
  /** The trees that the replica has set aside. */
  copies: readonly CopiedTree[]
}

/** The state that survives every crash and power cut. */
export const surviving = (disk: DiskState): DiskState => disk.flushed ?? disk

export const emptyDisk = (ensemble: EnsembleId, replica: ReplicaId, entries: readonly Entry[]): DiskState => ({
  ensemble,
  replica,
  incarnation: 0,
  acceptedEpoch: 0,
  currentEpoch: 0,
  base: 0 as Zxid,
  baseConfig: null,
  snapshot: [],
  entries: [...entries],
  committed: 0 as Zxid,
  memory: [],
  demoted: false,
  demotions: 0,
  ghosts: [],
  journal: 0,
  file: NO_FILE,
  flushed: null,
  copies: [],
})

const NO_FILE = new Uint8Array(0)

const tails = new WeakMap<Uint8Array, { readonly generation: number; readonly last: Zxid; readonly tail: Tail }>()

/** What the journal holds after the end of the log; null if the journal is not in use. */
function tailOf({ journal: generation, file, entries, base }: DiskState): Tail | null {
  if (generation === 0) return null
  const last = entries.at(-1)?.zxid ?? base
  const known = tails.get(file)
  if (known?.generation === generation && known.last === last) return known.tail
  const tail = journalTail(file, generation, last)
  tails.set(file, { generation, last, tail })
  return tail
}

/**
 * Moves the journal's entries to the log, as every replica does first when it opens its log.
 * Returns false if there were none.
 */
export function moveJournal(disk: DiskState): boolean {
  const tail = tailOf(disk)
  if (tail === null) return false
  applyChanges(disk, movingChanges(tail))
  disk.committed = committedOf(Math.max(disk.committed, tail.committed) as Zxid, disk)
  return tail.entries.length > 0
}

export function copyOf(disk: DiskState): DiskState {
  const copy = { ...disk, entries: [...disk.entries], ghosts: [], flushed: null }
  moveJournal(copy)
  return copy
}

/** Sets the disk back to an earlier state. `aware`: the replica notices it. */
export function goBack(disk: DiskState, to: DiskState, aware: boolean): void {
  const { acceptedEpoch, currentEpoch, base, baseConfig, snapshot, entries, committed, memory, demoted } = to
  const ghosts = [...disk.ghosts, copyOf(disk)]
  const old = { acceptedEpoch, currentEpoch, base, baseConfig, snapshot, committed, memory }
  // The new incarnation keeps out writes of the closed log, which belong to the lost state.
  const incarnation = disk.incarnation + 1
  Object.assign(disk, old, {
    incarnation,
    entries: [...entries],
    demoted: demoted || aware,
    ghosts,
    journal: 0,
    flushed: null,
  })
}

export function applyChanges(disk: DiskState, changes: readonly StoredChange[]): void {
  for (const change of changes) {
    if (change.kind === 'append') disk.entries.push(...change.entries)
    else if (change.kind === 'truncate') disk.entries = disk.entries.filter((entry) => entry.zxid <= change.zxid)
    else if (change.kind === 'acceptedEpoch') disk.acceptedEpoch = change.epoch
    else if (change.kind === 'currentEpoch') disk.currentEpoch = change.epoch
    else if (change.kind === 'remember') disk.memory = change.of
    else if (change.kind === 'journal') disk.journal = change.generation
    else if (change.kind === 'demoted') {
      disk.demoted = change.demoted
      if (change.demoted) disk.demotions++
    } else if (change.kind === 'setAside') {
      Object.assign(disk, { base: 0, baseConfig: null, snapshot: [], entries: [], committed: 0, currentEpoch: 0 })
    } else {
      disk.base = change.zxid
      disk.baseConfig = change.config
      disk.snapshot = change.chunks
      disk.entries = []
    }
  }
}

/** A write that the core has issued. */
export interface Pending {
  readonly write: number
  readonly changes: readonly StoredChange[]
  /** What was known to be committed when the write was issued. */
  readonly committed: Zxid
}

/** Completes a write. */
export function land(disk: DiskState, { changes, committed }: Omit<Pending, 'write'>): void {
  applyChanges(disk, changes)
  disk.committed = committedOf(committed, disk)
}

/** Whether the disk has the entry, in the log or in the snapshot. */
export function hasEntry(disk: DiskState, zxid: Zxid): boolean {
  if (disk.base >= zxid) return true
  for (let i = disk.entries.length - 1; i >= 0; i--) {
    const at = disk.entries[i]?.zxid ?? 0
    if (at > zxid) continue
    if (at === zxid) return true
    break
  }
  return tailOf(disk)?.entries.some((entry) => entry.zxid === zxid) ?? false
}

/**
 * Whether this disk counts for a quorum at `zxid`. What it held before it went backwards counts.
 * What it received afterwards does not, until the replica is readmitted.
 */
export const countsAt = (disk: DiskState, zxid: Zxid): boolean =>
  (!disk.demoted && hasEntry(disk, zxid)) || disk.ghosts.some((ghost) => hasEntry(ghost, zxid))

export const recover = (disk: DiskState): Recovered => ({
  ...disk,
  entries: [...disk.entries],
  committed: committedOf(disk.committed, disk),
})

export interface DiskFaults {
  /** The mean latency of a write, milliseconds. */
  readonly latency: number
  /** The probability that a write takes much longer. */
  readonly stall: number
  /** The probability that a write fails. All later writes fail too. */
  readonly failure: number
}

interface Issued {
  readonly land: () => void
  readonly resolve: () => void
  readonly reject: (error: KeeperError) => void
}

/**
 * A TxnLog whose writes take time. They become durable one after another. A crash keeps a prefix of
 * the issued writes.
 */
export class SimulatedLog implements DatabaseLog {
  readonly #world: World
  readonly #owner: Owner
  readonly #disk: DiskState
  readonly #faults: DiskFaults
  readonly #incarnation: number
  readonly #onDisk: (kind: 'issue' | 'stored') => void
  readonly #issued: Issued[] = []
  /** The number of issued writes that the running transaction contains. */
  #running = 0
  #failed = false
  #closed = false

  constructor(
    world: World,
    owner: Owner,
    disk: DiskState,
    faults: DiskFaults,
    onDisk: (kind: 'issue' | 'stored') => void,
  ) {
    this.#onDisk = onDisk
    this.#world = world
    this.#owner = owner
    this.#disk = disk
    this.#faults = faults
    this.#incarnation = disk.incarnation
  }

  write(changes: readonly StoredChange[], options: Parameters<TxnLog['write']>[1]): Promise<void> {
    return this.#issue(() => {
      const { flushed, journal } = this.#disk
      this.#disk.flushed = options.relaxed ? (flushed ?? { ...copyOf(this.#disk), journal }) : null
      // A write of the journal's own does not know what is committed, and IndexedDB keeps that.
      const isJournals = changes.length > 0 && changes.every(({ kind }) => kind === 'journal')
      land(this.#disk, { changes, committed: isJournals ? this.#disk.committed : options.committed })
    })
  }

  /**
   * Draws the first chunk at once, and the others when the first is written: changes that happen
   * meanwhile must not show in them.
   */
  async saveSnapshot(zxid: Zxid, config: Entry | null, chunks: Iterable<Uint8Array>): Promise<number> {
    const rest = chunks[Symbol.iterator]()
    const first = rest.next()
    let drawn: Uint8Array[] = []
    await this.#issue(() => {
      this.#disk.flushed = null
      drawn = first.done === true ? [] : [first.value, ...{ [Symbol.iterator]: () => rest }]
      this.#disk.base = zxid
      this.#disk.baseConfig = config
      this.#disk.snapshot = drawn
      this.#disk.entries = this.#disk.entries.filter((entry) => entry.zxid > zxid)
    })
    return drawn.length
  }

  #issue(land: () => void): Promise<void> {
    const random = this.#world.random('disk')
    if (this.#closed || this.#failed) return Promise.reject(new KeeperError('StorageFailed', 'the disk has failed'))
    if (random.is(this.#faults.failure)) {
      this.#failed = true
      return Promise.reject(new KeeperError('StorageFailed', 'the disk is full'))
    }
    return new Promise((resolve, reject) => {
      this.#issued.push({ land, resolve, reject })
      if (this.#running === 0) this.#begin()
      this.#onDisk('issue')
    })
  }

  /**
   * Writes with group commit: writes that are issued during a transaction share the next one. The
   * disk also works while its replica is frozen; only the report waits.
   */
  #begin(): void {
    const random = this.#world.random('disk')
    this.#running = this.#issued.length
    const took = random.exp(this.#faults.latency) + (random.is(this.#faults.stall) ? random.int(200, 1500) : 0)
    this.#world.after(took, null, () => {
      const done = this.#issued.splice(0, this.#running)
      this.#running = 0
      for (const { land, resolve, reject } of done) {
        const isFenced = this.#disk.incarnation !== this.#incarnation
        if (!isFenced) land()
        this.#onDisk('stored')
        const refuse = (): void => reject(new KeeperError('StorageFailed', 'the log has another owner'))
        this.#world.after(0, this.#owner, isFenced && !this.#closed ? refuse : resolve)
      }
      if (this.#issued.length > 0 && !this.#closed) this.#begin()
    })
  }

  /**
   * Ends the log as a crash would: `keep` of the issued writes reached the disk, and none after
   * them. Returns whether a power cut has undone something.
   */
  crash(keep: number): boolean {
    for (const issued of this.#issued.slice(0, keep)) issued.land()
    this.#issued.length = 0
    this.#closed = true
    const { flushed, incarnation, demotions, ghosts } = this.#disk
    // A crash of the browser's process loses nothing that was written. A power cut may lose relaxed
    // writes.
    if (flushed === null || !this.#world.random('power').is(0.5)) return false
    // The journal is a separate file, so it may keep entries that follow a lost write.
    Object.assign(this.#disk, flushed, { incarnation, demotions, ghosts, flushed: null, file: this.#disk.file })
    return true
  }

  get closed(): boolean {
    return this.#closed
  }

  get pending(): number {
    return this.#issued.length
  }

  keepCopy(zxid: Zxid, chunks: Iterable<Uint8Array>): Promise<void> {
    const copy = { zxid, chunks: [...chunks] }
    return this.#issue(() => {
      this.#disk.copies = [...this.#disk.copies, copy]
    })
  }

  usage(): Promise<{ readonly entries: number; readonly bytes: number | null }> {
    return Promise.resolve({ entries: this.#disk.entries.length, bytes: null })
  }

  close(): Promise<void> {
    this.#closed = true
    return Promise.resolve()
  }
}
