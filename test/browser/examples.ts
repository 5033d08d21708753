import { transformSync } from 'rolldown/utils'
import { blocksOf, codeBlocks } from '../fixtures/documents.ts'
import { expect, type Page, test } from './fixtures.ts'

declare global {
  interface Window {
    /** What the program of `start` has printed so far. */
    printed: string[]
    /** Settles as that program does. */
    programEnded: Promise<void>
  }
}

/** A module of a document, such as jobs.js, says its name in its first line. */
const moduleName = (code: string): string | undefined => /^\/\/ (\S+\.[jt]s)\n/.exec(code)?.[1]

/** Compiles a TypeScript example, and restores the quotes by which `start` finds its imports. */
export const withoutTypes = (code: string): string =>
  transformSync('example.ts', code).code.replace(/"(tabkeeper|\.\/[\w.]+)"/g, "'$1'")

/** Starts a program as a document has it. What it takes for granted are properties of `window`. */
export const start = (page: Page, program: string, modules: readonly string[] = []): Promise<void> =>
  page.evaluate(
    ([body, files]) => {
      const library = `${location.origin}/src/index.ts`
      const addressOf = (name: string): string => {
        const code = files.find((text) => text.startsWith(`// ${name}\n`))
        if (code === undefined) throw new Error(`The document has no module ${name}.`)
        const type = 'text/javascript'
        return URL.createObjectURL(new Blob([code.replace("'tabkeeper'", JSON.stringify(library))], { type }))
      }
      const runnable = body
        .replace(/import \{ (.*) \} from 'tabkeeper'/, 'const { $1 } = window.tabkeeper')
        .replace(/new URL\('\.\/(.*)', import\.meta\.url\)/, (_, name) => JSON.stringify(addressOf(name)))
      window.printed = []
      const log = (...words: unknown[]) => window.printed.push(words.map(String).join(' '))
      window.programEnded = new Function('console', `return (async () => { ${runnable}\n })()`)({ ...console, log })
      // Its failure is reported to the test that awaits it.
      window.programEnded.catch(() => undefined)
    },
    [program, modules] as const,
  )

/** What the program prints; rejects as the program does. */
export async function run(page: Page, program: string, modules: readonly string[] = []): Promise<string[]> {
  await start(page, program, modules)
  return page.evaluate(async () => {
    await window.programEnded
    return window.printed
  })
}

/**
 * Runs a document's programs as a reader would: each in a page with an ensemble of its own, and once
 * more after a reload, when what the first run wrote is still there.
 *
 * @param spec the file that calls this: the document says of each block in which test it runs
 * @param printed what each program prints
 */
export function testExamples(
  spec: string,
  document: string,
  printed: readonly (readonly string[])[],
  {
    /** What a program prints the second time, by its number, where that differs. */
    again = {} as Readonly<Record<number, readonly string[]>>,
    /** Makes a source fit for a test. */
    change = (source: string) => source,
    /** Makes a printed line comparable. */
    same = (line: string) => line,
  } = {},
): void {
  const isModule = (code: string): boolean => moduleName(code) !== undefined
  const count = codeBlocks(document).filter(({ code }) => isModule(code)).length + printed.length
  const blocks = blocksOf(`test/browser/${spec}`, document, count)
  const modules = blocks.filter(isModule).map(change)

  const tag = document === 'README.md' ? ['@story', '@smoke'] : []

  for (const [i, code] of blocks.filter((one) => !isModule(one)).entries()) {
    test(`example ${i + 1} of ${document} does what it says, and again after a reload`, { tag }, async ({ tabs }) => {
      const [page] = await tabs(1)
      if (page === undefined) throw new Error('no page')
      expect((await run(page, change(code), modules)).map(same)).toEqual(printed[i])
      await page.reload()
      await page.waitForFunction(() => window.tabkeeper !== undefined)
      expect((await run(page, change(code), modules)).map(same)).toEqual(again[i + 1] ?? printed[i])
    })
  }
}
