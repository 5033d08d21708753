// Turns the keys of a job's inputs into their stored form, and refuses a key that is ambiguous.
import { sha256 } from '@noble/hashes/sha2.js'
import { equalBytes, toBase64Url, utf8 } from '../../base/bytes.ts'
import { abortError } from '../../client/abort.ts'
import { refuse } from '../../client/arguments.ts'
import { readSlice } from '../../files/read-slice.ts'
import { fnv1a } from '../../recipes/hash.ts'
import { pathOf } from '../../task-model/values/binary.ts'
import { decodeItem, type EncodedItem, encodeItem } from '../../task-model/values/item.ts'
import type { KeyedInput } from '../copy-options.ts'
import { areEqualValues } from './equal-values.ts'
import { mix, outlineOf } from './input-digest.ts'

/** What identifies the inputs of a call with `key`, by index. */
export interface InputKeys {
  /** The stored form of each key. */
  readonly keys: readonly string[]
  /** The digest of each input. The key stands for the content of its files, so none is read. */
  readonly digests: readonly number[]
}

const KEY_BYTES = 18
/** How many bytes of a file are compared at a time. */
const SLICE_BYTES: number = 2 * 1024 * 1024

/**
 * Returns the first 144 bits of the key's SHA-256. The key is hashed as JSON, because UTF-8 would
 * give all lone surrogates the same bytes. Every release must compute the same result.
 */
export const storedKey = (key: string): string => toBase64Url(sha256(utf8(JSON.stringify(key))).subarray(0, KEY_BYTES))

/** Rejects with BadArguments if a key is no string, or belongs to two different inputs. */
export async function keysOf(inputs: readonly KeyedInput[], signal: AbortSignal | undefined): Promise<InputKeys> {
  const itemAt = (index: number): EncodedItem => encodeItem(`inputs[${index}]`, inputs[index]?.copy, false)
  const keys: string[] = []
  const digests: number[] = []
  const firstWithKey = new Map<string, number>()
  for (const [index, { key }] of inputs.entries()) {
    if (typeof key !== 'string') {
      const what = key instanceof Promise ? 'a promise: compute the keys first, and look them up by index' : typeof key
      throw refuse('key', `must return a string, but for inputs[${index}] it has returned ${what}`)
    }
    const item = itemAt(index)
    const stored = storedKey(key)
    keys.push(stored)
    digests.push(mix(outlineOf(item), fnv1a(stored)))
    const first = firstWithKey.get(stored)
    if (first === undefined) firstWithKey.set(stored, index)
    else if (!(await areEqualItems(itemAt(first), item, signal))) {
      const shown = JSON.stringify(key.slice(0, 200))
      throw refuse(
        'key',
        `is ${shown} for both inputs[${first}] and inputs[${index}], which differ: include what tells them apart`,
      )
    }
  }
  return { keys, digests }
}

async function areEqualItems(a: EncodedItem, b: EncodedItem, signal: AbortSignal | undefined): Promise<boolean> {
  const files: (readonly [Blob, Blob])[] = []
  if (!areEqualValues(decodeItem(a), decodeItem(b), (one, other) => files.push([one, other]))) return false
  for (const [one, other] of files) if (!(await areEqualFiles(one, other, signal))) return false
  return true
}

/** The date is ignored, because `new File` sets it to the present. */
async function areEqualFiles(a: Blob, b: Blob, signal: AbortSignal | undefined): Promise<boolean> {
  if (a === b) return true
  if (a.size !== b.size || a.type !== b.type || (a as File).name !== (b as File).name || pathOf(a) !== pathOf(b))
    return false
  for (let from = 0; from < a.size; from += SLICE_BYTES) {
    if (signal?.aborted) throw abortError(signal)
    const to = Math.min(a.size, from + SLICE_BYTES)
    if (!equalBytes(await readSlice(a, from, to), await readSlice(b, from, to))) return false
  }
  return true
}
