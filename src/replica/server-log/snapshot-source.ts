import { owned } from '../../base/bytes.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import { type ServerLogRecord, type ServerLogSnapshot, type SnapshotFrame, snapshotFrame } from './records.ts'

/**
 * A snapshot in progress that will compact the server log (the log's copy at a signaling server).
 */
export interface BegunSnapshot {
  readonly id: number
  /**
   * The records that must be appended to the server log first, so that it ends at the snapshot's
   * position.
   */
  readonly before: readonly ServerLogRecord[]
  /**
   * An empty record to append after `before`. It will be the first record after the snapshot, and
   * both have the same `end` (the log's position after a record).
   */
  readonly follower: ServerLogRecord
}

/**
 * Some chunks of a snapshot. `frame`, the record's header and trailer, is null until the last
 * piece.
 */
export interface SnapshotPiece {
  readonly chunks: readonly Uint8Array[]
  readonly frame: SnapshotFrame | null
}

/** How a page gets snapshots from its replica. */
export interface SnapshotSource {
  /** Estimates the size of a snapshot of the tree, in bytes. */
  snapshotBytes(): Promise<number>
  /**
   * Starts a point-in-time snapshot that can replace the server log, whose current end position is
   * `end`. With `mayExtend`, the snapshot may also cover committed entries that the server log
   * still lacks; these are returned in `before`. Returns null if the replica does not lead, or its
   * own log does not match `end`. The caller must fetch all pieces with `nextSnapshotPiece`.
   */
  beginSnapshot(end: string, mayExtend: boolean): Promise<BegunSnapshot | null>
  nextSnapshotPiece(id: number): Promise<SnapshotPiece>
}

/** The number of chunks in a piece. Encoding them delays the replica by some milliseconds. */
const PIECE_CHUNKS = 2
/** The estimated bytes per node, excluding its data. EMPTY_BYTES is the size of an empty tree. */
const NODE_BYTES = 110
const EMPTY_BYTES = 1024
/** A snapshot that is much smaller consists of fixed parts, and says little about a larger tree. */
const CALIBRATION_BYTES = 64 * 1024

/**
 * Returns the factor that corrects later estimates. A small snapshot never lowers them, because a
 * low estimate lets a tree outgrow its share of the quota.
 */
const correctionOf = (actual: number, guessed: number): number =>
  Math.max(
    actual / guessed,
    actual < CALIBRATION_BYTES ? 1 : (actual + CALIBRATION_BYTES) / (guessed + CALIBRATION_BYTES),
  )

/** A point-in-time snapshot that is being encoded. */
interface Frozen {
  readonly snapshot: ServerLogSnapshot
  readonly chunks: Iterator<Uint8Array>
  /** The sizes of the chunks that have been encoded so far. */
  readonly lengths: number[]
  /** The uncorrected size estimate from when the snapshot began. */
  readonly guessed: number
}

/** Encodes snapshots piece by piece, and calibrates its size estimate with their actual sizes. */
export class SnapshotEncoder {
  readonly #server: ReplicaServer
  readonly #frozen = new Map<number, Frozen>()
  #lastId = 0
  /** The result of `correctionOf` for the last snapshot. */
  #correction = 1

  constructor(server: ReplicaServer) {
    this.#server = server
  }

  get estimate(): number {
    return this.#guess() * this.#correction
  }

  /** Calibrates the estimate with a snapshot of the current tree that was encoded elsewhere. */
  measured({ content }: ServerLogRecord): void {
    const actual = content.reduce((sum, { length }) => sum + length, 0)
    this.#correction = correctionOf(actual, this.#guess())
  }

  /** Registers a snapshot, and returns the id to pass to `next`. */
  begin(snapshot: ServerLogSnapshot): number {
    const chunks = snapshot.chunks[Symbol.iterator]()
    this.#frozen.set(++this.#lastId, { snapshot, chunks, lengths: [], guessed: this.#guess() })
    return this.#lastId
  }

  next(id: number): SnapshotPiece {
    const { snapshot, chunks: source, lengths, guessed } = this.#frozen.get(id) as Frozen
    const chunks: Uint8Array[] = []
    while (chunks.length < PIECE_CHUNKS) {
      const { done, value } = source.next()
      if (done === true) {
        const frame = snapshotFrame(snapshot, lengths)
        const actual = lengths.reduce((sum, length) => sum + length, frame.head.length)
        this.#correction = correctionOf(actual, guessed)
        this.#frozen.delete(id)
        return { chunks, frame }
      }
      chunks.push(owned(value))
      lengths.push(value.length)
    }
    return { chunks, frame: null }
  }

  #guess(): number {
    const { dataBytes, znodes } = this.#server.status()
    return dataBytes + znodes * NODE_BYTES + EMPTY_BYTES
  }
}
