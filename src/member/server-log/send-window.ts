import { swallow } from '../../base/debug.ts'
import type { Answer, LogChannel } from './log-channel.ts'

/** The initial, minimum and maximum number of blocks in flight. */
const INITIAL = 4
const LEAST = 2
const MOST = 128
/** The window grows while the queueing delay is below this many milliseconds, and else shrinks. */
const QUEUE_MS = 200

/**
 * A congestion window for one transfer to a server log, the copy of the ensemble's log at a
 * signaling server. It limits the blocks in flight. The limit adapts to the queueing delay, so that
 * a large transfer uses the full bandwidth, while small writes and lease renewals still get through
 * in time.
 */
export class SendWindow {
  readonly #channel: Pick<LogChannel, 'roundTrip'>
  readonly #inFlight: Promise<Answer>[] = []
  #size = INITIAL

  constructor(channel: Pick<LogChannel, 'roundTrip'>) {
    this.#channel = channel
  }

  /** Registers the pending answer to a sent block. Resolves when the next block may be sent. */
  async add(answer: Promise<Answer>): Promise<void> {
    // The answer may reject while an earlier one is awaited.
    answer.catch(swallow())
    this.#inFlight.push(answer)
    while (this.#inFlight.length > this.#size) {
      const { took } = await (this.#inFlight.shift() as Promise<Answer>)
      const step = took < this.#channel.roundTrip + QUEUE_MS ? 1 : -1
      this.#size = Math.max(LEAST, Math.min(MOST, this.#size + step))
    }
  }

  /** Resolves when the server has answered all blocks. */
  async drain(): Promise<void> {
    await Promise.all(this.#inFlight.splice(0))
  }
}
