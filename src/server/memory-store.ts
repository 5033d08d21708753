import { BatchingStore, writesOf } from './batching-store.ts'
import { type KeyRange, type StoreEntry, type Swap, textOf } from './store.ts'

/** The store of a signaling server that has no disk. It only records which ensembles exist. */
export class MemoryStore extends BatchingStore {
  readonly #values = new Map<string, Uint8Array>()

  async get(key: string): Promise<Uint8Array | undefined> {
    return this.#values.get(key)
  }

  async *entries({ gte, lt, reverse }: KeyRange): AsyncGenerator<StoreEntry> {
    const direction = reverse ? -1 : 1
    const found = [...this.#values].filter(([key]) => key >= gte && key < lt)
    yield* found.sort(([a], [b]) => (a < b ? -direction : direction))
  }

  async purge(): Promise<void> {}

  protected async commit(swaps: readonly Swap[]): Promise<readonly boolean[]> {
    return swaps.map((swap) => {
      if (textOf(this.#values.get(swap.key)) !== swap.expected) return false
      for (const [key, value] of writesOf(swap)) {
        if (value === null) this.#values.delete(key)
        else this.#values.set(key, value)
      }
      return true
    })
  }
}
