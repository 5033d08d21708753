import { utf8 } from '../base/bytes.ts'
import { swallow } from '../base/debug.ts'
import type { KeyRange, Store, StoreEntry, Swap } from './store.ts'

/**
 * Consecutive swaps (compare-and-swap writes) of one key, merged into a single swap. They can be
 * merged because each expects the value that the one before it writes. They succeed or fail
 * together.
 */
interface Chain extends Swap {
  value: string | null
  readonly changes: Map<string, Uint8Array | null>
  bytes: number
  readonly outcome: Promise<boolean>
  readonly settle: (outcome: boolean | Promise<boolean>) => void
}

/** A batch accepts no more swaps once it has this many bytes. */
const BATCH_BYTES = 8 * 1024 * 1024
/** The key that `check` probes the store with. It never exists. */
const PROBE = 'probe'
/** The key that `check` writes. */
export const PROBE_ROW = 'probe/written'
/** The size of a log's largest block. A full database may still have room for a small row. */
export const SQL_PROBE_BYTES: number = 64 * 1024

export const isWrite = ({ expected, value, changes }: Swap): boolean => expected !== value || Boolean(changes?.size)

/** The keys that a successful swap writes or deletes. */
export const writesOf = ({ key, expected, value, changes }: Swap): (readonly [string, Uint8Array | null])[] => [
  ...(changes ?? []),
  ...(expected === value ? [] : [[key, value === null ? null : utf8(value)] as const]),
]

/**
 * A base class for stores that adds group commit: all swaps (compare-and-swap writes) that arrive
 * during a transaction share the next one.
 */
export abstract class BatchingStore implements Store {
  /** The waiting swaps of each key, in order. A transaction takes at most one chain per key. */
  readonly #queue = new Map<string, Chain[]>()
  #draining: Promise<void> | null = null
  /**
   * The error of the last failed transaction, or null if the store works. Only a successful write
   * of at least `probeBytes` resets it to null.
   */
  failure: unknown = null
  /** Called with the error when the store starts to fail, and with null when it works again. */
  onfailure: (error: unknown) => void = () => undefined
  /** The size of a write that proves a recovery. It is 0 if even a deletion needs new space. */
  protected readonly probeBytes: number = 0

  abstract get(key: string): Promise<Uint8Array | undefined>
  abstract entries(range: KeyRange): AsyncIterable<StoreEntry>
  abstract purge(ranges: readonly KeyRange[]): Promise<void>
  /**
   * Runs swaps of different keys in one durable transaction, and returns which of them succeeded.
   */
  protected abstract commit(swaps: readonly Swap[]): Promise<readonly boolean[]>

  swap({ key, expected, value, changes }: Swap): Promise<boolean> {
    const chains = this.#queue.get(key) ?? []
    this.#queue.set(key, chains)
    if (chains.at(-1)?.value !== expected) chains.push(newChain(key, expected))
    const chain = chains.at(-1) as Chain
    chain.value = value
    for (const [other, bytes] of changes ?? []) {
      chain.changes.set(other, bytes)
      chain.bytes += bytes?.length ?? 0
    }
    this.#draining ??= Promise.resolve().then(() => this.#drain())
    return chain.outcome
  }

  /** A health check that updates `failure`. It writes, because a full store can still be read. */
  async check(): Promise<void> {
    // The bytes are random, so that the database cannot compress them.
    const size = this.failure === null ? 8 : this.probeBytes
    const changes = new Map([[PROBE_ROW, this.probeBytes === 0 ? null : crypto.getRandomValues(new Uint8Array(size))]])
    // The outcome is recorded in `failure`.
    await this.swap({ key: PROBE, expected: null, value: null, changes }).catch(swallow())
  }

  /** Resolves when all swaps so far have settled. */
  protected async drained(): Promise<void> {
    await this.#draining
  }

  async #drain(): Promise<void> {
    while (this.#queue.size > 0) {
      const batch = this.#nextBatch()
      const committed = this.commit(batch)
      try {
        const outcomes = await committed
        if (batch.some((swap, i) => outcomes[i] && isWrite(swap) && swap.bytes >= this.probeBytes))
          this.#setFailure(null)
        for (const [i, { settle }] of batch.entries()) settle(outcomes[i] === true)
      } catch (error) {
        this.#setFailure(error)
        for (const { settle } of batch) settle(Promise.reject(error))
      }
    }
    this.#draining = null
  }

  #nextBatch(): Chain[] {
    const batch: Chain[] = []
    let bytes = 0
    for (const [key, chains] of this.#queue) {
      const chain = chains.shift() as Chain
      if (chains.length === 0) this.#queue.delete(key)
      batch.push(chain)
      bytes += chain.bytes
      if (bytes >= BATCH_BYTES) break
    }
    return batch
  }

  #setFailure(error: unknown): void {
    const changes = (error === null) !== (this.failure === null)
    this.failure = error
    if (changes) this.onfailure(error)
  }
}

function newChain(key: string, expected: string | null): Chain {
  let settle: Chain['settle'] = () => undefined
  const outcome = new Promise<boolean>((resolve) => {
    settle = resolve
  })
  return { key, expected, value: expected, changes: new Map(), bytes: 0, outcome, settle }
}
