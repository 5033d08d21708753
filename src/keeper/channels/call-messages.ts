// The messages of RPC between pages (remote-calls.ts), and the serialization of thrown errors.
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { encodeValue } from './values.ts'

/** A request to call the function `name` of a service that the receiver offers. */
export interface Call {
  readonly kind: 'call'
  /** The call's number, chosen by the caller. */
  readonly call: number
  /** The id of the offered service instance. */
  readonly id: string
  readonly name: string
  readonly args: readonly unknown[]
  /** The positions of AbortSignals among the arguments. */
  readonly signals: readonly number[]
}

/** The response to a call that threw. */
export interface Failure {
  readonly kind: 'error'
  readonly call: number
  readonly error: unknown
  /** The error's code if it is a KeeperError, otherwise null. */
  readonly code: KeeperError['code'] | null
  /** The error's own properties, such as `code` or `status`. */
  readonly fields: Readonly<Record<string, unknown>>
}

/**
 * The RPC messages between pages.
 *
 * The called page sends `recheck` when messages may have been lost. The caller responds with
 * `waiting`, which lists its unanswered calls. The called page then sends a failure for each of
 * them that it is not running.
 */
export type CallMessage =
  | Call
  | Failure
  | { readonly kind: 'abort'; readonly call: number; readonly signal: number; readonly reason: unknown }
  | { readonly kind: 'result'; readonly call: number; readonly value: unknown }
  | { readonly kind: 'recheck' }
  | { readonly kind: 'waiting'; readonly calls: readonly number[] }

/** The maximum size of one property of an error, in bytes. Larger properties are omitted. */
const FIELD_BYTES_MAX: number = 64 * 1024

function canSend(value: unknown): boolean {
  try {
    const content = encodeValue('error', value, FIELD_BYTES_MAX)
    if (!(content instanceof Promise)) return true
    // A promise means that the value contains a Blob. Such a value is left out, because reading the
    // Blob may fail.
    content.catch(swallow())
    return false
  } catch {
    return false
  }
}

/** Returns a plain Error with the name and message of a thrown value that cannot be serialized. */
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

/** Rebuilds the error that the caller's promise rejects with. */
export function thrownBy({ error, code, fields }: Failure): unknown {
  if (!(error instanceof Error)) return error
  const thrown = code === null ? error : new KeeperError(code, error.message, { cause: error.cause })
  for (const [name, value] of Object.entries(fields))
    Object.defineProperty(thrown, name, { value, writable: true, enumerable: true, configurable: true })
  return thrown
}
