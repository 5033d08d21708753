import type { KeyRange, LogDisk } from '../../../src/node/server-log/log-disk.ts'

export type Keys = ReadonlyMap<string, Uint8Array>

export interface SimulatedDiskParts {
  /** Runs `done` when a write has become durable. It does not if the process has ended by then. */
  readonly flush: (done: () => void) => void
  /** Called as a write is issued. What it returns is called with all keys when that is durable. */
  readonly issued: () => (keys: Keys) => void
}

/** A server's disk in virtual time. A crash loses the writes that are not durable yet. */
export class SimulatedLogDisk implements LogDisk {
  readonly wasDamaged = false
  onrestored = (): Promise<void> => Promise.resolve()
  written: Promise<boolean> = Promise.resolve(true)
  /** What reads return in place of these values: other bytes, or nothing. */
  readonly damage: WeakMap<Uint8Array, Uint8Array | null>
  #durable: Keys
  #batch: Map<string, Uint8Array | null> | null = null
  readonly #parts: SimulatedDiskParts

  constructor(keys: Keys, damage: SimulatedLogDisk['damage'], parts: SimulatedDiskParts) {
    this.#durable = keys
    this.damage = damage
    this.#parts = parts
  }

  works = async (): Promise<boolean> => true
  close = async (): Promise<void> => undefined

  change(key: string, value: Uint8Array | null): void {
    this.#batch ??= this.#nextBatch()
    this.#batch.set(key, value)
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    await this.written
    return this.#durable.get(key)
  }

  async *entries({ gte, lt, reverse }: KeyRange): AsyncGenerator<readonly [string, Uint8Array]> {
    await this.written
    const durable = this.#durable
    const keys = [...durable.keys()].filter((key) => key >= gte && key < lt).sort()
    for (const key of reverse ? keys.reverse() : keys) {
      const value = durable.get(key) as Uint8Array
      const read = this.damage.has(value) ? this.damage.get(value) : value
      if (read != null) yield [key, read]
    }
  }

  /** Each synchronous run of changes is a write of its own, so that the checks see every state. */
  #nextBatch(): Map<string, Uint8Array | null> {
    const batch = new Map<string, Uint8Array | null>()
    const durable = this.#parts.issued()
    const flushed = new Promise<void>((resolve) => this.#parts.flush(resolve))
    queueMicrotask(() => {
      this.#batch = null
    })
    this.written = Promise.all([this.written, flushed]).then(() => {
      const keys = new Map(this.#durable)
      for (const [key, value] of batch) {
        if (value === null) keys.delete(key)
        else keys.set(key, value)
      }
      this.#durable = keys
      durable(keys)
      return true
    })
    return batch
  }
}
