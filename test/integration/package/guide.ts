import { readFileSync } from 'node:fs'

const guide = readFileSync(new URL('../../../docs/reference/frameworks.md', import.meta.url), 'utf8')

/** The code in the guide about frameworks that is the first group of the pattern. */
export function ofGuide(pattern: RegExp): string {
  const found = pattern.exec(guide)?.[1]
  if (found === undefined) throw new Error(`The guide about frameworks has nothing like ${pattern}.`)
  return found
}
