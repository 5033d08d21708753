// A call takes its arguments as they are when it is made. The caller may change its objects as soon
// as the call returns, so whatever is read after an `await`, or in a retry, must be copied first.
import { isBytes } from '../base/bytes.ts'

/** Keeps the recursion within the stack. */
const DEPTH_MAX = 1000

/**
 * Returns a copy of arrays, plain objects, bytes and Dates, down to `depth` levels. It keeps any
 * other value, such as a signal, a function or a handle, and never throws: validation comes later.
 */
export function copyArgument<T>(value: T, depth: number = DEPTH_MAX): T {
  return typeof value === 'object' && value !== null ? (copy(value, depth, new Map()) as T) : value
}

/** `copies` preserves cycles, and keeps shared references from multiplying. */
function copy(value: unknown, depth: number, copies: Map<object, unknown>): unknown {
  if (typeof value !== 'object' || value === null || depth === 0) return value
  const known = copies.get(value)
  if (known !== undefined) return known
  const made = shallowCopy(value)
  copies.set(value, made)
  if (Array.isArray(made)) {
    made.forEach((part, at) => {
      made[at] = copy(part, depth - 1, copies)
    })
  } else if (isPlain(made)) for (const key of Object.keys(made)) made[key] = copy(made[key], depth - 1, copies)
  return made
}

function shallowCopy(value: object): object {
  if (Array.isArray(value)) return value.slice()
  if (isPlain(value)) return { ...value }
  if (isBytes(value)) return new Uint8Array(value)
  return value instanceof Date ? new Date(value) : value
}

/** True also for the plain objects of another realm, such as an iframe. */
function isPlain(value: object): value is Record<string, unknown> {
  const prototype: object | null = Object.getPrototypeOf(value)
  return prototype === null || (Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'hasOwnProperty'))
}
