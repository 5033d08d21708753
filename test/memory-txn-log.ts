import { assert, unreachable } from '../src/base/assert.ts'
import { KeeperError } from '../src/base/errors.ts'
import type { EnsembleId, ReplicaId } from '../src/base/ids.ts'
import { follows, ZXID_NONE, type Zxid } from '../src/base/zxid.ts'
import type { CopiedTree } from '../src/storage/copies.ts'
import { committedOf, type Recovered, type TxnLog } from '../src/storage/txn-log.ts'
import type { PeerProgress } from '../src/zab/durable-progress.ts'
import { type Entry, entryBytes } from '../src/zab/entry.ts'
import type { DurableChange } from '../src/zab/facts.ts'

/** Plays the disk of a MemoryTxnLog. It outlives the log, so that a later one can open on it. */
export class MemoryDisk {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
  incarnation = 0
  acceptedEpoch = 0
  currentEpoch = 0
  committed: Zxid = ZXID_NONE
  /** The snapshot's zxid; 0: there is none. */
  base: Zxid = ZXID_NONE
  baseConfig: Entry | null = null
  snapshot: readonly Uint8Array[] = []
  /** The log's entries after `logFrom`, without gaps. */
  entries: Entry[] = []
  /** The last entry that was dropped; `entries` begin after it. At most `base`. */
  logFrom: Zxid = ZXID_NONE
  /** What the replica remembers of other voters' promises and acknowledgements. */
  memory: readonly PeerProgress[] = []
  /**
   * This store went backwards: it may have lost what other replicas have counted (see
   * docs/protocol.md). The replica neither votes nor counts until a leader readmits it.
   */
  demoted = false
  /** The trees that the replica has set aside. */
  readonly copies: CopiedTree[] = []

  constructor(ensemble: EnsembleId, replica: ReplicaId, founding: readonly Entry[] = []) {
    this.ensemble = ensemble
    this.replica = replica
    this.entries.push(...founding)
  }

  get last(): Zxid {
    return this.entries.at(-1)?.zxid ?? this.base
  }
}

/** A log in memory, for tests and benchmarks. A write is on the "disk" when `write` returns. */
export class MemoryTxnLog implements TxnLog {
  readonly #disk: MemoryDisk
  readonly #incarnation: number
  #failure: KeeperError | null = null

  /** Claims the disk: a log that was opened on it before cannot write any more. */
  constructor(disk: MemoryDisk) {
    this.#disk = disk
    this.#incarnation = ++disk.incarnation
  }

  /** What a replica finds when it opens this log. */
  recover(): Recovered {
    const disk = this.#disk
    const { base } = disk
    const entries = disk.entries.slice(firstAfter(disk.entries, base))
    return {
      ensemble: disk.ensemble,
      replica: disk.replica,
      incarnation: this.#incarnation,
      acceptedEpoch: disk.acceptedEpoch,
      currentEpoch: disk.currentEpoch,
      base,
      baseConfig: disk.baseConfig,
      snapshot: disk.snapshot,
      entries,
      memory: disk.memory,
      demoted: disk.demoted,
      committed: committedOf(disk.committed, { base, entries }),
    }
  }

  async write(
    changes: readonly DurableChange[],
    options: { readonly relaxed: boolean; readonly committed: Zxid },
  ): Promise<void> {
    this.#check()
    if (options.committed > this.#disk.committed) this.#disk.committed = options.committed
    for (const change of changes) apply(this.#disk, change)
  }

  async saveSnapshot(zxid: Zxid, config: Entry | null, chunks: Iterable<Uint8Array>, dropUpTo: Zxid): Promise<number> {
    this.#check()
    const savedChunks = [...chunks]
    assert(dropUpTo <= zxid, 'a snapshot replaces the log up to its own zxid at most')
    const disk = this.#disk
    // The disk has this snapshot or a later one, or its log was cut before `zxid`.
    if (zxid <= disk.base || zxid > disk.last) return savedChunks.length
    const forgotten = firstAfter(disk.entries, dropUpTo)
    const gone = disk.entries.splice(0, forgotten)
    disk.logFrom = gone.at(-1)?.zxid ?? disk.logFrom
    disk.base = zxid
    disk.baseConfig = config
    disk.snapshot = savedChunks
    return savedChunks.length
  }

  async keepCopy(zxid: Zxid, chunks: Iterable<Uint8Array>): Promise<void> {
    this.#check()
    this.#disk.copies.push({ zxid, chunks: [...chunks] })
  }

  async usage(): Promise<{ readonly entries: number; readonly bytes: number | null }> {
    const bytes = this.#disk.entries.reduce((sum, entry) => sum + entryBytes(entry), 0)
    return { entries: this.#disk.entries.length, bytes }
  }

  async close(): Promise<void> {
    this.#failure ??= new KeeperError('Closed', 'the log was closed')
  }

  #check(): void {
    if (this.#failure === null && this.#disk.incarnation !== this.#incarnation) {
      this.#failure = new KeeperError('StorageFailed', 'another worker has taken over this log')
    }
    if (this.#failure !== null) throw this.#failure
  }
}

function apply(disk: MemoryDisk, change: DurableChange): void {
  switch (change.kind) {
    case 'append':
      for (const entry of change.entries) {
        assert(follows(disk.last, entry.zxid), 'append does not follow the log')
        disk.entries.push(entry)
      }
      return
    case 'acceptedEpoch':
      disk.acceptedEpoch = change.epoch
      return
    case 'currentEpoch':
      disk.currentEpoch = change.epoch
      return
    case 'remember':
      disk.memory = change.of
      return
    case 'demoted':
      disk.demoted = change.demoted
      return
    case 'truncate':
      if (change.zxid < disk.base) {
        assert(disk.logFrom === ZXID_NONE, 'the log before this snapshot was dropped, so it cannot be cut there')
        disk.base = ZXID_NONE
        disk.baseConfig = null
        disk.snapshot = []
      }
      disk.entries.length = firstAfter(disk.entries, change.zxid)
      if (disk.committed > change.zxid) disk.committed = change.zxid
      return
    case 'setAside':
      disk.currentEpoch = 0
      disk.committed = ZXID_NONE
      apply(disk, { kind: 'install', zxid: ZXID_NONE, config: null, chunks: [] })
      return
    case 'install':
      disk.base = change.zxid
      disk.logFrom = change.zxid
      disk.baseConfig = change.config
      disk.snapshot = [...change.chunks]
      disk.entries = []
      return
    default:
      unreachable(change)
  }
}

/** The index of the first entry after `zxid`. */
function firstAfter(entries: readonly Entry[], zxid: Zxid): number {
  let low = 0
  let high = entries.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((entries[middle] as Entry).zxid <= zxid) low = middle + 1
    else high = middle
  }
  return low
}
