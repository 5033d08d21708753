import { fromUtf8 } from '../base/bytes.ts'

/** The keys from `gte` to just before `lt`. */
export interface KeyRange {
  readonly gte: string
  readonly lt: string
  readonly reverse?: boolean
}

export type StoreEntry = readonly [key: string, value: Uint8Array]

/**
 * A compare-and-swap: sets `key` to `value` if its current value is `expected`. In both fields,
 * null means that the key is absent.
 */
export interface Swap {
  readonly key: string
  readonly expected: string | null
  readonly value: string | null
  /**
   * Other keys to write or delete (null) in the same transaction. They are not compared, so each of
   * them must always be changed through swaps of this same `key`.
   */
  readonly changes?: ReadonlyMap<string, Uint8Array | null>
}

/**
 * The ordered key-value store of a signaling server. Every change is a compare-and-swap, so any
 * number of processes can share a store without trusting their own memory or a clock. Keys contain
 * no NUL.
 */
export interface Store {
  /** Reads see every swap that has resolved, in any process, and perhaps one that has rejected. */
  get(key: string): Promise<Uint8Array | undefined>
  entries(range: KeyRange): AsyncIterable<StoreEntry>
  /**
   * Resolves with true when the swap is durable, or with false if the key's value is not
   * `expected`. A swap whose `value` equals `expected` only verifies that value. With either
   * result, all that was read before the call is durable, too.
   *
   * Swaps of one key take effect in the order of the calls, so a caller may pipeline them. If one
   * is refused, the later ones that expect its value may be refused, too. Rejects if the store
   * fails, and the outcome is unknown then.
   */
  swap(swap: Swap): Promise<boolean>
  /** Physically removes deleted data in these ranges from the disk, as far as the engine can. */
  purge(ranges: readonly KeyRange[]): Promise<void>
}

/** The range of all keys that begin with `prefix`, whose last character must be ASCII. */
export const withPrefix = (prefix: string): KeyRange => ({
  gte: prefix,
  lt: prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1),
})

export const ALL_KEYS: KeyRange = { gte: '!!', lt: '~~' }

export const textOf = (value: Uint8Array | undefined): string | null => (value === undefined ? null : fromUtf8(value))

export async function firstKey(store: Store, range: KeyRange): Promise<string | null> {
  for await (const [key] of store.entries(range)) return key
  return null
}
