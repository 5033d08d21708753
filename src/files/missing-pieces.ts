/**
 * Tracks the pieces of a file that a transfer has not stored yet, by index. Each piece is requested
 * from one source at a time. Pure: no clock, no randomness, no I/O.
 */
export class MissingPieces {
  /** The pieces that are not currently requested, as a stack: the last one comes next. */
  readonly #waiting: number[]
  readonly #asked = new Set<number>()

  constructor(missing: readonly number[]) {
    this.#waiting = [...missing].reverse()
  }

  /** True once all pieces are stored. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#asked.size === 0
  }

  /** Takes the next piece to request. Returns null if all pieces are requested or stored. */
  next(): number | null {
    const piece = this.#waiting.pop()
    if (piece === undefined) return null
    this.#asked.add(piece)
    return piece
  }

  /** Marks a piece as verified and written to disk. */
  stored(piece: number): void {
    this.#asked.delete(piece)
  }

  /** Returns a piece that did not arrive or was not stored, so that any source can be asked. */
  failed(piece: number): void {
    this.#asked.delete(piece)
    this.#waiting.push(piece)
  }
}
