import { expect, test } from 'vitest'
import { checkPages, checkTotals, summarize } from '../integration/day/checks.ts'
import type { Answer, Entry } from '../integration/day/page.ts'

const head = { page: 'a', at: 1500, input: 'x' }
const call = (name: string, more: Partial<Answer> = {}): Entry[] => [
  { ...head, kind: 'call', name },
  { ...head, kind: 'answer', name, since: 0, excuse: null, isTimed: true, ...more },
]
const unanswered = call('count', { error: 'SessionExpired', excuse: 'stopped' })

test.each([
  ['an unanswered increment that has not counted', 1, ['x'], 0],
  ['an unanswered increment that has counted', 2, ['x'], 0],
  ['a lost increment', 0, ['x'], 1],
  ['a repeated increment', 3, ['x'], 1],
  ['a lost task', 1, [], 1],
  ['a task that has completed twice', 1, ['x', 'x'], 1],
])('the ordinary day judges %s', (_, x, completions, violations) => {
  const entries = [...call('count', { value: 1 }), ...unanswered, ...call('add')]
  expect(Object.values(checkTotals(entries, { counters: { x }, completions })).flat()).toHaveLength(violations)
})

test('only a call with an excuse may fail', () => {
  const violations = checkPages([...unanswered, ...call('add', { error: 'ConnectionLoss' })])
  expect(Object.values(violations).flat()).toEqual([expect.stringContaining('ConnectionLoss')])
})

test('the first calls after Back may reject once, but not as a rule', () => {
  const back = (at: number): Entry[] => [
    { page: 'a', at, kind: 'note', text: 'restored' },
    ...call('add', { since: at, error: 'SessionExpired', excuse: 'woken' }),
  ]
  expect(Object.values(checkPages(back(1))).flat()).toEqual([])
  expect(Object.values(checkPages([...back(1), ...back(2)])).flat()).toEqual(['2 of 2 restored pages'])
})

test("waiting for a running page's lock does not make a call slow", () => {
  const held: Entry = { page: 'b', at: 900, kind: 'held', name: 'shared', since: 0 }
  expect(summarize([held, ...call('lock'), ...call('count')])).toContain('lock 100.0 %, count 0.0 %')
})
