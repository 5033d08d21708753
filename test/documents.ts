import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

const top = fileURLToPath(new URL('..', import.meta.url))

export interface CodeBlock {
  /** The document's path in the project. */
  readonly document: string
  /** The line of its opening fence, counted from 1. */
  readonly line: number
  readonly language: string
  readonly code: string
  /**
   * The test that runs the code, by a comment `<!-- runs in TEST -->` in the line before the block.
   * `null` if there is no such comment.
   */
  readonly test: string | null
}

/** The documents with code that readers copy, by their paths in the project. */
export const COPIED_FROM: readonly string[] = [
  'README.md',
  'examples/README.md',
  'docs/demo.md',
  ...readdirSync(`${top}docs/guides`).map((name) => `docs/guides/${name}`),
]

export function codeBlocks(document: string): readonly CodeBlock[] {
  const text = readFileSync(top + document, 'utf8')
  const blocks = text.matchAll(/(?:^<!-- runs in (\S+) -->\n)?^```(\w*)\n(.*?)^```$/gms)
  return [...blocks].map(({ 0: block, 1: test = null, 2: language = '', 3: code = '', index }) => {
    const line = text.slice(0, index + block.indexOf('```')).split('\n').length
    return { document, line, language, code, test }
  })
}

/**
 * The code of the blocks that this test has to run, by the comments in a document. Throws if their
 * number is not `count`, so that a new block cannot be forgotten.
 */
export function blocksOf(test: string, document: string, count: number): readonly string[] {
  const found = codeBlocks(document).filter((block) => block.test === test)
  if (found.length !== count)
    throw new Error(`${test} runs ${count} blocks of ${document}, which says that it runs ${found.length}.`)
  return found.map(({ code }) => code)
}

/** The code of every `@example` in the docstrings of `src`. */
export function docstringExamples(): readonly CodeBlock[] {
  const sources = readdirSync(`${top}src`, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ts'))
  return sources.sort().flatMap((name) => {
    const document = `src/${name.replaceAll('\\', '/')}`
    const text = readFileSync(top + document, 'utf8')
    return [...text.matchAll(/@example\b.*?```(\w+)\n(.*?) *\* ```/gs)].map(
      ({ 1: language = '', 2: body = '', index }) => ({
        document,
        line: text.slice(0, index).split('\n').length,
        language,
        code: body.replace(/^ *\* ?/gm, ''),
        test: 'test/browser/docstrings.spec.ts',
      }),
    )
  })
}
