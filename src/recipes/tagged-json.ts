// Writes Dates, non-finite numbers and undefined array items into JSON, as strings that begin with
// `#`: `#Date:2030-05-01T00:00:00.000Z`, `#NaN`. A string that begins with `#` gets a second one.
// The format has no references, so a short text never expands into a large value.
import { isDate } from './json.ts'

const MARK = '#'
const DATE = '#Date:'
const CONSTANTS = new Map<string, unknown>([
  ['#NaN', Number.NaN],
  ['#Infinity', Infinity],
  ['#-Infinity', -Infinity],
  ['#-0', -0],
  ['#undefined', undefined],
])

/** True if JSON would turn this part of `holder` into a string or null. */
export const needsTag = (part: unknown, holder: object): boolean =>
  typeof part === 'number' ? !Number.isFinite(part) : part === undefined ? Array.isArray(holder) : isDate(part)

/** Returns the string that stands for this part of `holder`, or the part if it needs none. */
export function tagged(part: unknown, holder: object): unknown {
  if (typeof part === 'string') return part.startsWith(MARK) ? MARK + part : part
  if (isDate(part)) return DATE + new Date(Number(part)).toJSON()
  if (Object.is(part, -0)) return '#-0'
  return needsTag(part, holder) ? MARK + part : part
}

/** The inverse of `tagged`, for a string. Throws unless `tagged` could have returned it. */
function untagged(text: string): unknown {
  if (!text.startsWith(MARK)) return text
  if (text.startsWith(MARK, 1)) return text.slice(1)
  if (CONSTANTS.has(text)) return CONSTANTS.get(text)
  const date = new Date(text.slice(DATE.length))
  if (text !== DATE + date.toJSON()) throw new Error('a value with an unknown tag')
  return date
}

/**
 * Replaces the tags in the result of `JSON.parse`, in place. Throws if it has more than `levelsMax`
 * levels. `restore` may return a replacement for an object.
 */
export function withoutTags(
  parsed: unknown,
  levelsMax: number,
  restore?: (fields: Readonly<Record<string, unknown>>) => unknown,
): unknown {
  const visit = (value: unknown, level: number): unknown => {
    if (typeof value === 'string') return untagged(value)
    if (typeof value !== 'object' || value === null) return value
    if (level > levelsMax) throw new Error(`a value with more than ${levelsMax} levels`)
    const fields = value as Record<string, unknown>
    const restored = restore?.(fields)
    if (restored !== undefined) return restored
    for (const key of Object.keys(fields)) fields[key] = visit(fields[key], level + 1)
    return fields
  }
  return visit(parsed, 1)
}
