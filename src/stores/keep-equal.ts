import { equalBytes } from '../base/bytes.ts'

export const isPlain = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype

export const isSameBytes = (one: unknown, other: unknown): boolean =>
  one instanceof Uint8Array && other instanceof Uint8Array && equalBytes(one, other)

/**
 * Structural sharing: returns `next`, with every plain object, array, Date and Uint8Array that
 * equals its counterpart in `previous` replaced by that counterpart. Components that show an
 * unchanged part then need not re-render.
 */
export function keepEqual<T>(previous: unknown, next: T): T {
  if (Object.is(previous, next)) return next
  if (next instanceof Uint8Array) return isSameBytes(previous, next) ? (previous as T) : next
  if (previous instanceof Date && next instanceof Date) return Object.is(+previous, +next) ? (previous as T) : next
  if (Array.isArray(previous) && Array.isArray(next)) {
    const merged = next.map((item, at) => keepEqual(previous[at], item))
    const isSame = previous.length === merged.length && merged.every((item, at) => Object.is(item, previous[at]))
    return (isSame ? previous : merged) as T
  }
  if (!isPlain(previous) || !isPlain(next)) return next
  const merged = Object.entries(next).map(([name, value]) => [name, keepEqual(previous[name], value)] as const)
  // The order of the keys counts, because JSON preserves it and pages show it.
  const names = Object.keys(previous)
  const isSame =
    names.length === merged.length &&
    merged.every(([name, value], at) => name === names[at] && Object.is(value, previous[name]))
  return (isSame ? previous : Object.fromEntries(merged)) as T
}
