import type { Answer, LogChannel } from './log-channel.ts'

/** The number of blocks in flight: at first, at least, and at most. */
const INITIAL = 4
const LEAST = 2
const MOST = 128
/** The window grows while an answer takes less than this many milliseconds beyond a round trip. */
const QUEUE_MS = 200

/**
 * Limits the blocks that one transfer has in flight. The limit follows the queueing delay, so that
 * a large transfer fills the line, and small writes and lease renewals still get through in time.
 */
export class SendWindow {
  readonly #channel: Pick<LogChannel, 'roundTrip'>
  readonly #inFlight: Promise<Answer>[] = []
  #size = INITIAL

  constructor(channel: Pick<LogChannel, 'roundTrip'>) {
    this.#channel = channel
  }

  /** Adds the answer to a block that has left. Resolves when the next block may leave. */
  async add(answer: Promise<Answer>): Promise<void> {
    // The answer may reject while an earlier one is awaited.
    answer.catch(() => undefined)
    this.#inFlight.push(answer)
    while (this.#inFlight.length > this.#size) {
      const { took } = await (this.#inFlight.shift() as Promise<Answer>)
      const step = took < this.#channel.roundTrip + QUEUE_MS ? 1 : -1
      this.#size = Math.max(LEAST, Math.min(MOST, this.#size + step))
    }
  }

  /** Resolves when all blocks are answered. */
  async drain(): Promise<void> {
    await Promise.all(this.#inFlight.splice(0))
  }
}
