// The stored form of a cell's value: JSON if that can represent it, so that other programs can read
// the node. Otherwise it is `#` and tagged JSON, which no reader mistakes for JSON.
import { textOrEmpty } from '../base/bytes.ts'
import { checkJsonPart, DEPTH_MAX, writeJson } from './json.ts'
import { needsTag, tagged, withoutTags } from './tagged-json.ts'

const MARK = '#'

/** Throws as `toJson` does, except for Dates, non-finite numbers and undefined array items. */
export function toCellText(value: unknown): string {
  let isJson = true
  const text = writeJson(value, 'value', (part, key, holder) => {
    if (!needsTag(part, holder)) return checkJsonPart('value', key, part, holder)
    isJson = false
    return null
  })
  return isJson ? text : MARK + writeJson(value, 'value', (part, _, holder) => tagged(part, holder))
}

/** Parses data that any page may have written. Returns undefined if it is missing or malformed. */
export function fromCellData(data: Uint8Array | string | null): unknown {
  try {
    const text = typeof data === 'string' ? data : textOrEmpty(data)
    return text.startsWith(MARK) ? withoutTags(JSON.parse(text.slice(MARK.length)), DEPTH_MAX) : JSON.parse(text)
  } catch {
    return undefined
  }
}
