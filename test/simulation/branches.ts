import { readFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'

/** Functions, and the blocks within them that may or may not run, as V8 counts them. */
export interface Branches {
  readonly total: number
  /**
   * The branches that never ran: the file, and the line on which each begins. If several begin on
   * equal lines, they are numbered.
   */
  readonly missed: readonly string[]
}

/**
 * Finds out which branches in the files of a folder run during `what`. What ran earlier is not
 * counted, so no function of these files may have been called before.
 */
export async function branchesOf(folder: URL, what: () => Promise<void>): Promise<Branches> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  await what()
  const { result } = await session.post('Profiler.takePreciseCoverage')
  let total = 0
  const missed: string[] = []
  for (const { url, functions } of result) {
    if (!url.startsWith(folder.href)) continue
    const source = readFileSync(fileURLToPath(url), 'utf8')
    for (const { ranges } of functions) {
      // The module itself is no branch.
      if (ranges[0]?.startOffset === 0) continue
      total += ranges.length
      for (const range of ranges) if (range.count === 0) missed.push(`${basename(url)}: ${lineOf(source, range)}`)
    }
  }
  session.disconnect()
  return { total, missed: numbered(missed.sort()) }
}

/** Returns a branch's first line. Node replaces types with spaces, which keeps the offsets. */
function lineOf(source: string, { startOffset, endOffset }: Profiler.CoverageRange): string {
  // A block's opening bracket belongs to the line of its condition. The first statement inside
  // identifies the block better.
  const at = startOffset + (/^[{\s]*/.exec(source.slice(startOffset, endOffset))?.[0].length ?? 0)
  return source.slice(source.lastIndexOf('\n', at) + 1, source.indexOf('\n', at)).trim()
}

function numbered(lines: readonly string[]): string[] {
  const seen = new Map<string, number>()
  return lines.map((line) => {
    const count = (seen.get(line) ?? 0) + 1
    seen.set(line, count)
    return count === 1 ? line : `${line} (${count})`
  })
}
