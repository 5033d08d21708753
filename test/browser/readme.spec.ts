import { blocksOf } from '../fixtures/documents.ts'
import { run, testExamples } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'

const [JOB = '', LOCK = ''] = blocksOf('test/browser/readme.spec.ts', 'README.md', 2)

testExamples('readme.spec.ts', 'README.md', [['4, 2'], ['invoice 1']], { again: { 2: ['invoice 2'] } })

test("an edited text of the README's job gets a new result, even with the same length", async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  expect(await run(page, JOB)).toEqual(['4, 2'])
  expect(await run(page, JOB.replace("'to be'", "'a b c'"))).toEqual(['4, 3'])
})

test("tabs that take the README's lock together get different numbers", async ({ tabs }) => {
  const printed = await Promise.all((await tabs(2)).map((page) => run(page, LOCK)))
  expect(printed.flat().sort()).toEqual(['invoice 1', 'invoice 2'])
})
