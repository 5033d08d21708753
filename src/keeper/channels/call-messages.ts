import { KeeperError } from '../../base/errors.ts'
import { encodeValue } from './values.ts'

export interface Call {
  readonly kind: 'call'
  /** The caller's number for it. */
  readonly call: number
  /** The offer. */
  readonly id: string
  readonly name: string
  readonly args: readonly unknown[]
  /** The positions of AbortSignals among the arguments. */
  readonly signals: readonly number[]
}

export interface Failure {
  readonly kind: 'error'
  readonly call: number
  readonly error: unknown
  /** The code of a KeeperError. */
  readonly code: KeeperError['code'] | null
  /** The error's own properties, such as `code` or `status`. The previous release sends none. */
  readonly fields?: Readonly<Record<string, unknown>>
}

/**
 * What pages send to each other for remote calls. `recheck` says that messages of the receiver may
 * have been lost. The receiver answers with the calls that it is `waiting` for, and gets a failure
 * for each one that is not running. The previous release ignores both, because they have no `call`.
 */
export type CallMessage =
  | Call
  | Failure
  | { readonly kind: 'abort'; readonly call: number; readonly signal: number; readonly reason: unknown }
  | { readonly kind: 'result'; readonly call: number; readonly value: unknown }
  | { readonly kind: 'recheck' }
  | { readonly kind: 'waiting'; readonly calls: readonly number[] }

/** Larger properties of an error are left out. In bytes. */
const FIELD_BYTES_MAX: number = 64 * 1024

function canSend(value: unknown): boolean {
  try {
    const content = encodeValue('error', value, FIELD_BYTES_MAX)
    if (!(content instanceof Promise)) return true
    // A Blob is left out, because it may turn out to be unreadable.
    content.catch(() => undefined)
    return false
  } catch {
    return false
  }
}

/** Replaces something thrown that cannot be sent with an error that has its text. */
export function textOnly(thrown: unknown): Error {
  const { name = 'Error', message = thrown } = thrown instanceof Error ? thrown : {}
  const text = typeof message === 'object' ? Object.prototype.toString.call(message) : String(message)
  return Object.assign(new Error(text.slice(0, FIELD_BYTES_MAX)), { name })
}

export function failureOf(call: number, error: unknown): Failure {
  const own = error instanceof Error ? Object.entries(error) : []
  const fields = Object.fromEntries(own.filter(([name, value]) => name !== '__proto__' && canSend(value)))
  return { kind: 'error', call, error, code: error instanceof KeeperError ? error.code : null, fields }
}

/** What the caller's promise rejects with. */
export function thrownBy({ error, code, fields = {} }: Failure): unknown {
  if (!(error instanceof Error)) return error
  const thrown = code === null ? error : new KeeperError(code, error.message, { cause: error.cause })
  for (const [name, value] of Object.entries(fields))
    Object.defineProperty(thrown, name, { value, writable: true, enumerable: true, configurable: true })
  return thrown
}
