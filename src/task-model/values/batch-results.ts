// Takes the stored results of a batch apart without decoding them, for a job that reuses some of
// them. Decoding and encoding would cost more than all other work of such a job.
import { fromUtf8 } from '../../base/bytes.ts'
import { SentFile } from './copier.ts'
import { filesOf, TEXT_FILE } from './file-part.ts'
import { type EncodedItem, encodeItem, itemOf } from './item.ts'
import { PACK_FILE, readPackItems } from './pack.ts'
import { fromMarkedText, hasFiles, isJsonText, type Value, valueWithFiles } from './value.ts'
import { toText } from './value-text.ts'

/**
 * Returns the value to fetch in place of a batch's own. If that is one pack, the fetch returns the
 * pack as a Blob. If it is one text, the fetch returns the text. Otherwise it returns the results.
 */
export function undecoded(value: Value): Value {
  const [part, other] = filesOf(value)
  if (other !== undefined || (part?.as !== PACK_FILE && part?.as !== TEXT_FILE)) return value
  const as = part.as === PACK_FILE ? 'Blob' : TEXT_FILE
  return valueWithFiles([{ ...part, as }], toText('result', new SentFile(1)).text)
}

/** Resolves with a batch's results. If its value has files, `fetched` comes from `undecoded`. */
export async function resultItems(value: Value, fetched: unknown): Promise<readonly EncodedItem[]> {
  const stored = hasFiles(value) ? fetched : fromUtf8(value.bytes)
  if (Array.isArray(stored)) return encodeAll(stored)
  if (typeof stored !== 'string') return (await readPackItems(stored as Blob)).items
  return isJsonText(stored) ? splitJsonArray(stored).map((text) => itemOf(text)) : encodeAll(fromMarkedText(stored))
}

const encodeAll = (results: unknown): EncodedItem[] =>
  Array.from(results as unknown[], (result) => encodeItem('result', result, false))

const QUOTE = 0x22
const COMMA = 0x2c
const BACKSLASH = 0x5c
const OPENING_BRACKET = 0x5b
const CLOSING_BRACKET = 0x5d
const OPENING_BRACE = 0x7b
const CLOSING_BRACE = 0x7d

/** Returns the text of each element of an array in JSON without white space. */
export function splitJsonArray(json: string): string[] {
  const elements: string[] = []
  const end = json.length - 1
  let from = 1
  let depth = 0
  let isInString = false
  for (let at = from; at < end; at++) {
    const code = json.charCodeAt(at)
    if (code === QUOTE) isInString = !isInString
    else if (code === BACKSLASH) at++
    else if (isInString) continue
    else if (code === OPENING_BRACKET || code === OPENING_BRACE) depth++
    else if (code === CLOSING_BRACKET || code === CLOSING_BRACE) depth--
    else if (code === COMMA && depth === 0) {
      elements.push(json.slice(from, at))
      from = at + 1
    }
  }
  if (from < end) elements.push(json.slice(from, end))
  return elements
}
