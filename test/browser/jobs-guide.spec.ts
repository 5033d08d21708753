import { blocksOf } from '../fixtures/documents.ts'
import { start, testExamples, withoutTypes } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'

testExamples('jobs-guide.spec.ts', 'docs/guides/jobs.md', [['3 2 1'], ['0 ROSES', '1 VIOLETS']], {
  again: { 2: ['resuming', '0 ROSES', '1 VIOLETS'] },
  change: withoutTypes,
})

test("the guide's bar shows the progress, and its button cancels the job", async ({ tabs }) => {
  const [program = ''] = blocksOf('test/browser/jobs-guide.spec.ts', 'docs/guides/jobs.md', 2)
  const lastItemHangs = program.replace('setTimeout(resolve, 500)', "line === 'f' || resolve()")
  const [page] = (await tabs(1)) as [Page]
  await start(page, withoutTypes(lastItemHangs))
  await expect(page.getByRole('progressbar')).toHaveJSProperty('position', 2 / 3)
  await page.getByRole('button', { name: 'Cancel' }).click()
  await page.evaluate(() => window.programEnded)
  expect(await page.evaluate(() => window.printed)).toEqual(['cancelled'])
})

testExamples('jobs-guide.spec.ts', 'docs/reference/jobs.md', [
  ['the first has 3', '3 2 1', '6'],
  ['Invoice.pdf 0 of 3'],
  ['eins zwei'],
  ['3 5'],
  ['ONE TWO SIX'],
])
