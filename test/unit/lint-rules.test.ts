import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

interface Module {
  readonly pure?: boolean
  readonly clockless?: boolean
}
const modules = Object.entries(
  (JSON.parse(read('modules.json')) as { readonly modules: Record<string, Module> }).modules,
)

/** The modules of src/ to which a rule of our own applies, by the pattern in its file. */
const modulesOf = (rule: string): string[] =>
  (/src\/\(\?:([\w|]+)\)/.exec(read(`scripts/${rule}.grit`))?.[1] ?? '').split('|').sort()

test('the rule against clocks and random numbers applies to every module that may use none', () => {
  const deterministic = modules.flatMap(([name, { pure, clockless }]) => (pure || clockless ? [name] : []))
  expect(modulesOf('entropy')).toEqual(deterministic.sort())
})

test('the rule against functions that browsers lack applies to every module but that of Node', () => {
  expect(modulesOf('browsers')).toEqual(modules.flatMap(([name]) => (name === 'node' ? [] : [name])).sort())
})
