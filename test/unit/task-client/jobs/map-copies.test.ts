// `map` copies the inputs of a collection at the call, as `addAll` does.
import { afterEach, expect, test } from 'vitest'
import { TestEnsemble } from '../../../../src/testing/index.ts'

let ensemble: TestEnsemble
afterEach(() => ensemble.close())

interface Row {
  text: string
  readonly bytes: Uint8Array
}

test.each([
  ['an array', (rows: Row[]) => rows],
  ['a Set', (rows: Row[]) => new Set(rows)],
])('the rows of %s arrive as they were at the call', async (_, collect) => {
  ensemble = new TestEnsemble()
  const queue = (await ensemble.open()).queue('rows')
  await queue.worker({ send: ({ text, bytes }: Row) => `${text}${bytes.at(-1)}` })
  const rows = ['a', 'b', 'c'].map((text) => ({ text, bytes: new Uint8Array(1000).fill(7) }))
  const mapping = queue.map('send', collect(rows))
  for (const row of rows) {
    row.text = ''
    row.bytes.fill(0)
  }
  expect(await (await mapping).result()).toEqual(['a7', 'b7', 'c7'])
})
