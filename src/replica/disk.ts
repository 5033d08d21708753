import { LIMITS } from '../base/limits.ts'
import type { Zxid } from '../base/zxid.ts'
import type { ReplicaServer } from '../sessions/orders.ts'
import type { Recovered, TxnLog } from '../storage/txn-log.ts'
import { type Entry, entryBytes } from '../zab/entry.ts'
import type { DurableChange, Fact, Order } from '../zab/facts.ts'
import { configEntryAt } from '../zab/history.ts'
import type { Peer } from '../zab/peer.ts'
import { restoring } from '../zab/writes.ts'

/**
 * The larger the last snapshot was, the later the next one is due: after this number of entries for
 * each of its chunks, which hold some thousand znodes each. So writing snapshots costs no more than
 * a few times what writing the log costs.
 */
const ENTRIES_PER_CHUNK = 250
/**
 * A snapshot is also due once the log since the last one has this many bytes, or as many as that
 * snapshot if it was larger. Values that are written often would fill the disk otherwise, and the
 * next start would read them all. More than this is of no use to other replicas, because a leader
 * sends a snapshot to one that lacks more.
 */
const LOG_BYTES: number = LIMITS.historyBytesMax

/**
 * If no write has ended for this number of ticks, the disk counts as failed, because some browsers
 * have databases that neither complete nor fail. It is a minute, enough for a whole tree on a slow
 * phone. It is counted in ticks and not in milliseconds, because a sleeping replica has none.
 */
const SILENT_TICKS = 1200

/**
 * After this number of ticks without a write the log is told what is committed: a little sooner
 * than a journal moves into the database, so that both are one write.
 */
const IDLE_TICKS = 16

/**
 * Passes the core's writes on to the log. All writes of one turn become one transaction.
 *
 * When the log has a write on the disk, and only then, the core gets the fact `stored`. Only after
 * that does the core order the messages that promise something durable, such as votes, promises of
 * an epoch and acks (see docs/protocol.md, "What must be durable before what"). After a relaxed
 * write `stored` may come before the disk has it. Only observers make these, and they promise
 * nothing by them.
 */
export class Disk {
  readonly #log: TxnLog
  readonly #report: (fact: Fact) => void
  #changes: DurableChange[] = []
  /** The core's number of the last write in `#changes`; 0: there is none. */
  #last = 0
  #relaxed = true
  /** How many entries were delivered since the last snapshot began, and their size. */
  #delivered = 0
  #deliveredBytes = 0
  #snapshotting = false
  /** The number of chunks in the last snapshot; 0: there is none. */
  #chunks: number
  failed = false
  /** The number of writes that have begun and not ended. */
  #writing = 0
  /** The number of ticks since a write last ended, or since the first unfinished one began. */
  #silentTicks = 0
  /** A copy of the tree, which must be on the disk before the next write. */
  #copy: { readonly zxid: Zxid; readonly chunks: Iterable<Uint8Array> } | null = null
  /** Resolves when the last copy is on the disk. Null: later writes need not wait. */
  #copied: Promise<void> | null = null
  /** What the log was last told to be committed. */
  #committed: Zxid
  #idleTicks = 0

  /** `recovered`: what the log held when it was opened. */
  constructor(
    log: TxnLog,
    { committed, snapshot }: Pick<Recovered, 'committed' | 'snapshot'>,
    report: (fact: Fact) => void,
  ) {
    this.#log = log
    this.#committed = committed
    this.#chunks = snapshot.length
    this.#report = report
    log.onlost = (why) => this.#fail(why)
  }

  write(order: Extract<Order, { kind: 'write' }>, server: ReplicaServer): void {
    // What the tree holds is nowhere else once the log is empty.
    if (order.changes.some(({ kind }) => kind === 'setAside'))
      this.#copy = { zxid: server.status().applied, chunks: server.snapshot() }
    this.#changes.push(...order.changes)
    this.#last = order.write
    this.#relaxed &&= order.relaxed
  }

  /**
   * Writes what was ordered since the last call. Returns the fact `stored` if that is on the disk
   * already. Otherwise the fact is reported later, or none: null.
   */
  flush(committed: Zxid): Fact | null {
    if (this.#last === 0 || this.failed) return null
    const write = this.#last
    const changes = this.#changes
    const relaxed = this.#relaxed
    this.#changes = []
    this.#last = 0
    this.#relaxed = true
    this.#committed = committed
    this.#idleTicks = 0
    const isNext = this.#copy === null && this.#copied === null
    if (isNext && this.#log.writeNow?.(changes, { relaxed, committed }) === true) return { kind: 'stored', write }
    if (this.#writing++ === 0) this.#silentTicks = 0
    this.#inOrder(() => this.#log.write(changes, { relaxed, committed })).then(
      () => {
        this.#writing--
        this.#silentTicks = 0
        this.#report({ kind: 'stored', write })
      },
      (error: unknown) => this.#fail(error),
    )
    return null
  }

  /** Begins a write when the copy is on the disk that was ordered before it. */
  #inOrder(write: () => Promise<void>): Promise<void> {
    if (this.#copy !== null) {
      const { zxid, chunks } = this.#copy
      this.#copy = null
      this.#copied = this.#log.keepCopy(zxid, chunks)
    }
    if (this.#copied === null) return write()
    return this.#copied.then(() => {
      this.#copied = null
      return write()
    })
  }

  ticked(committed: Zxid, ticks: number): void {
    if (this.#writing > 0) this.#silentTicks += ticks
    if (this.#silentTicks > SILENT_TICKS) this.#fail(new Error('no write has ended for a minute'))
    this.#idleTicks += ticks
    this.#noteCommitted(committed)
  }

  /**
   * Each write also stores what was committed before it. So after the last one the log is told once
   * more. Otherwise, after a restart, an acknowledged entry would look like one that a leader may
   * still cut off.
   */
  #noteCommitted(committed: Zxid): void {
    if (committed <= this.#committed || this.#writing > 0 || this.#last > 0 || this.failed) this.#idleTicks = 0
    else if (this.#idleTicks > IDLE_TICKS) {
      this.#committed = committed
      this.#log.write([], { relaxed: false, committed }).catch((error: unknown) => this.#fail(error))
    }
  }

  #fail(error: unknown): void {
    if (this.failed) return
    this.failed = true
    this.#report({ kind: 'storeFailed', reason: error instanceof Error ? error.message : String(error) })
  }

  delivered(entries: readonly Entry[]): void {
    this.#delivered += entries.length
    for (const entry of entries) this.#deliveredBytes += entryBytes(entry)
  }

  /**
   * Writes a snapshot of what is applied once enough entries were delivered, by their number or by
   * their size, and then drops the log before it. The replica goes on meanwhile: the snapshot stays
   * consistent, and no ack waits for it.
   */
  snapshotIfDue(peer: Peer, server: ReplicaServer, every: number): void {
    const isLong = this.#delivered >= Math.max(every, this.#chunks * ENTRIES_PER_CHUNK)
    const isLarge = this.#deliveredBytes >= Math.max(LOG_BYTES, this.#chunks * LIMITS.snapshotChunkBytes)
    if (!(isLong || isLarge) || this.#snapshotting || this.failed || restoring(peer)) return
    const { delivered } = peer
    this.#delivered = 0
    this.#deliveredBytes = 0
    this.#snapshotting = true
    this.#log.saveSnapshot(delivered, configEntryAt(peer.history, delivered), server.snapshot(), delivered).then(
      (chunks) => {
        this.#chunks = chunks
        this.#snapshotting = false
      },
      (error: unknown) => this.#fail(error),
    )
  }
}
