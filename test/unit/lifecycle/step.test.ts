import { expect, test } from 'vitest'
import { type ErrorCode, KeeperError } from '../../../src/base/errors.ts'
import { begin, type Fact, type Order, type State, step } from '../../../src/lifecycle/step.ts'

/** A page that executes the machine's orders, and records what they have left behind. */
interface Page {
  readonly state: State
  readonly activity: 'none' | 'start' | 'wait' | 'worker'
  readonly isFrozen: boolean
  readonly isCached: boolean
  readonly isAbsent: boolean
  readonly hasOpened: boolean
  readonly isClosed: boolean
  readonly notices: number
}

const failure = (code: ErrorCode, { isHidden = false, isOffline = false, message = 'why' } = {}): Fact => ({
  kind: 'startFailed',
  error: new KeeperError(code, message),
  isHidden,
  isOffline,
})
const STORAGE = failure('StorageFailed')
const SCRIPT = failure('WorkerFailed')
const STARTED: Fact = { kind: 'started', now: 0 }
const FAILED: Fact = { kind: 'failed', error: new KeeperError('StorageFailed', 'closed'), now: 0 }
const FROZEN: Fact = { kind: 'frozen', keepsReplica: false }

/** The browser's events count as possible at any time and in any order. */
const ALWAYS: readonly Fact[] = [
  FROZEN,
  { kind: 'frozen', keepsReplica: true },
  { kind: 'resumed' },
  { kind: 'cached' },
  { kind: 'shown' },
  { kind: 'closed' },
]
const OUTCOMES: Readonly<Record<Page['activity'], readonly Fact[]>> = {
  none: [],
  start: [
    STARTED,
    STORAGE,
    SCRIPT,
    failure('StorageFailed', { isHidden: true }),
    failure('UpdateNeeded', { isOffline: true }),
    failure('NoNode'),
    failure('WrongSecret'),
  ],
  wait: [{ kind: 'waited' }],
  worker: [FAILED, { kind: 'otherLogNeeded' }, { kind: 'died', error: new KeeperError('WorkerFailed') }],
}

function demand(holds: boolean, rule: string): void {
  if (!holds) throw new Error(rule)
}

function carryOut(page: Page, order: Order): Page {
  switch (order.kind) {
    case 'start':
    case 'wait':
      demand(page.activity === 'none', 'a page has one worker, start or wait at a time')
      demand(!page.isCached && !page.isClosed, 'a cached or closed page starts nothing')
      return { ...page, activity: order.kind }
    case 'cancel':
      return page.activity === 'worker' ? page : { ...page, activity: 'none' }
    case 'terminate':
    case 'leave':
      return { ...page, activity: page.activity === 'worker' ? 'none' : page.activity }
    case 'beginAbsence':
    case 'endAbsence':
      return { ...page, isAbsent: order.kind === 'beginAbsence' }
    case 'report':
      return { ...page, notices: page.notices + 1 }
  }
}

function play(before: Page, fact: Fact): Page {
  const [state, orders] = step(before.state, fact)
  const { kind } = fact
  const activity = kind === 'started' ? 'worker' : ALWAYS.some((one) => one.kind === kind) ? before.activity : 'none'
  const page = orders.reduce(carryOut, {
    ...before,
    state,
    activity,
    isFrozen: kind === 'frozen' ? !fact.keepsReplica : before.isFrozen && kind !== 'resumed' && kind !== 'shown',
    isCached: kind === 'cached' || (before.isCached && kind !== 'shown'),
    hasOpened: before.hasOpened || kind === 'started',
    isClosed: before.isClosed || kind === 'closed',
  })
  demand(page.activity === 'none' || !(page.isFrozen || page.isCached), 'a frozen or cached page has no worker')
  demand(page.notices <= 1, 'a keeper ends once')
  return page
}

function opening(): Page {
  const [state, orders] = begin()
  const flags = { isFrozen: false, isCached: false, isAbsent: false, hasOpened: false, isClosed: false }
  return orders.reduce(carryOut, { state, activity: 'none', notices: 0, ...flags })
}

/** Shows the page, and gives every start this outcome until nothing is pending. */
function settle(from: Page, outcome: Fact): Page {
  let page = play(play(from, { kind: 'resumed' }), { kind: 'shown' })
  for (let steps = 0; page.activity === 'start' || page.activity === 'wait'; steps++) {
    demand(steps < 20, 'a visible page does not retry forever')
    page = play(page, page.activity === 'start' ? outcome : { kind: 'waited' })
  }
  return page
}

function checkSettled(from: Page): void {
  for (const outcome of [STARTED, STORAGE, SCRIPT]) {
    const { state, activity, notices, isAbsent, isClosed, hasOpened } = settle(from, outcome)
    if (state.kind === 'running') demand(activity === 'worker' && notices === 0 && !isAbsent, 'a running page is whole')
    else if (state.kind !== 'ended') demand(false, `a visible page stays ${state.kind}`)
    else if (!isClosed) demand(state.error !== null && notices === (hasOpened ? 1 : 0), 'an end is reported')
    if (outcome === STARTED && from.state.kind !== 'ended') demand(state.kind === 'running', 'a good start suffices')
  }
}

/** The results of `explore`. The machine is pure, so equal pages have equal futures. */
const explored = new Map<string, number>()

/** Checks every sequence of up to `depth` further facts, and returns their number. */
function explore(page: Page, depth: number, path: Fact[]): number {
  const key = JSON.stringify([page, depth], (_, value: unknown) => (value === -Infinity ? 'never' : value))
  const known = explored.get(key)
  if (known !== undefined) return known
  checkSettled(page)
  let sequences = 1
  for (const fact of depth === 0 ? [] : [...ALWAYS, ...OUTCOMES[page.activity]]) {
    path.push(fact)
    sequences += explore(play(page, fact), depth - 1, path)
    path.pop()
  }
  explored.set(key, sequences)
  return sequences
}

const running = (): Page => play(opening(), STARTED)

test.each([
  ['opening', opening],
  ['running', running],
])('after any six events, a visible page that was %s runs again or has reported its end', (_, first) => {
  const path: Fact[] = []
  let sequences = 0
  try {
    sequences = explore(first(), 6, path)
  } catch (cause) {
    throw new Error(`${cause}, after ${JSON.stringify(path)}`, { cause })
  }
  expect(sequences).toBeGreaterThan(ALWAYS.length ** 6)
})

const CAUSES: Readonly<Record<string, readonly Fact[]>> = {
  'a freeze': [FROZEN, { kind: 'resumed' }],
  'the back/forward cache': [{ kind: 'cached' }, FROZEN, { kind: 'resumed' }, { kind: 'shown' }],
  'a takeover': [{ kind: 'otherLogNeeded' }],
  'a storage failure': [FAILED],
}

/** Fails up to ten starts, and returns the pauses and the notice's code. */
function retries(cause: readonly Fact[], outcome: Fact): readonly unknown[] {
  let { state } = cause.reduce(play, running())
  const seen: unknown[] = []
  for (let starts = 0; starts < 10 && state.kind === 'starting'; starts++) {
    const [next, [order]] = step(state, outcome)
    seen.push(order?.kind === 'wait' ? order.until : order?.kind === 'report' ? order.error.code : order?.kind)
    state = step(next, { kind: 'waited' })[0]
  }
  return seen
}

test.each(Object.entries(CAUSES))('a restart after %s has the common retries and notices', (_, cause) => {
  const pauses = [500, 1000, 2000, 4000, 8000]
  expect(retries(cause, STORAGE)).toEqual([...pauses, 'StorageFailed'])
  expect(retries(cause, failure('StorageFailed', { isHidden: true }))).toEqual([...pauses, ...Array(5).fill(8000)])
  expect(retries(cause, failure('StorageFailed', { isHidden: true, message: 'Quota' }))).toHaveLength(6)
  expect(retries(cause, failure('NoNode'))).toEqual(['StorageFailed'])
  expect(retries(cause, failure('UpdateNeeded'))).toEqual(['start', 'UpdateNeeded'])
  expect(retries(cause, failure('WorkerFailed', { isOffline: true }))).toEqual(Array(10).fill('online'))
})
