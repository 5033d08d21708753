import { unlessAborted } from '../../client/abort.ts'
import { type Turn, untilTurn, type WriteOrder } from '../write-order.ts'

/** The key of the one place that a collection takes for all its items. */
const ALL = -1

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
  /** What a place is taken for. After `close`, none is taken. */
  #scope: 'job' | 'item' | 'closed'
  /** The places by the index of their item, in the order of the line. */
  readonly #places = new Map<number, { readonly turn: Turn; readonly reached: Promise<void> }>()

  /** `size` is null for an iterator. The caller must call `close` in the end. */
  constructor(turns: WriteOrder, group: string, size: number | null) {
    this.#turns = turns
    this.#group = group
    this.#scope = size === null ? 'item' : 'job'
    if (size !== null) this.take(ALL)
  }

  #keyOf(index: number): number {
    return this.#scope === 'job' ? ALL : index
  }

  /** Takes a place for this item, unless it has one. */
  take(index: number): void {
    const key = this.#keyOf(index)
    if (this.#scope === 'closed' || this.#places.has(key)) return
    const turn = this.#turns.take(this.#group, { isBatched: false })
    this.#places.set(key, { turn, reached: untilTurn(turn) })
  }

  /** True if no other call has a place between this item and the one with the index before it. */
  isAdjacent(index: number): boolean {
    const before = this.#places.get(index - 1)?.turn
    return this.#scope === 'job' || (before !== undefined && this.#places.get(index)?.turn.number === before.number + 1)
  }

  /** Resolves when this item may be written. Only one write at a time may wait or be in flight. */
  async untilTurn(index: number, signal: AbortSignal | undefined): Promise<void> {
    // An item that has given up its place must not wait behind later items of its job.
    const [first] = this.#places.keys()
    if (first !== this.#keyOf(index)) this.giveUp()
    this.take(index)
    const [place] = this.#places.values()
    if (place !== undefined) await unlessAborted(place.reached, signal)
  }

  /** Ends the places of the items that are stored. */
  release(isStored: (index: number) => boolean): void {
    for (const [index, { turn }] of this.#places) if (isStored(index) && this.#places.delete(index)) turn.end()
  }

  /** Lets later calls pass. It must not be called while an item is being written. */
  readonly giveUp = (): void => {
    if (this.#scope === 'job') this.#scope = 'item'
    this.release(() => true)
  }

  /** Ends all ordering, because the group is not ordered, or the call has stopped adding. */
  close(): void {
    this.giveUp()
    this.#scope = 'closed'
  }
}
