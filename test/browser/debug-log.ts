// Collects the library's debug log from the pages of the running test, and from their workers.

/** How many of its last lines are printed for each page. */
const LINES_PER_PAGE = 40

/** Runs in each page before its own scripts. */
export const SWITCH_ON = 'try { localStorage.TABKEEPER_DEBUG = 1 } catch {}'

/** The lines of each page. Null outside of a test, as in a benchmark. */
let pages: Map<unknown, string[]> | null = null

export const isCollecting = (): boolean => pages !== null

export function collect(page: unknown, text: string): void {
  if (pages === null || !/^tabkeeper:\w/.test(text)) return
  const lines = pages.get(page) ?? []
  pages.set(page, lines)
  lines.push(`${new Date().toISOString().slice(11, 23)} ${text}`)
}

/** Collects while `test` runs. Returns the whole log, and the end of each page's part. */
export async function collecting(test: () => Promise<void>): Promise<{ whole: string; end: string }> {
  const all = new Map<unknown, string[]>()
  pages = all
  await test()
  pages = null
  const from = (first: number): string =>
    [...all.values()].map((lines, i) => `Debug log of page ${i + 1}:\n${lines.slice(first).join('\n')}`).join('\n')
  return { whole: from(0), end: from(-LINES_PER_PAGE) }
}
