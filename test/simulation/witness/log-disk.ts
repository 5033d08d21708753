import { writesOf } from '../../../src/server/batching-store.ts'
import { type KeyRange, type Store, type StoreEntry, type Swap, textOf } from '../../../src/server/store.ts'

export type Keys = ReadonlyMap<string, Uint8Array>

/** What reads return in place of these values: other bytes, or nothing. */
export type Damage = WeakMap<Uint8Array, Uint8Array | null>

export interface SimulatedDiskParts {
  /** Runs `done` when a write has become durable. It does not if the process has ended by then. */
  readonly flush: (done: () => void) => void
  /** Called as a write is issued. What it returns is called with all keys when that is durable. */
  readonly issued: () => (keys: Keys) => void
}

/**
 * A server's store in virtual time. A crash loses the swaps that are not durable yet. Each swap is a
 * write of its own, so that the checks see every state.
 */
export class SimulatedLogDisk implements Store {
  readonly #damage: Damage
  #durable: Keys
  #last: Promise<unknown> = Promise.resolve()
  readonly #parts: SimulatedDiskParts

  constructor(keys: Keys, damage: Damage, parts: SimulatedDiskParts) {
    this.#durable = keys
    this.#damage = damage
    this.#parts = parts
  }

  purge = async (): Promise<void> => undefined
  get = async (key: string): Promise<Uint8Array | undefined> => this.#durable.get(key)

  async *entries({ gte, lt, reverse }: KeyRange): AsyncGenerator<StoreEntry> {
    const durable = this.#durable
    const keys = [...durable.keys()].filter((key) => key >= gte && key < lt).sort()
    for (const key of reverse ? keys.reverse() : keys) {
      const value = durable.get(key) as Uint8Array
      const read = this.#damage.has(value) ? this.#damage.get(value) : value
      if (read != null) yield [key, read]
    }
  }

  swap(swap: Swap): Promise<boolean> {
    const writes = writesOf(swap)
    const durable = this.#parts.issued()
    const flushed = writes.length > 0 && new Promise<void>((resolve) => this.#parts.flush(resolve))
    const swapped = Promise.all([this.#last, flushed]).then(() => {
      if (textOf(this.#durable.get(swap.key)) !== swap.expected) return false
      if (writes.length === 0) return true
      const keys = new Map(this.#durable)
      for (const [key, value] of writes) {
        if (value === null) keys.delete(key)
        else keys.set(key, value)
      }
      this.#durable = keys
      durable(keys)
      return true
    })
    this.#last = swapped
    return swapped
  }
}
