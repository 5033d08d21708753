import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'
import { anyWhiteSpace, fileOf } from '../../simulation/mutant.ts'
import { MUTANTS } from '../../simulation/mutants.ts'

it.each(MUTANTS.map((mutant) => [mutant.name, mutant] as const))(
  'the source text that the mutant %s replaces exists exactly once',
  (_, { edits }) => {
    for (const { file, find } of edits) {
      const text = readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')
      expect([find, text.match(anyWhiteSpace(find))?.length]).toEqual([find, 1])
    }
  },
)

it('no two mutants have the same name', () => {
  const names = MUTANTS.map(({ name }) => name)
  expect(names.filter((name, at) => names.indexOf(name) !== at)).toEqual([])
})

it('the scenario or the test file that each mutant names exists', () => {
  for (const mutant of MUTANTS)
    if (mutant.harness === 'scenario' || mutant.harness === 'test') expect(() => fileOf(mutant)).not.toThrow()
})
