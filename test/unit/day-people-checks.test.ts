import { describe, expect, test } from 'vitest'
import type { Entry } from '../integration/day/page.ts'
import { judge } from '../integration/day/people/checks.ts'
import { type Disturbance, followersOf, History } from '../integration/day/people/history.ts'
import { KINDS, plan } from '../integration/day/people/plan.ts'

const LIMITS = { sessionTimeout: 10_000, waitLimit: 1000 }
const ANN = 'Ann-1'
const BOB = 'Bob-1'

// All times in these tests are seconds.
const note = (page: string, at: number, text: string, kind: 'note' | 'error' | 'aborted' = 'note'): Entry[] => [
  { page, at: 1000 * at, kind, text },
]
const unanswered = (page: string, name: string, at: number): Entry[] => [
  { page, at: 1000 * at, kind: 'call', name, input: 'shared' },
]
const call = (page: string, name: string, since: number, at: number, error?: string): Entry[] => [
  ...unanswered(page, name, since),
  {
    page,
    at: 1000 * at,
    kind: 'answer',
    name,
    input: 'shared',
    since: 1000 * since,
    watched: 0,
    isTimed: true,
    ...(error && { error: `${error}: x`, outcome: 'not-applied' }),
  },
]
const held = (page: string, since: number, at: number, name = 'shared'): Entry[] => [
  { page, at: 1000 * since, kind: 'granted', name, token: since },
  { page, at: 1000 * at, kind: 'ended', name, token: since },
]
const away = (kind: Disturbance['kind'], person: string | null, from: number, to: number): Disturbance => ({
  kind,
  person,
  stopsGroup: false,
  relaysTo: [],
  from: 1000 * from,
  inEffect: 1000 * from,
  to: 1000 * to,
})
const leaderSleeps = (from: number, to: number): Disturbance => ({
  ...away('sleep', 'Cem', from, to),
  stopsGroup: true,
})
const relaySleeps = (from: number, to: number, follower: string): Disturbance => ({
  ...away('sleep', 'Cem', from, to),
  relaysTo: [follower],
})
const restart = (from: number, to: number): Disturbance => ({ ...away('restart', null, from, to), stopsGroup: true })

/** Ann's and Bob's pages have opened in the first second. */
const historyOf = (disturbances: Disturbance[], entries: Entry[][]): History =>
  new History([call(ANN, 'count', 1, 1), call(BOB, 'count', 1, 1), ...entries].flat(), disturbances)

function verdict(disturbances: Disturbance[], ...entries: Entry[][]): { broken: string[]; excused: readonly string[] } {
  const { violations, exemptions } = judge(historyOf(disturbances, entries), LIMITS)
  return {
    broken: Object.entries(violations).flatMap(([promise, all]) => all.map(() => promise)),
    excused: exemptions.map(([name]) => name),
  }
}
const breaks = (promise: string): object => ({ broken: [expect.stringContaining(promise)] })
const excuses = (...reasons: string[]): object => ({
  broken: [],
  excused: reasons.map((reason) => expect.stringContaining(reason)),
})

describe('a rejected call', () => {
  const asleep = [away('sleep', 'Ann', 20, 40)]
  const refused = call(ANN, 'add', 40.1, 40.5, 'SessionExpired')

  test.each(['sleep', 'offline'] as const)('is excused by "%s" only if that interrupts it', (kind) => {
    const absence = [away(kind, 'Ann', 20, 20.5)]
    expect(verdict(absence, call(ANN, 'add', 19.9, 20.6, 'ConnectionLoss'))).toEqual(excuses('in flight at a stop'))
    expect(verdict(absence, call(ANN, 'add', 20.6, 20.7, 'ConnectionLoss'))).toMatchObject(breaks('every call'))
    expect(verdict(absence, call(ANN, 'add', 19.8, 19.9, 'ConnectionLoss'))).toMatchObject(breaks('every call'))
    expect(verdict(absence, call(BOB, 'add', 19.9, 20.6, 'ConnectionLoss'))).toMatchObject(breaks('every call'))
  })

  test('is excused by the end of its own page', () => {
    const closed = call(ANN, 'add', 20, 20.5, 'Closed')
    expect(verdict([], note(ANN, 20.4, 'left'), closed)).toEqual(excuses('was left'))
    expect(verdict([], note(ANN, 20.6, 'left'), closed)).toMatchObject(breaks('every call'))
  })

  test('is excused after waking only if the page fell asleep with a lock, and has not written since', () => {
    expect(verdict(asleep, held(ANN, 19, 40), refused)).toEqual(excuses('woken holder'))
    expect(verdict(asleep, held(ANN, 18, 19), refused)).toMatchObject(breaks('every call'))
    expect(verdict(asleep, held(BOB, 19, 40), refused)).toMatchObject(breaks('every call'))
    const written = call(ANN, 'count', 40, 40.05)
    expect(verdict(asleep, held(ANN, 19, 40), written, refused)).toMatchObject(breaks('every call'))
  })
})

describe('a long wait', () => {
  test('needs a cause', () => {
    expect(verdict([], call(ANN, 'add', 20, 20.9))).toEqual(excuses())
    expect(verdict([], call(ANN, 'add', 20, 21.1))).toMatchObject(breaks('long wait'))
    expect(verdict([away('sleep', 'Cem', 20, 30)], call(ANN, 'add', 20, 23))).toMatchObject(breaks('long wait'))
  })

  test.each([
    ['leader was lost', leaderSleeps(20, 40)],
    ['server restarted', restart(20, 21)],
    ['relay was lost', relaySleeps(20, 40, 'Ann')],
    ['away or reconnecting', away('sleep', 'Ann', 15, 20)],
  ])('is explained for 5 s by "%s", but not after the page has written again', (cause, disturbance) => {
    expect(verdict([disturbance], call(ANN, 'add', 20, 25))).toEqual(excuses(cause))
    expect(verdict([disturbance], call(ANN, 'add', 20, 26.1))).toMatchObject(breaks('long wait'))
    const written = call(ANN, 'count', 21, 22)
    expect(verdict([disturbance], written, call(ANN, 'add', 22, 24))).toMatchObject(breaks('long wait'))
  })

  test("is not explained by the loss of another page's relay", () => {
    expect(verdict([relaySleeps(20, 40, 'Bob')], call(ANN, 'add', 20, 23))).toMatchObject(breaks('long wait'))
  })

  test('is explained for 5 s by the opening of its page', () => {
    expect(verdict([], call('Ann-2', 'open', 20, 25))).toEqual(excuses('opening'))
    expect(verdict([], call('Ann-2', 'open', 20, 26.1))).toMatchObject(breaks('long wait'))
  })

  test('is found if its page ends without an answer', () => {
    const others = [call(ANN, 'add', 19.9, 20.1), call(ANN, 'add', 21, 21.1), note(ANN, 25, 'left')]
    expect(verdict([], ...others)).toEqual(excuses())
    expect(verdict([], unanswered(ANN, 'add', 20), ...others)).toMatchObject(breaks('long wait'))
  })

  test('for the lock is explained by those ahead, of whom the first needs a cause', () => {
    expect(verdict([], call(BOB, 'lock', 20, 21), call(ANN, 'lock', 20, 21.5))).toEqual(excuses('lock first'))
    const givenUp = [unanswered(BOB, 'lock', 20), note(BOB, 21, 'left')]
    expect(verdict([], ...givenUp, call(ANN, 'lock', 20.1, 21.5))).toEqual(excuses('lock first'))
    expect(verdict([], ...givenUp, call(ANN, 'lock', 19.9, 21.5))).toMatchObject(breaks('long wait'))
    expect(verdict([], call(BOB, 'lock', 20, 25), call(ANN, 'lock', 20, 25.5))).toMatchObject(breaks('long wait'))
  })

  test('for the lock is explained by the short turn of a holder whose call is interrupted', () => {
    const givenUp = [unanswered(BOB, 'lock', 20), note(BOB, 21, 'left')]
    const waiting = call(ANN, 'lock', 19.9, 21.5)
    expect(verdict([], ...givenUp, held(BOB, 20.5, 20.7), waiting)).toEqual(excuses('lock first'))
    expect(verdict([], ...givenUp, held(BOB, 20.5, 20.7, 'own'), waiting)).toMatchObject(breaks('long wait'))
    expect(verdict([], held(ANN, 20.5, 20.7), waiting)).toMatchObject(breaks('long wait'))
    expect(verdict([], held(BOB, 20.5, 23), call(ANN, 'lock', 19.9, 23.1))).toMatchObject(breaks('long wait'))
  })

  test('for a counter is explained by one retry for each increment of others', () => {
    const others = [20.1, 20.6, 21.1].flatMap((at) => call(BOB, 'count', at - 0.1, at))
    expect(verdict([], others, call(ANN, 'count', 20, 22))).toEqual(excuses('counter first'))
    expect(verdict([], others, call(ANN, 'count', 20, 23))).toMatchObject(breaks('long wait'))
  })

  test('for the lock is explained by a sleeper only if she wanted it, and until her session times out', () => {
    const asleep = [away('sleep', 'Bob', 20, 60)]
    const wanted = unanswered(BOB, 'lock', 19.9)
    expect(verdict(asleep, wanted, call(ANN, 'lock', 21, 30.5)).broken).toEqual([])
    expect(verdict(asleep, call(ANN, 'lock', 21, 30.5))).toMatchObject(breaks('long wait'))
    expect(verdict(asleep, wanted, call(ANN, 'add', 21, 30.5))).toMatchObject(breaks('long wait'))
    const served = call(ANN, 'lock', 21, 21.5)
    expect(verdict(asleep, wanted, served, call(ANN, 'lock', 22, 25))).toMatchObject(breaks('long wait'))
    expect(verdict(asleep, wanted, call(ANN, 'lock', 21, 40))).toMatchObject(breaks('long wait'))
    expect(verdict([...asleep, leaderSleeps(27, 28)], wanted, call(ANN, 'lock', 21, 40)).broken).toEqual([])
  })

  test('for a task is explained by the last to leave only after a short pause', () => {
    const result = call('Ann-2', 'result', 51, 61)
    expect(verdict([away('leaveLast', 'Bob', 47, 50)], result)).toEqual(excuses('absent page'))
    expect(verdict([away('leaveLast', 'Bob', 28, 50)], result)).toMatchObject(breaks('long wait'))
    expect(verdict([away('leave', 'Bob', 47, 50)], result)).toMatchObject(breaks('long wait'))
  })
})

test('two pages must not hold one lock together', () => {
  expect(verdict([], held(ANN, 10, 12), held(BOB, 12, 13), held(BOB, 10, 13, 'other'))).toEqual(excuses())
  expect(verdict([], held(ANN, 10, 12), held(BOB, 11.9, 13))).toMatchObject(breaks('live signal'))
})

test("a hold counts while its page is offline, and from a woken page's first answer", () => {
  const holds = [held(ANN, 10, 41), held(BOB, 31, 32)]
  expect(verdict([away('offline', 'Ann', 20, 40)], ...holds)).toMatchObject(breaks('live signal'))
  const asleep = [away('sleep', 'Ann', 20, 40)]
  expect(verdict(asleep, ...holds, call(ANN, 'count', 41, 41.5))).toEqual(excuses())
  expect(verdict(asleep, ...holds, call(ANN, 'count', 40, 40.5))).toMatchObject(breaks('live signal'))
})

describe('a hold of a present page', () => {
  const pauses = [leaderSleeps(20, 40), restart(23, 24)]
  const aborted = note(ANN, 26, 'leader: suspended', 'aborted')

  test('may abort after pauses of half a session timeout', () => {
    expect(verdict(pauses, aborted)).toEqual(excuses('lost in pauses'))
  })

  test.each<[string, Disturbance[], Entry[]]>([
    ['there was no pause', [], []],
    ['the pause was shorter', [restart(23, 24)], []],
    ['the pause was over', [leaderSleeps(19, 40)], []],
    ["only another page's relay was lost", [relaySleeps(21, 40, 'Bob')], []],
    ['the page has written between the pauses', pauses, call(ANN, 'count', 21, 21.5)],
    ['the page has reconnected between the pauses', pauses, note(ANN, 22.9, 'connected: connected')],
  ])('must not abort if %s', (_, disturbances, entries) => {
    expect(verdict(disturbances, entries, aborted)).toMatchObject(breaks('keeps its holds'))
  })

  test.each(['session', 'leader: expired'])('is not excused by pauses for the loss "%s"', (text) => {
    expect(verdict(pauses, note(ANN, 26, text, 'aborted'))).toMatchObject(breaks('keeps its holds'))
  })
})

test("without pauses, a hold may abort only during its own page's absence", () => {
  const offline = [away('offline', 'Ann', 20, 30)]
  expect(verdict(offline, note(ANN, 26, 'leader', 'aborted'))).toEqual(excuses('lost by an absence'))
  expect(verdict(offline, note(BOB, 26, 'leader', 'aborted'))).toMatchObject(breaks('keeps its holds'))
  const late = [call(ANN, 'count', 30, 31), note(ANN, 32, 'leader', 'aborted')]
  expect(verdict(offline, ...late)).toMatchObject(breaks('keeps its holds'))
})

test.each([
  ['LinkFailed: x', 'error'],
  ['NoQuorum: x', 'note'],
  ['Starting: x', 'note'],
] as const)('the notice "%s" is excused by an outage, but not by a closed lid', (text, kind) => {
  const notice = note(ANN, 23, text, kind)
  expect(verdict([away('offline', 'Ann', 20, 30)], notice)).toEqual(excuses('offline'))
  expect(verdict([restart(20, 21)], notice)).toEqual(excuses('restarted'))
  expect(verdict([restart(10, 11)], notice)).toMatchObject(breaks('each notice'))
  expect(verdict([leaderSleeps(20, 30)], notice)).toMatchObject(breaks('each notice'))
  expect(verdict([away('sleep', 'Ann', 10, 22)], notice)).toMatchObject(breaks('each notice'))
})

test('a page that is not back yet may emit NoQuorum after 5 s, if it has met a pause of the group', () => {
  const asleep = away('sleep', 'Ann', 10, 20)
  const both = [asleep, leaderSleeps(22, 30)]
  const notice = note(ANN, 25.5, 'NoQuorum: x')
  expect(verdict(both, notice)).toEqual(excuses('added up'))
  expect(verdict(both, note(ANN, 24.9, 'NoQuorum: x'))).toMatchObject(breaks('each notice'))
  expect(verdict(both, call(ANN, 'count', 23, 23.5), notice)).toMatchObject(breaks('each notice'))
  expect(verdict(both, note(BOB, 25.5, 'NoQuorum: x'))).toMatchObject(breaks('each notice'))
  expect(verdict([asleep, leaderSleeps(9, 30)], notice)).toMatchObject(breaks('each notice'))
})

test('the followers of a relay are the pages below it', () => {
  const places = new Map([
    ['Dia', { replica: 4, parent: 3 }],
    ['Cem', { replica: 3, parent: 2 }],
    ['Bob', { replica: 2, parent: 1 }],
    ['Ann', { replica: 1, parent: null }],
  ])
  expect(['Bob', 'Cem', 'Dia', 'Eve'].map((name) => followersOf(name, places))).toEqual([
    ['Cem', 'Dia'],
    ['Dia'],
    [],
    [],
  ])
})

test('no outage excuses an error', () => {
  const error = note(ANN, 23, 'Diverged: x', 'error')
  expect(verdict([away('offline', 'Ann', 20, 30)], error)).toMatchObject(breaks('no error is logged'))
})

test('a page that writes while it is offline shows that the day has not cut it off', () => {
  expect(verdict([away('offline', 'Ann', 20, 30)], call(ANN, 'count', 21, 21.1))).toMatchObject(breaks('cut off'))
})

test('a raised wait limit accepts NoQuorum, but no other notice', () => {
  const history = historyOf([], [note(ANN, 20, 'NoQuorum: x'), note(ANN, 21, 'LinkFailed: x', 'error')])
  const { violations } = judge(history, { ...LIMITS, waitLimit: 10_000 })
  expect(Object.values(violations).flat()).toEqual([expect.stringContaining('LinkFailed')])
})

test('a day that continues is judged by the waits that have ended since the last report', () => {
  const history = historyOf([], [call(ANN, 'add', 18, 20), unanswered(BOB, 'add', 10)])
  const count = (judgedUntil: number): number =>
    Object.values(judge(history, LIMITS, judgedUntil).violations).flat().length
  expect([count(19_000), count(20_000)]).toEqual([1, 0])
})

test.each([1, 2, 3])('the shortest day of seed %i has every kind of action', (seed) => {
  const kinds = plan(seed, KINDS.length, 10_000).map(({ kind }) => kind)
  expect(kinds.toSorted()).toEqual(KINDS.toSorted())
})
