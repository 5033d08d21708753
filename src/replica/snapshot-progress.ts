import type { Peer } from '../zab/peer.ts'

/** How much of a snapshot has arrived. */
export interface SnapshotProgress {
  /**
   * Bytes of this transfer so far. The total is not known, because the snapshot is made while it is
   * sent.
   */
  readonly bytes: number
  /** True once all of it has arrived. The replica still has to catch up before it serves. */
  readonly complete: boolean
}

/** Time between two reports about one transfer, in milliseconds. */
const REPORT_EVERY_MS = 100

/**
 * Measures the progress of an incoming snapshot. `read` is called after each chunk. It returns a
 * report at most every 100 ms and at the end, and null otherwise.
 */
export class SnapshotMeter {
  #chunks: readonly Uint8Array[] | null = null
  #counted = 0
  #bytes = 0
  #reportedAt = 0

  read({ role }: Readonly<Peer>, now: number): SnapshotProgress | null {
    // `staged` holds what a follower has received during synchronization. `snap` is Zab's SNAP
    // mode.
    const staged = role.kind === 'following' && role.staged?.mode === 'snap' ? role.staged : null
    if (staged === null) return null
    if (staged.chunks !== this.#chunks) {
      this.#chunks = staged.chunks
      this.#counted = this.#bytes = 0
    }
    const { chunks, complete } = staged
    for (; this.#counted < chunks.length; this.#counted++) this.#bytes += chunks[this.#counted]?.length ?? 0
    if (!complete && now - this.#reportedAt < REPORT_EVERY_MS) return null
    this.#reportedAt = now
    // Drop the reference, so that the chunks can be garbage collected.
    if (complete) this.#chunks = null
    return { bytes: this.#bytes, complete }
  }
}
