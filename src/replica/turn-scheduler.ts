import type { SessionId } from '../base/ids.ts'
import type { Fact } from '../zab/facts.ts'
import type { Platform } from './api.ts'
import type { ClientEvent } from './connections.ts'

/** What waits for the next turn of a replica. */
export type InboxItem = Fact | ClientEvent | { readonly kind: 'sessionGone'; readonly session: SessionId }

/**
 * TurnScheduler begin at once after this number of them with one writer and no batch. Every one in this
 * number still waits, to see whether batches would form. It is a prime, so that the waiting turn is
 * not always at the same step of a write.
 */
const PERIOD = 13

/**
 * Decides when a replica's next turn begins. Usually it waits behind everything that has already
 * arrived, so that requests or proposals that came one after the other share a message and a flush.
 * But if only one client writes, and waits for its answers, the wait finds nothing and only delays
 * each write. TurnScheduler for messages then begin at once, until a batch forms or another client writes.
 */
export class TurnScheduler {
  readonly #platform: Pick<Platform, 'soon' | 'atOnce'>
  readonly #turn: () => void
  #isScheduled = false
  /** The connection of the last frame, or the negated id of the link of the last request. */
  #writer = 0
  /** Has a frame or a request come since the last proposal? */
  #awaitsProposal = false
  /** Has one come since the last turn? */
  #hasRequest = false
  /** The number of turns for messages since the last sign of a batch or of another writer. */
  #alone = 0

  constructor(platform: Pick<Platform, 'soon' | 'atOnce'>, turn: () => void) {
    this.#platform = platform
    this.#turn = () => {
      this.#isScheduled = false
      this.#hasRequest = false
      turn()
    }
  }

  /** Asks for a turn after everything that has already arrived. */
  soon(): void {
    if (!this.#isScheduled) this.#platform.soon(this.#turn)
    this.#isScheduled = true
  }

  /** Asks for a turn for an item that was put into the inbox. */
  arrived(item: InboxItem): void {
    if (item.kind === 'frame') this.#requested(item.connection)
    else if (item.kind !== 'received') return this.soon()
    else if (item.message.kind === 'request') this.#requested(-item.link)
    else if (item.message.kind === 'proposal' || item.message.kind === 'inform') {
      if (!this.#awaitsProposal) this.#alone = 0
      this.#awaitsProposal = false
    }
    if (this.#isScheduled) return
    if (++this.#alone < PERIOD || this.#alone % PERIOD === 0 || !this.#platform.atOnce) return this.soon()
    this.#isScheduled = true
    this.#platform.atOnce(this.#turn)
  }

  #requested(writer: number): void {
    if (this.#hasRequest || writer !== this.#writer) this.#alone = 0
    this.#writer = writer
    this.#hasRequest = true
    this.#awaitsProposal = true
  }
}
