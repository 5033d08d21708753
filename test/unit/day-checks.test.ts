import { describe, expect, test } from 'vitest'
import {
  checkPages,
  checkPagesSoFar,
  checkRates,
  checkTotals,
  countExemptions,
  type Rules,
  summarize,
  summarizeFirstWrites,
  type Violations,
} from '../integration/day/checks.ts'
import type { Answer, Entry } from '../integration/day/page.ts'

const RULES: Rules = { sessionTimeout: 10_000, stopsTabs: true, blocksVoters: false }
const EXPIRED = { error: 'SessionExpired: over', outcome: 'not-applied' } as const
const UNKNOWN = { error: 'SessionExpired: over', outcome: 'unknown' } as const
const ADVICE = 'NoQuorum: This page waits for another tab: show that tab, or close it.'

const note = (at: number, text: string, page = 'a'): Entry => ({ page, at, kind: 'note', text })
const aborted = (at: number, text: string, page = 'a'): Entry => ({ page, at, kind: 'aborted', text })
const call = (name: string, since: number, at: number, more: Partial<Answer> = {}, page = 'a'): Entry[] => [
  { page, at: since, kind: 'call', name, input: 'x' },
  { page, at, kind: 'answer', name, input: 'x', since, isTimed: true, watched: at - since, ...more },
]
const hold = (page: string, token: number, from: number, to?: number): Entry[] => [
  { page, at: from, kind: 'granted', name: 'leader', token },
  ...(to === undefined ? [] : [{ page, at: to, kind: 'ended', name: 'leader', token } as const]),
]
/** Page a is stopped from 1 s to 20 s, and has written again at 23 s. */
const away = (kind = 'stopped'): Entry[] => [
  ...call('count', 800, 900),
  note(1000, kind),
  note(20_000, 'continued'),
  note(20_010, 'shown'),
  ...call('count', 22_000, 23_000),
]
const lines = (violations: Violations): string[] => Object.values(violations).flat()
const check = (entries: Entry[], rules = RULES): string[] => lines(checkPages(entries, rules))

describe('the totals of the ordinary day', () => {
  test.each([
    ['an unanswered increment that has not counted', UNKNOWN, 1, ['x'], 0],
    ['an unanswered increment that has counted', UNKNOWN, 2, ['x'], 0],
    ['a refused increment that has counted', EXPIRED, 2, ['x'], 1],
    ['a lost increment', UNKNOWN, 0, ['x'], 1],
    ['a repeated increment', UNKNOWN, 3, ['x'], 1],
    ['a lost task', UNKNOWN, 1, [], 1],
    ['a task that has completed twice', UNKNOWN, 1, ['x', 'x'], 1],
  ])('%s', (_, failure, x, completions, violations) => {
    const entries = [...call('count', 0, 1, { value: 1 }), ...call('count', 2, 3, failure), ...call('add', 4, 5)]
    expect(lines(checkTotals(entries, { counters: { x }, completions }))).toHaveLength(violations)
  })

  test('a refused task must not run', () => {
    expect(lines(checkTotals(call('add', 0, 1, EXPIRED), { counters: {}, completions: ['x'] }))).toEqual(['x'])
  })
})

describe('a rejection', () => {
  const lost = hold('a', 1, 0, 20_005)

  test.each([
    ['of a running page', call('add', 0, 1, EXPIRED), 1],
    ['beside a notice', [note(5, ADVICE), ...call('add', 0, 10, EXPIRED)], 1],
    ['in flight at a stop', [...away(), ...call('add', 990, 21_000, UNKNOWN)], 0],
    ['in flight at a stop, with an unrelated code', [...away(), ...call('add', 990, 21_000, { error: 'Closed: ' })], 1],
    [
      'in flight at the stop of the only page',
      [...away('stopped as the only page'), ...call('add', 990, 21_000, UNKNOWN)],
      1,
    ],
    ['of a write after waking, without holds', [...away(), ...call('add', 20_000, 21_000, EXPIRED)], 1],
    [
      'of a write after waking, with a released hold',
      [...away(), ...hold('a', 1, 0, 500), ...call('add', 20_020, 21_000, EXPIRED)],
      1,
    ],
    ['of a write of a woken holder', [...away(), ...lost, ...call('add', 20_020, 21_000, EXPIRED)], 0],
    ['of such a write, with an unknown outcome', [...away(), ...lost, ...call('add', 20_020, 21_000, UNKNOWN)], 1],
    ['of such a write, after another has succeeded', [...away(), ...lost, ...call('add', 23_001, 23_002, EXPIRED)], 1],
    ['of a lock request of a woken holder', [...away(), ...lost, ...call('lock', 20_020, 21_000, EXPIRED)], 1],
    ['of a read of a woken holder', [...away(), ...lost, ...call('read', 20_020, 21_000, EXPIRED)], 1],
    ['after a freeze, without holds', [note(1, 'frozen'), note(2, 'resumed'), ...call('add', 3, 4, EXPIRED)], 1],
  ])('%s', (_, entries, violations) => {
    expect(check(entries.map((entry) => ({ ...entry, watched: 0 })))).toHaveLength(violations)
  })

  test('is counted under its exemption', () => {
    const calls = [
      ...call('add', 990, 21_000, UNKNOWN),
      ...call('lock', 990, 21_000, EXPIRED),
      ...call('add', 20_020, 21_000, EXPIRED),
    ]
    expect(countExemptions([...away(), ...lost, ...calls], RULES)).toEqual([
      ['calls in flight at a stop, not applied', 1],
      ['calls in flight at a stop, outcome unknown', 1],
      ['refused writes of a woken holder', 1],
    ])
  })

  test('of the first writes after Back may happen once, but not as a rule', () => {
    const back = (at: number): Entry[] => [
      note(at, 'left'),
      note(at + 1, 'restored'),
      ...call('add', at + 2, at + 3, EXPIRED),
    ]
    const rate = (entries: Entry[]): string[] => lines(checkRates([...hold('a', 1, 0), ...entries], RULES, 0))
    expect(rate(back(10))).toEqual([])
    expect(rate([...back(10), ...back(20)])).toEqual(['2 of 2 left pages'])
  })
})

describe('a lost hold or session', () => {
  const shortStop = [...call('count', 800, 900), note(1000, 'stopped'), note(3000, 'continued')]

  test.each([
    ['after a long stop', [...away(), aborted(20_005, 'leader: suspended'), aborted(21_000, 'session')], 0],
    ['after the woken page has written', [...away(), aborted(23_001, 'leader: suspended')], 1],
    ['after a short stop', [...shortStop, aborted(3001, 'session')], 1],
    ['of the only page', [...away('stopped as the only page'), aborted(20_005, 'leader: suspended')], 1],
    ['of a hidden page that was busy', [note(0, 'busy while hidden'), aborted(12_000, 'session')], 1],
    ['in a wait with a notice', [aborted(5000, 'leader: suspended'), note(6000, ADVICE)], 0],
    ['in the wait of another page', [aborted(5000, 'leader: suspended'), note(6000, ADVICE, 'b')], 1],
    ['after such a wait', [note(6000, ADVICE), ...call('count', 0, 7000), aborted(7001, 'leader: suspended')], 1],
    ['that is a session, in such a wait', [note(6000, ADVICE), aborted(7000, 'session')], 1],
  ])('%s', (_, entries, violations) => {
    expect(check(entries)).toHaveLength(violations)
  })

  test('beside a blocked voter is excused only for a page that has missed its quorum', () => {
    const block = [note(0, 'blocked', 'b'), note(12_000, 'unblocked', 'b'), aborted(6000, 'leader: suspended')]
    const rules = { ...RULES, blocksVoters: true }
    expect(check(block, rules)).toHaveLength(1)
    expect(check([...block, note(5000, 'NoQuorum: too few')], rules)).toEqual([])
    expect(check([...block, note(5000, 'NoQuorum: too few')])).toHaveLength(1)
  })

  test('is reported during the day once no notice can explain it any more', () => {
    const loss = aborted(5000, 'leader: suspended')
    expect(lines(checkPagesSoFar([loss], RULES))).toEqual([])
    expect(lines(checkPagesSoFar([loss, ...call('count', 5000, 5500)], RULES))).toHaveLength(1)
  })
})

describe('a signal whose lock another page got at 12 s', () => {
  const successor = [...hold('b', 2, 12_000), note(19_000, 'stopped', 'b')]
  const read = call('read', 20_011, 21_000)

  test.each([
    ['aborts before the page is shown', [...away(), ...hold('a', 1, 0, 20_009)], 0],
    ['aborts in the same millisecond, but after that', [...away(), ...hold('a', 1, 0, 20_010.5)], 1],
    ['never aborts', [...away(), ...hold('a', 1, 0)], 1],
    ['becomes live only after waking', [...away(), ...hold('a', 1, 20_020, 20_030)], 1],
    [
      'aborts before the first answer of a page that was alone',
      [...away('stopped alone'), ...read, ...hold('a', 1, 0, 20_900)],
      0,
    ],
    ['aborts after that answer', [...away('stopped alone'), ...read, ...hold('a', 1, 0, 21_001)], 1],
    ['is live in a page that stays stopped', [note(1000, 'stopped'), ...hold('a', 1, 0), note(30_000, 'left')], 0],
    ['is live in a running page', hold('a', 1, 0, 12_002), 1],
    ['is live in a resumed page', [note(1000, 'frozen'), note(20_000, 'resumed'), ...hold('a', 1, 0, 20_001)], 1],
  ])('%s', (_, entries, violations) => {
    expect(check([...entries, ...successor])).toHaveLength(violations)
  })
})

describe('a wait', () => {
  test.each([
    ['of a write without a notice', call('count', 0, 8001), 1],
    ['of a write with a late notice', [note(8500, ADVICE), ...call('count', 0, 9000)], 1],
    ['of a write with a notice', [note(6000, ADVICE), ...call('count', 0, 9000)], 0],
    ['that the remedy does not end', [note(6000, ADVICE), ...call('count', 0, 16_001)], 1],
    ['of a lock for a session timeout', call('lock', 0, 13_000), 0],
    ['of a lock for more than two', call('lock', 0, 21_000), 1],
  ])('%s', (_, entries, violations) => {
    expect(check(entries)).toHaveLength(violations)
  })

  test('must be rare', () => {
    const waits = [0, 10, 20].flatMap((at) => [
      note(at + 1, ADVICE),
      note(at + 2, ADVICE),
      ...call('count', at, at + 3),
    ])
    expect(lines(checkRates(waits, RULES, 30))).toEqual([])
    expect(lines(checkRates(waits, RULES, 20))).toEqual(['3 waits in 20 switches'])
  })

  test("for the shown tab's first write is measured only beside a stopped tab", () => {
    const beside = [note(19_000, 'stopped', 'b'), note(30_000, 'continued', 'b')]
    expect(summarizeFirstWrites([...away(), ...beside], [])[0]).toMatch(/: 1, median 2990 ms, slowest 2990 ms/)
    expect(summarizeFirstWrites(away(), [])[0]).toMatch(/: none$/)
  })

  test('for the first write after an idle stretch includes a refused attempt, and counts once', () => {
    const entries = [
      ...away(),
      note(19_000, 'stopped', 'b'),
      note(60_000, 'continued', 'b'),
      ...call('count', 40_050, 40_060, { isTimed: false, watched: 0 }, 'hidden'),
      ...call('count', 40_100, 41_000, EXPIRED),
      ...call('count', 42_000, 43_600),
      ...call('count', 50_000, 50_020),
    ]
    expect(summarizeFirstWrites(entries, [40_000, 49_900])).toEqual([
      'first writes beside a stopped tab: 3, median 2990 ms, slowest 3500 ms (00:00:40.100 a)',
      'of these, after the 2 idle stretches: 2, median 3500 ms, slowest 3500 ms (00:00:40.100 a)',
    ])
    expect(summarizeFirstWrites(entries, [19_000])[0]).toMatch(/: 1, /)
  })

  test("for a running page's lock does not make a call slow", () => {
    const held: Entry = { page: 'b', at: 900, kind: 'held', name: 'x', since: 0 }
    expect(summarize([held, ...call('lock', 0, 1500), ...call('count', 0, 1500)])).toContain(
      'lock 100.0 %, count 0.0 %',
    )
  })
})

test('an update is lost if two pages have written one number, or the total is below it', () => {
  const lost = (total: number, ...values: number[]): readonly string[] => {
    const entries = values.map(
      (value, at): Entry => ({ page: 'a', at, kind: 'updated', name: 'x', value, way: 'lead' }),
    )
    return lines(checkTotals(entries, { counters: {}, cells: { x: total }, completions: [] }))
  }
  expect([lost(3, 1, 3), lost(2, 1, 2, 2), lost(1, 1, 2)].map(({ length }) => length)).toEqual([0, 2, 1])
})
