import { unlessAborted } from '../../client/abort.ts'
import { type Turn, untilTurn, type WriteOrder } from '../adding/write-order.ts'

/**
 * The place of a `map` call among the keeper's calls for its ordered group.
 *
 * A collection takes one place for all its items, at the call. An iterator takes a place for each
 * item, when the item is read. Later calls wait for a place, and must never wait for workers. So a
 * job gives up its place before such a wait, and then continues as an iterator does.
 */
export class JobPlace {
  readonly #turns: WriteOrder
  readonly #group: string
  readonly #onGiveUp: () => void
  /** What a place is taken for. After `close`, none is taken. */
  #scope: 'job' | 'item' | 'closed'
  #place: { readonly turn: Turn; readonly reached: Promise<void> } | null = null

  /**
   * `size` is null for an iterator. `onGiveUp` is called whenever later calls may pass. The caller
   * must call `close` in the end.
   */
  constructor(turns: WriteOrder, group: string, size: number | null, onGiveUp: () => void) {
    this.#onGiveUp = onGiveUp
    this.#turns = turns
    this.#group = group
    this.#scope = size === null ? 'item' : 'job'
    if (size !== null) this.take()
  }

  /** True while one place serves all items, so that they may share transactions. */
  get isForAll(): boolean {
    return this.#scope === 'job'
  }

  /** Takes a place for the next item, unless the job has one. */
  take(): void {
    if (this.#scope === 'closed' || this.#place !== null) return
    const turn = this.#turns.take(this.#group, { isBatched: false })
    this.#place = { turn, reached: untilTurn(turn) }
  }

  /** Resolves when the next item may be written. Only one write at a time may wait or run. */
  async untilTurn(signal: AbortSignal | undefined): Promise<void> {
    this.take()
    if (this.#place !== null) await unlessAborted(this.#place.reached, signal)
  }

  itemStored(): void {
    if (this.#scope === 'item') this.giveUp()
  }

  /** Lets later calls pass. It must not be called while an item is being written. */
  readonly giveUp = (): void => {
    if (this.#scope === 'job') this.#scope = 'item'
    this.#place?.turn.end()
    this.#place = null
    this.#onGiveUp()
  }

  /** Ends all ordering, because the group is not ordered, or the call has stopped adding. */
  close(): void {
    this.giveUp()
    this.#scope = 'closed'
  }
}
