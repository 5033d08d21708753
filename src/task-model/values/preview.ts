import { tagOf } from './binary.ts'
import { fileName, TEXT_FILE } from './file-part.ts'
import { partsOf } from './files.ts'
import { withFiles } from './outgoing.ts'
import { fromValue, hasFiles, splitFiles, type Value } from './value.ts'

const LENGTH_MAX = 2000

/** Formats a task's input or result as human-readable text. Files are named, not fetched. */
export function previewOf(value: Value): string {
  // `parts` has the metadata of the value's files. A TEXT_FILE holds the whole serialized value,
  // which was too large to store inline.
  const parts = hasFiles(value) ? partsOf(value) : null
  const last = parts?.at(-1)
  if (last?.as === TEXT_FILE) return `<${last.size} bytes, stored as a file>`
  const shown = parts
    ? withFiles(
        splitFiles(value).text,
        parts.map((part) => `<${fileName(part)}>`),
      )
    : fromValue(value)
  const seen = new Set<unknown>()
  const text = JSON.stringify(shown, (_, part: unknown) => {
    if (typeof part === 'bigint') return `${part}n`
    if (typeof part === 'number' && !Number.isFinite(part)) return `<${part}>`
    if (typeof part !== 'object' || part === null) return part
    if (seen.has(part)) return '<as above>'
    seen.add(part)
    if ('byteLength' in part && tagOf(part) !== 'Object') return `<${tagOf(part)} of ${part.byteLength} bytes>`
    return part instanceof Map || part instanceof Set ? [...part] : part instanceof Error ? String(part) : part
  })
  return text === undefined ? 'undefined' : text.length > LENGTH_MAX ? `${text.slice(0, LENGTH_MAX - 1)}…` : text
}
