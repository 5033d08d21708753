import { fromUtf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { isLabels, type Labels } from '../names.ts'

/**
 * The error for a *record* (the data of one of a queue's znodes) that cannot be read, because it is
 * corrupt.
 */
export const malformed = (what: string, cause?: unknown): KeeperError =>
  new KeeperError('MarshallingError', `malformed record in a queue: ${what}`, { cause })

/**
 * Validating accessors for the JSON fields of a record that another page wrote. All methods except
 * `isNull`, `has` and `any` throw a MarshallingError with the field's name if its value is invalid.
 */
export class Fields {
  readonly #of: Readonly<Record<string, unknown>>

  constructor(of: Readonly<Record<string, unknown>>) {
    this.#of = of
  }

  isNull(key: string): boolean {
    return this.#of[key] === null
  }

  text(key: string): string {
    const value = this.#of[key]
    if (typeof value !== 'string') throw malformed(key)
    return value
  }

  integer(key: string): number {
    const value = this.#of[key]
    if (!Number.isSafeInteger(value)) throw malformed(key)
    return value as number
  }

  /** An integer of 0 or more. */
  count(key: string): number {
    const value = this.integer(key)
    if (value < 0) throw malformed(key)
    return value
  }

  /** A number of 0 or more. */
  amount(key: string): number {
    const value = this.#of[key]
    if (typeof value !== 'number' || !(value >= 0)) throw malformed(key)
    return value
  }

  oneOf<T extends string>(key: string, allowed: readonly T[]): T {
    const found = allowed.find((candidate) => candidate === this.#of[key])
    if (found === undefined) throw malformed(key)
    return found
  }

  labels(key: string): Labels {
    const value = this.#of[key]
    if (!isLabels(value)) throw malformed(key)
    return value
  }

  fields(key: string): Fields {
    const value = this.#of[key]
    if (typeof value !== 'object' || value === null) throw malformed(key)
    return new Fields(value as Readonly<Record<string, unknown>>)
  }

  /** True if the field is present. A writer omits a field that has its default value. */
  has(key: string): boolean {
    return this.#of[key] !== undefined
  }

  texts(key: string): readonly string[] {
    const value = this.#of[key]
    if (!Array.isArray(value) || !value.every((one) => typeof one === 'string')) throw malformed(key)
    return value as readonly string[]
  }

  /** A list of objects. */
  list(key: string): readonly Fields[] {
    const value = this.#of[key]
    if (!Array.isArray(value)) throw malformed(key)
    return value.map((_, at) => new Fields(value as never).fields(String(at)))
  }

  /** Any JSON value, unchecked; undefined if the field is missing. */
  any(key: string): unknown {
    return this.#of[key]
  }
}

/** Parses a znode's data as a JSON object. Returns an empty object if it is anything else. */
export function parseObject(data: Uint8Array | null): Record<string, unknown> {
  try {
    const value: unknown = data === null || data.length === 0 ? null : JSON.parse(fromUtf8(data))
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
  } catch {
    return {}
  }
}
