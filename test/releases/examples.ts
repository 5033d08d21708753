// The examples of released documents. Each must keep running, also after the documents change.

import { readFileSync } from 'node:fs'
import { COPIED_FROM, codeBlocks } from '../documents.ts'
import { RELEASES } from './releases.ts'

/**
 * All examples by name, such as `4eae6bf4 data.md 2` for the second block of that document in that
 * release.
 */
const EXAMPLES: ReadonlyMap<string, string> = new Map(
  RELEASES.flatMap((release) =>
    readFileSync(new URL(`${release}/examples.md`, import.meta.url), 'utf8')
      .split(/^## (?:docs\/guides\/)?(?=\S+\.md$)/m)
      .flatMap((section) =>
        [...section.matchAll(/^```\w*\n(.*?)^```$/gms)].map(
          ([, code = ''], at) => [`${release} ${section.split('\n', 1)[0]} ${at + 1}`, code] as const,
        ),
      ),
  ),
)

export function exampleOf(name: string): string {
  const code = EXAMPLES.get(name)
  if (code === undefined) throw new Error(`There is no example ${name}.`)
  return code
}

const withoutLayout = (code: string): string =>
  code
    .replace(/(\/\/|#) .*/g, '')
    .replace(/\s+/g, ' ')
    .trim()

/**
 * Returns the names of the released examples that no test runs: they are neither in today's
 * documents, whose blocks all run, nor equal to one of `tested`.
 */
export function untestedExamples(tested: readonly string[]): readonly string[] {
  const today = COPIED_FROM.flatMap(codeBlocks).flatMap(({ language, code }) =>
    language === 'sh' ? [code, ...code.split('\n')] : [code],
  )
  const known = new Set([...today, ...tested.map(exampleOf)].map(withoutLayout))
  return [...EXAMPLES].filter(([, code]) => !known.has(withoutLayout(code))).map(([name]) => name)
}
