// Checks that each option in the API report has a case or a reason, and how cases are compared.
import { expect, test } from 'vitest'
import { apiOptions, optionsIn } from './api-options.ts'
import { ALL_CASES } from './cases.ts'
import { formatTraces } from './trace-file.ts'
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
  const recorded = formatTraces(new Map([['a case', { 'times of starts': [250, 1000] }]]), '')
  const differs = (times: number[]): boolean =>
    formatTraces(new Map([['a case', { 'times of starts': times }]]), recorded) !== recorded
  expect([[254, 1010], [300, 1000], [250, 900], [250]].map(differs)).toEqual([false, true, true, true])
})

test('outcomes are compared exactly, also those that JSON would confuse', () => {
  const recorded = formatTraces(new Map([['a case', { outcome: [250] }]]), '')
  const outcomes = [[250], [251], ['250'], null, undefined, Number.NaN, Infinity, {}, { key: undefined }]
  const texts = outcomes.map((outcome) => formatTraces(new Map([['a case', { outcome }]]), recorded))
  expect(new Set(texts).size).toBe(outcomes.length)
})
