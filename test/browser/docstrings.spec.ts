import { transformWithOxc } from 'vite'
import { docstringExamples } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, test } from './fixtures.ts'

test('every example in a docstring runs to its end, each in a new ensemble @slow', async ({ tabs }) => {
  const [page] = await tabs(1)
  if (page === undefined) throw new Error('no page')
  const examples = docstringExamples()
  expect(examples.length).toBeGreaterThan(40)
  const failures: string[] = []
  for (const [i, { document, line, code }] of examples.entries()) {
    const source = `async function example() { ${code} }`
    const program = `const { Keeper } = window.tabkeeper
      const keeper = await Keeper.open({ ensemble: 'example-${i}' })
      ${(await transformWithOxc(source, 'example.ts', { target: 'es2022' })).code}
      const late = new Promise((_, reject) => setTimeout(reject, 60_000, new Error('It does not end.')))
      await Promise.race([example(), late]).finally(() => keeper.close())`
    await run(page, program).catch((error) => failures.push(`${document}:${line}: ${error.message}`))
  }
  expect(failures).toEqual([])
})
