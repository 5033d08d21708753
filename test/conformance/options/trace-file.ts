// Formats the files in traces/. Each case is a paragraph: its name, and then an indented line for
// each observation.
import { type Observed, TIMES } from './trace.ts'

/** Two times count as equal within this many milliseconds, which is 20 round trips. */
const TOLERANCE = 40

const byName = ([one]: [string, unknown], [other]: [string, unknown]): number => (one < other ? -1 : 1)

/** Like JSON, but it sorts keys, and keeps `undefined`, `NaN` and `Infinity`. */
function formatValue(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value !== 'object' || value === null) return String(value)
  if (Array.isArray(value)) return `[${value.map(formatValue).join(', ')}]`
  if (Object.getPrototypeOf(value) !== Object.prototype) throw new Error(`Summarize ${value} before you record it.`)
  const entries = Object.entries(value).sort(byName)
  return `{${entries.map(([key, one]) => `${key}: ${formatValue(one)}`).join(', ')}}`
}

/** Replaces each time that is within the tolerance of the recorded one by the recorded one. */
function alignTimes(times: readonly number[], recorded: readonly number[]): number[] {
  return times.map((time, at) => {
    const before = recorded[at]
    return before !== undefined && Math.abs(time - before) <= TOLERANCE ? before : time
  })
}

function formatCase(title: string, observed: Observed, recordedLines: readonly string[]): string {
  const lines = Object.entries(observed)
    .sort(byName)
    .map(([name, value]) => {
      const start = `  ${name} = `
      const recorded = recordedLines.find((line) => line.startsWith(start))
      if (!name.startsWith(TIMES) || recorded === undefined) return start + formatValue(value)
      return start + formatValue(alignTimes(value as number[], JSON.parse(recorded.slice(start.length))))
    })
  return [title, ...lines].join('\n')
}

/**
 * Returns the text of a file, given the observations of each case and the file's present text. The
 * two texts are equal unless an outcome has changed, or a time has moved by more than the tolerance.
 */
export function formatTraces(cases: ReadonlyMap<string, Observed>, recorded: string): string {
  const paragraphs = recorded.split('\n\n').map((paragraph) => paragraph.split('\n'))
  const recordedCases = new Map(paragraphs.map(([title, ...lines]) => [title, lines]))
  const texts = [...cases].map(([title, observed]) => formatCase(title, observed, recordedCases.get(title) ?? []))
  return `${texts.join('\n\n')}\n`
}
