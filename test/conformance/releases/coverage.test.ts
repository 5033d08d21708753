// Checks that each option in the API report has a case or a reason, and how cases are compared.
import { expect, test } from 'vitest'
import { apiOptions, optionsIn } from './api-options.ts'
import { differences } from './compare.ts'
import { unintended } from './intended.ts'
import { ALL_CASES } from './options.ts'
import { WITHOUT_CASE } from './without-case.ts'

const options = apiOptions()
const varied = new Set(ALL_CASES.flatMap(({ option }) => option ?? []))
const excused = new Set(
  WITHOUT_CASE.flatMap(({ options }) =>
    Object.entries(options).flatMap(([owner, keys]) => keys.split(/\s+/).map((key) => `${owner} ${key}`)),
  ),
)

test('each option in the API report has a case, or a reason in without-case.ts', () => {
  const missing = options.filter(
    ({ name, declared }) => !(varied.has(name) || excused.has(name) || excused.has(declared)),
  )
  expect(missing.map(({ name, declared }) => (name === declared ? name : `${name} (${declared})`))).toEqual([])
})

test('each case varies an option in the API report', () => {
  expect([...varied].filter((one) => !options.some(({ name }) => name === one))).toEqual([])
})

test('each reason is for an option in the API report that has no case', () => {
  const needed = options.filter(({ name }) => !varied.has(name)).flatMap(({ name, declared }) => [name, declared])
  expect([...excused].filter((one) => !needed.includes(one))).toEqual([])
})

test('options are found in named, inline, inherited, nested and derived types', () => {
  const report = `
    declare interface Base { signal?: AbortSignal; hidden?: number }
    export declare interface Named extends Omit<Base, 'hidden'> { retry?: number | { max?: number } }
    declare type Change = { [K in keyof Named]?: Named[K] | undefined }
    declare class Queue {
      add(input: string, options?: Named): void
      list(max?: number, options?: { inline?: boolean } & Pick<Base, 'hidden'>): void
      configure(change: Change): void
    }
    export declare interface Job { results(options?: { wait?: boolean }): void }
    export declare const open: (items: readonly Partial<Base>[]) => void`
  expect(optionsIn(report).map(({ name }) => name)).toEqual([
    'Queue.add signal',
    'Queue.add retry',
    'Queue.add retry.max',
    'Queue.list max',
    'Queue.list inline',
    'Queue.list hidden',
    'Queue.configure signal',
    'Queue.configure retry',
    'Queue.configure retry.max',
    'Job.results wait',
    'open signal',
    'open hidden',
  ])
})

test('times may differ by a few round trips, but not by a changed wait or in their number', () => {
  const differs = (times: number[]): boolean =>
    differences({ 'times of starts': [250, 1000] }, { 'times of starts': times }).length > 0
  expect([[254, 1010], [300, 1000], [250, 900], [250]].map(differs)).toEqual([false, true, true, true])
})

test('a difference that 0.8 has introduced is excused against 0.7 only', () => {
  const one = ALL_CASES.find(({ name }) => name.startsWith('TaskQueue.add in the range of group')) ?? expect.fail()
  expect(unintended('0.7', one, { largest: 128 }, { largest: 255 })).toEqual([])
  expect(unintended('0.7', one, { largest: 128 }, { largest: 256 })).toHaveLength(1)
  expect(unintended('0.8', one, { largest: 128 }, { largest: 255 })).toHaveLength(1)
})
