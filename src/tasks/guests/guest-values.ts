/*
 * Inputs travel as they do to a Web Worker. Results are only JSON, Blobs and bytes, because the
 * richer format lets values share parts: a short text could become gigabytes when it is stored.
 */
import { refuse } from '../../client/arguments.ts'
import { isBinary, isBlob, tagOf } from '../values/binary.ts'
import { type Binary, SentFile } from '../values/copier.ts'
import { toPageText } from '../values/page-text.ts'
import { fromText } from '../values/value-text.ts'
import type { Parcel } from './guest-channel.ts'

export const RESULT_TEXT_BYTES_MAX: number = 1024 * 1024
const DEPTH_MAX = 64
/** Smaller bytes of an input travel within its text. */
const SEPARATE_BYTES_MIN = 1024
/** The only key of an object that stands for a part. */
const PART = 'tabkeeper:part'

export function packInput(input: unknown): Parcel {
  const parts: Binary[] = []
  const take = (content: Binary): SentFile | undefined =>
    isBlob(content) || content.byteLength >= SEPARATE_BYTES_MIN ? new SentFile(parts.push(content)) : undefined
  return { text: toPageText('input', input, take), parts }
}

export const unpackInput = ({ text, parts }: Parcel): unknown => fromText(text, parts)

/** Throws BadArguments if a result is not made of JSON values, Blobs and bytes. */
export function packResults(results: readonly unknown[]): Parcel {
  const parts: Binary[] = []
  const replace = (_: string, value: unknown): unknown => {
    if (typeof value === 'object' && value !== null && (isBlob(value) || isBinary(value)))
      return { [PART]: parts.push(value as Binary) - 1 }
    const tag = tagOf(value)
    if (/^(Undefined|Null|Boolean|String|Array|Object)$/.test(tag) || Number.isFinite(value)) return value
    throw refuse('result', `of a guest may only have JSON values, Blobs and bytes, and it has a ${tag}`)
  }
  // An object for each result keeps `undefined` apart from `null`.
  const wrapped = results.map((value) => ({ value }))
  return { text: JSON.stringify(wrapped, replace), parts }
}

/** Throws if a guest has sent anything else than `packResults` makes. Time and memory are linear. */
export function unpackResults({ text, parts }: Parcel): unknown[] {
  const unused = new Map<unknown, Binary>(parts.entries())
  const restore = (value: unknown, depth: number): unknown => {
    if (typeof value !== 'object' || value === null) return value
    if (depth > DEPTH_MAX) throw new Error(`a result with more than ${DEPTH_MAX} levels`)
    const fields = value as Record<string, unknown>
    if (PART in fields) {
      const part = unused.get(fields[PART])
      if (!unused.delete(fields[PART])) throw new Error('a result with a file that is missing')
      return part
    }
    for (const key of Object.keys(fields)) fields[key] = restore(fields[key], depth + 1)
    return fields
  }
  return (restore(JSON.parse(text), 0) as readonly { readonly value?: unknown }[]).map(({ value }) => value)
}
