import { blocksOf } from '../fixtures/documents.ts'
import { run, start, testExamples } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'

const [JOB = '', LOCK = ''] = blocksOf('test/browser/readme.spec.ts', 'README.md', 2)

const SQUARES = '1,4,9,16,25,36,49,64'
const WORK = [1, 2, 3, 4, 5, 6, 7, 8].map((n) => `this tab squares ${n}`)
const hurried = (program: string): string => program.replace('2000', '20')

testExamples('readme.spec.ts', 'README.md', [[...WORK, SQUARES], ['invoice 1']], {
  again: { 1: [SQUARES], 2: ['invoice 2'] },
  change: hurried,
})

test("an edited number of the README's job gets a new result", async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  expect((await run(page, hurried(JOB))).at(-1)).toBe(SQUARES)
  expect((await run(page, hurried(JOB).replace('7, 8', '7, 9'))).at(-1)).toBe('1,4,9,16,25,36,49,81')
})

test("two tabs share the README's job, and one finishes it when the other closes", {
  tag: ['@story', '@gate'],
}, async ({ tabs }) => {
  const [first, second] = (await tabs(2)) as [Page, Page]
  for (const page of [first, second]) {
    await start(page, JOB)
    await page.waitForFunction(() => window.printed.length > 0)
  }
  await first.close()
  await second.evaluate(() => window.programEnded)
  const printed = await second.evaluate(() => window.printed)
  expect(printed[0]).toMatch(/^this tab squares [2-8]$/)
  expect(printed.at(-1)).toBe(SQUARES)
})

test("tabs that take the README's lock together get different numbers", async ({ tabs }) => {
  const printed = await Promise.all((await tabs(2)).map((page) => run(page, LOCK)))
  expect(printed.flat().sort()).toEqual(['invoice 1', 'invoice 2'])
})
