// Serializes what a guest returns. A guest's page sends it, and its Web Workers check it.
import { refuse } from '../../client/arguments.ts'
import { isBinary, isBlob, tagOf } from './binary.ts'
import type { Binary } from './copier.ts'

/** The only key of a placeholder object. Its value is the index of a binary part. */
export const PART = 'tabkeeper:part'

export const notForGuests = (name: string): Error =>
  refuse(name, 'is not available to a guest, which only returns a result')

/**
 * Throws BadArguments if a result is not made of JSON values, Blobs and bytes. The parts are
 * numbered from `firstPart`.
 */
export function packResults(results: readonly unknown[], firstPart = 0): { text: string; parts: Binary[] } {
  const parts: Binary[] = []
  function replace(this: Readonly<Record<string, unknown>>, key: string, json: unknown): unknown {
    // JSON.stringify has already applied `toJSON`, which turns Node's Buffer into plain numbers.
    const own = this[key]
    const value = ArrayBuffer.isView(own) ? own : json
    if (typeof value === 'object' && value !== null && (isBlob(value) || isBinary(value)))
      return { [PART]: firstPart + parts.push(value as Binary) - 1 }
    const tag = tagOf(value)
    if (/^(Undefined|Null|Boolean|String|Array|Object)$/.test(tag) || Number.isFinite(value)) return value
    throw refuse(
      'result',
      `of a guest may only have JSON values, Blobs and bytes, and it has ${tag === 'Number' ? value : `a ${tag}`}`,
    )
  }
  // Wrapping each result in an object lets JSON distinguish `undefined` from `null`.
  const wrapped = results.map((value) => ({ value }))
  return { text: JSON.stringify(wrapped, replace), parts }
}
