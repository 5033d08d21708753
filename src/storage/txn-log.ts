import type { KeeperError } from '../base/errors.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { PeerProgress } from '../zab/durable-progress.ts'
import type { Entry } from '../zab/entry.ts'
import type { DurableChange } from '../zab/facts.ts'

/**
 * The origin of a *fork*, a new ensemble that starts with another one's data: that ensemble, and
 * the last zxid of the log from which the fork was made.
 */
export interface Ancestry {
  readonly ensemble: EnsembleId
  readonly zxid: Zxid
}

/** Everything that a replica finds when it opens its log. */
export interface Recovered {
  readonly ensemble: EnsembleId
  readonly replica: ReplicaId
  /**
   * A number that is raised durably each time the log is opened. No earlier owner can write to the
   * log any more.
   */
  readonly incarnation: number
  /** The last epoch that this replica has promised to follow. */
  readonly acceptedEpoch: number
  /** The last epoch whose history this replica has acknowledged. */
  readonly currentEpoch: number
  /** The snapshot's zxid; 0: there is none. */
  readonly base: Zxid
  /** The newest configuration record at or below `base`. */
  readonly baseConfig: Entry | null
  readonly snapshot: readonly Uint8Array[]
  /** All entries after `base`, in order and without gaps. */
  readonly entries: readonly Entry[]
  /**
   * The epochs and zxids that other voters have reported as durable. They reveal a voter that later
   * comes back with less, for example from a backup.
   */
  readonly memory: readonly PeerProgress[]
  /**
   * True if this store may have lost acknowledged writes: another replica reported that, or entries
   * were damaged or missing when the log was opened. The replica neither votes nor counts in
   * quorums until a leader has brought it up to date (docs/protocol.md, "A store that went
   * backwards").
   */
  readonly demoted: boolean
  /**
   * Everything up to this zxid is committed; later entries may be too. Never after the last entry,
   * and never before `base`.
   */
  readonly committed: Zxid
  /**
   * True if the log's files are a copy, such as a restored backup, that was made since the log was
   * last open, or may lack its last entries for another reason. The replica then gives others with
   * a longer log time to appear before it leads.
   */
  readonly copied?: boolean
  /** True if the log's journal was deleted, and the replica continues without it. */
  readonly lostJournal?: boolean
  /** Set only in the log of the replica that forked this ensemble from another one. */
  readonly forkedFrom?: Ancestry
}

/**
 * Clamps the stored committed zxid to the log. It may be older than the snapshot, which holds only
 * committed entries, or newer than the last entry, if damaged entries were dropped.
 */
export const committedOf = (stored: Zxid, { base, entries }: Pick<Recovered, 'base' | 'entries'>): Zxid =>
  Math.max(base, Math.min(stored, entries.at(-1)?.zxid ?? base)) as Zxid

/**
 * A change that the IndexedDB log can store. The newest entries may be in a write-ahead journal, a
 * separate file whose records each have a `generation` number. A change of the kind `journal` sets
 * which generation belongs to the log; 0 for none. See docs/protocol.md, "The journal".
 */
export type StoredChange = DurableChange | { readonly kind: 'journal'; readonly generation: number }

/** The message of the `StorageFailed` of a log that has lost its owner. */
export const TAKEN_OVER = 'another worker has taken over this log, or it is being deleted'

/** How far a log has come. `config` is its newest configuration record. */
export interface LogPosition {
  readonly config: Entry | null
  readonly currentEpoch: number
  readonly last: Zxid
  readonly committed: Zxid
}

/** Throws `UpdateNeeded` if this version does not know the log's format. */
export type DemandReadable = (log: Pick<Recovered, 'baseConfig' | 'entries'>) => void

/**
 * A replica's durable log. Writes become durable in the order in which they were issued. A crash
 * preserves a prefix of them, and each write is atomic. Writes issued together may share a
 * transaction. The rules in docs/protocol.md, "What must be durable before what", depend on this.
 *
 * Every implementation passes test/conformance/txn-log.contract.ts.
 */
export interface TxnLog {
  /**
   * Writes `changes` atomically, together with the `committed` zxid, and resolves when they are
   * durable. With `relaxed` there is no fsync, so a power cut may lose them until a later write
   * without `relaxed` has completed. Rejects with `StorageFailed` on failure. Every later write
   * then rejects too, and the log must be reopened.
   */
  write(
    changes: readonly DurableChange[],
    options: { readonly relaxed: boolean; readonly committed: Zxid },
  ): Promise<void>
  /**
   * A synchronous fast path for `write`. Returns true if the changes are now durable. Returns false
   * if nothing was written, and the caller must use `write`.
   */
  writeNow?(
    changes: readonly DurableChange[],
    options: { readonly relaxed: boolean; readonly committed: Zxid },
  ): boolean
  /**
   * Stores a snapshot of the applied state at `zxid`, and resolves with the number of its chunks.
   * Also drops the log up to and including `dropUpTo` (≤ `zxid`), except for entries that are
   * stored in one batch with later ones. The snapshot is discarded if the log was truncated or
   * replaced meanwhile, or already has this snapshot or a later one. The acknowledgements of
   * proposals do not wait for a snapshot. If it does not fit, this may reject with `QuotaExceeded`,
   * and the log then remains usable.
   *
   * On a real disk each chunk is requested only after the previous one is written, so that a large
   * snapshot does not block the log. `chunks` must therefore keep yielding the state at `zxid`
   * while the replica applies further entries.
   */
  saveSnapshot(zxid: Zxid, config: Entry | null, chunks: Iterable<Uint8Array>, dropUpTo: Zxid): Promise<number>
  /**
   * Resolves with a lower bound of the free bytes, which is `wanted` or more if so many are free.
   * Never rejects. A log without this method counts as unlimited.
   */
  readonly freeSpace?: (wanted: number) => Promise<number>
  /**
   * Set if another worker may take this log over while its owner is stopped. Resolves with true if
   * none had done so when this was called. Never rejects.
   */
  isOwner?: () => Promise<boolean>
  /** Deletes the logs of closed tabs that a log at this position makes unnecessary. */
  deleteUnneeded?: (position: LogPosition) => Promise<void>
  /**
   * Stores a backup copy of the tree at `zxid`, separately from the log, so that it outlives the
   * log. Resolves when it is on disk.
   */
  keepCopy(zxid: Zxid, chunks: Iterable<Uint8Array>): Promise<void>
  /**
   * Returns storage statistics for `inspect()`. `bytes` is what the platform reports: in a browser
   * everything that this site stores, in Node the log's directory. Null if it is unknown.
   */
  usage(): Promise<{ readonly entries: number; readonly bytes: number | null }>
  /**
   * Called once if the platform has taken the log away (deleted, evicted, claimed by another
   * worker), so that the replica learns it even if it writes nothing.
   */
  onlost?: ((why: KeeperError) => void) | null
  /** Closes the log after the pending writes. Nothing is written afterwards. */
  close(): Promise<void>
}
