import { owned } from '../../base/bytes.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import { type ServerLogRecord, type ServerLogSnapshot, type SnapshotFrame, snapshotFrame } from './records.ts'

/** A snapshot that has been begun, for an upload beside a server log. */
export interface BegunSnapshot {
  readonly id: number
  /** The records to append before the place up to which the snapshot replaces the log. */
  readonly before: readonly ServerLogRecord[]
  /** A record without entries, to be appended after that place. Its end is the snapshot's, too. */
  readonly follower: ServerLogRecord
}

/** Some chunks of a snapshot. `frame` comes with the last ones, and is null before. */
export interface SnapshotPiece {
  readonly chunks: readonly Uint8Array[]
  readonly frame: SnapshotFrame | null
}

/** How a page gets snapshots from its replica. */
export interface SnapshotSource {
  /** Estimates the size of a snapshot of the tree, in bytes. */
  snapshotBytes(): Promise<number>
  /**
   * Freezes the tree, for a snapshot that equals the server log with this end. `mayExtend`: that log
   * may first get the committed entries that it lacks. Null: the replica does not lead, or its log
   * does not match. The caller must fetch all pieces.
   */
  beginSnapshot(end: string, mayExtend: boolean): Promise<BegunSnapshot | null>
  nextSnapshotPiece(id: number): Promise<SnapshotPiece>
}

/** The number of chunks in a piece. Encoding them delays the replica by some milliseconds. */
const PIECE_CHUNKS = 2
/** What a snapshot needs for a node apart from its data, and for an empty tree, in bytes. */
const NODE_BYTES = 110
const EMPTY_BYTES = 1024

interface Frozen {
  readonly snapshot: ServerLogSnapshot
  readonly chunks: Iterator<Uint8Array>
  readonly lengths: number[]
  readonly guessed: number
}

/** Encodes frozen trees piece by piece, and learns from them how large snapshots are. */
export class SnapshotEncoder {
  readonly #server: ReplicaServer
  readonly #frozen = new Map<number, Frozen>()
  #lastId = 0
  /** The size of the last snapshot, divided by what was guessed for it. */
  #correction = 1

  constructor(server: ReplicaServer) {
    this.#server = server
  }

  get estimate(): number {
    return this.#guess() * this.#correction
  }

  /** Records the size of a snapshot of the present tree that was encoded elsewhere. */
  measured({ content }: ServerLogRecord): void {
    this.#correction = content.reduce((sum, { length }) => sum + length, 0) / this.#guess()
  }

  /** Returns the id of the snapshot. */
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
        this.#correction = lengths.reduce((sum, length) => sum + length, frame.head.length) / guessed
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
