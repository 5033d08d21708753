import { abortError } from '../../client/abort.ts'
import { microtask } from '../../client/microtask.ts'

/** One call's reserved position in a FIFO. */
export interface Turn {
  /**
   * Calls `write` as soon as the earlier calls of the FIFO allow it, and settles with its outcome.
   * Rejects with Aborted if the signal aborts before then.
   */
  write<T>(write: () => Promise<T>, signal?: AbortSignal): Promise<T>
  /** Lets later calls proceed. Every caller must call this when it is done. Idempotent. */
  end(): void
}

/** Resolves when it is the call's turn. In a group's FIFO, the call keeps the turn until `end`. */
export const untilTurn = (turn: Turn, signal?: AbortSignal): Promise<void> => turn.write(async () => {}, signal)

interface Place {
  /** Performs the call's write. Null until the call is ready to write. */
  go: (() => void) | null
  /** True if the write only joins a batch, which `flush` sends. */
  readonly isBatched: boolean
}

/** A group's name stands for its FIFO, and an object for a FIFO of the whole queue. */
type FifoKey = string | object

interface Fifo {
  readonly key: FifoKey
  readonly waiting: Set<Place>
  /** The calls of a group that have had their turn, and have not ended. */
  readonly writing: Set<Place>
}

/**
 * Starts writes in the order of their calls, although some calls must read or validate first.
 *
 * The queue's FIFO is pipelined: a write starts when the earlier ones have been sent, and the
 * ensemble applies them in that order. But a write that must be repeated falls behind. So in the
 * FIFO of a group, a write starts only when the earlier calls have ended. Consecutive batched
 * writes still start together, and the Submitter keeps their order.
 */
export class WriteOrder {
  readonly #flush: () => void
  readonly #fifos = new Map<FifoKey, Fifo>()
  /** The FIFOs that the next pass examines. A pass is scheduled while there are any. */
  readonly #changed = new Set<Fifo>()

  /** `flush` sends the batched writes. */
  constructor(flush: () => void) {
    this.#flush = flush
  }

  /** Reserves the next position in a FIFO. */
  take(key: FifoKey, { isBatched }: Pick<Place, 'isBatched'>): Turn {
    const fifo = this.#fifos.get(key) ?? { key, waiting: new Set(), writing: new Set() }
    const place: Place = { go: null, isBatched }
    this.#fifos.set(key, fifo)
    fifo.waiting.add(place)
    const end = (): void => {
      if (fifo.waiting.delete(place) || fifo.writing.delete(place)) this.#passSoon(fifo)
    }
    return {
      write: (write, signal) =>
        new Promise((resolve, reject) => {
          const abort = (): void => {
            end()
            reject(abortError(signal as AbortSignal))
          }
          if (signal?.aborted) return abort()
          signal?.addEventListener('abort', abort)
          place.go = () => {
            signal?.removeEventListener('abort', abort)
            write().then(resolve, reject)
          }
          if (fifo.waiting.has(place)) this.#passSoon(fifo)
        }),
      end,
    }
  }

  /**
   * Runs the ready writes in a microtask, so that calls that become ready together share a batch.
   */
  #passSoon(fifo: Fifo): void {
    if (this.#changed.size === 0) microtask(() => this.#pass())
    this.#changed.add(fifo)
  }

  #pass(): void {
    for (const fifo of this.#changed) {
      const { key, waiting, writing } = fifo
      this.#changed.delete(fifo)
      for (const place of waiting) {
        const [earlier] = writing
        if (place.go === null || (earlier !== undefined && !(earlier.isBatched && place.isBatched))) break
        // A direct write must not overtake the batched writes before it.
        if (!place.isBatched) this.#flush()
        waiting.delete(place)
        if (typeof key === 'string') writing.add(place)
        place.go()
      }
      if (waiting.size + writing.size === 0) this.#fifos.delete(key)
    }
    this.#flush()
  }
}
