// Serializes what a guest returns. A guest's page sends it, and its Web Workers check it.
import { refuse } from '../../client/arguments.ts'
import { emptyInstanceType, type Replacer, writeJson } from '../../recipes/json.ts'
import { tagged } from '../../recipes/tagged-json.ts'
import { isBinary, isBlob, tagOf } from './binary.ts'
import type { Binary } from './copier.ts'

/** The only key of a placeholder object. Its value is the index of a binary part. */
export const PART = 'tabkeeper:part'

export const notForGuests = (name: string): Error =>
  refuse(name, 'is not available to a guest, which only returns a result')

/**
 * Writes the results as tagged JSON. Throws BadArguments if one has anything but JSON values, Dates,
 * non-finite numbers, Blobs and bytes. The parts are numbered from `firstPart`.
 */
export function packResults(results: readonly unknown[], firstPart = 0): { text: string; parts: Binary[] } {
  const parts: Binary[] = []
  const replace: Replacer = (json, _, holder, original) => {
    // JSON.stringify has already applied `toJSON`, which turns Node's Buffer into plain numbers.
    const value = ArrayBuffer.isView(original) ? original : json
    if (typeof value === 'object' && value !== null && (isBlob(value) || isBinary(value)))
      return { [PART]: firstPart + parts.push(value as Binary) - 1 }
    const tag = tagOf(value)
    if (/^(Boolean|Number|String)$/.test(tag)) return tagged((value as object).valueOf(), holder)
    const refused = tag === 'Object' ? emptyInstanceType(value) : /^(Undefined|Null|Array|Date)$/.test(tag) ? null : tag
    if (refused === null) return tagged(value, holder)
    throw refuse('result', `of a guest may only have JSON values, Dates, Blobs and bytes, and it has a ${refused}`)
  }
  // Wrapping each result in an object lets JSON distinguish `undefined` from `null`.
  const wrapped = results.map((value) => ({ value }))
  return { text: writeJson(wrapped, 'result', replace), parts }
}
