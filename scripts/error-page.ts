// Writes the tables of docs/reference/errors.md from the comments in src/base/errors.ts.
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const SOURCE = new URL('../src/base/errors.ts', import.meta.url)
const PAGE = new URL('../docs/reference/errors.md', import.meta.url)

interface Code {
  readonly name: string
  readonly meaning: string
  readonly remedy: string
}

/** The codes between two lines of the source, each with the comment above it. */
function codesBetween(source: string, from: string, to: string): readonly Code[] {
  const start = source.indexOf(from)
  const part = source.slice(start, source.indexOf(to, start))
  return [...part.matchAll(/\/\*\*((?:(?!\*\/)[\s\S])+)\*\/\s+(?:\| ')?(\w+)/g)].map(([, comment = '', name = '']) => {
    const text = comment
      .replace(/\n\s*\*/g, ' ')
      .replace(/\s+/g, ' ')
      .trim()
    const [, meaning = '', remedy = ''] = /^(.*?\.)(?: (.*))?$/.exec(text) ?? []
    return { name, meaning, remedy }
  })
}

const table = (codes: readonly Code[]): string =>
  [
    '| Code | What it means | What to do |',
    '| --- | --- | --- |',
    ...codes.map(({ name, meaning, remedy }) => `| \`${name}\` | ${meaning} | ${remedy} |`),
  ].join('\n')

/** The page as it must be now: what stands between two marks is made anew. */
export function errorPage(page = readFileSync(PAGE, 'utf8')): string {
  const source = readFileSync(SOURCE, 'utf8')
  const tables = {
    own: table(codesBetween(source, 'export type LocalCode', 'export type ErrorCode')),
    zookeeper: table(codesBetween(source, 'export const ERROR_CODES', '} as const')),
  }
  return page.replace(
    /(<!-- codes: (own|zookeeper) -->\n)[\s\S]*?(\n<!-- end -->)/g,
    (_, begin: string, name: keyof typeof tables, end: string) => begin + tables[name] + end,
  )
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(PAGE, errorPage())
