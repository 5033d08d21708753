// Generates programs of lock requests, and plays them on `navigator.locks` or on `keeper.locks`.
import { fc } from '../fixtures/fast-check.ts'
import { expect, type Page } from './fixtures.ts'
import './in-page.ts'

export type Implementation = 'navigator' | 'keeper'

interface Request {
  readonly name: 'a' | 'b'
  readonly mode: LockMode
  /**
   * `navigator.locks` allows only one of these options. An `aborted` signal aborts before the call.
   */
  readonly option: 'none' | 'signal' | 'aborted' | 'ifAvailable' | 'steal'
  /** A brief callback ends immediately. Any other one waits for a step that releases it. */
  readonly isBrief: boolean
  readonly throws: boolean
}

/** A tab makes several requests in one task, or one unsettled request is released or aborted. */
type Step =
  | { readonly kind: 'burst'; readonly tab: number; readonly requests: readonly Request[] }
  | { readonly kind: 'release' | 'abort'; readonly which: number }

/** What a tab knows of one request. */
interface Observed {
  readonly id: number
  readonly name: string
  /** `moving` means that the request will reach another state by itself. */
  state: 'waiting' | 'holding' | 'moving' | 'settled'
  /** Counts the grants of this tab, or is null if the callback has not had the lock. */
  grant: number | null
  outcome: string | null
}

/** What a program has led to after one step. */
interface Moment {
  readonly queues: Awaited<ReturnType<typeof readQueues>>
  readonly grants: readonly (readonly number[])[][]
  readonly outcomes: readonly string[]
}

declare global {
  interface Window {
    played: { readonly observed: Observed; release(): void; abort(): void }[]
    grants: number
  }
}

const requests = fc
  .record<Request>({
    name: fc.constantFrom('a', 'a', 'a', 'b'),
    mode: fc.constantFrom('exclusive', 'shared'),
    option: fc.constantFrom(
      'none',
      'none',
      'signal',
      'signal',
      'signal',
      'aborted',
      'ifAvailable',
      'ifAvailable',
      'steal',
    ),
    isBrief: fc.boolean(),
    throws: fc.constantFrom(false, false, true),
  })
  .map((one): Request => (one.option === 'steal' ? { ...one, mode: 'exclusive' } : one))

/** Removes the two races from a burst that docs/reference/web-locks.md lists as differences. */
function withoutRaces(burst: readonly Request[]): readonly Request[] {
  const isAttempt = (one: Request, mode: LockMode): boolean => one.option === 'ifAvailable' && one.mode === mode
  return burst.map((one, at) => {
    const others = (some: readonly Request[]) => some.filter(({ name }) => name === one.name)
    // A steal takes several round trips, in which a brief callback may or may not end.
    const isBrief = one.isBrief && !others(burst).some(({ option }) => option === 'steal')
    // A refused exclusive request stays in the queue for a round trip.
    const mayBeRefused = isAttempt(one, 'shared') && others(burst.slice(0, at)).some((it) => isAttempt(it, 'exclusive'))
    return { ...one, isBrief, option: mayBeRefused ? 'none' : one.option }
  })
}

export function programs(tabs: number): fc.Arbitrary<readonly Step[]> {
  const burst = fc.record({
    kind: fc.constant('burst' as const),
    tab: fc.nat(tabs - 1),
    requests: fc.array(requests, { minLength: 1, maxLength: 5 }).map(withoutRaces),
  })
  const end = fc.record({ kind: fc.constantFrom('release' as const, 'abort' as const), which: fc.nat(20) })
  return fc.array(fc.oneof(burst, end), { minLength: 4, maxLength: 12 })
}

/** Runs in the page. */
function makeRequests([implementation, prefix, firstId, burst]: readonly [
  Implementation,
  string,
  number,
  readonly Request[],
]): void {
  const locks = (implementation === 'keeper' ? window.keeper.locks : navigator.locks) as unknown as LockManager
  for (const [at, { name, mode, option, isBrief, throws }] of burst.entries()) {
    const waits = option === 'none' || option === 'signal'
    const observed: Observed = {
      id: firstId + at,
      name,
      state: waits ? 'waiting' : 'moving',
      grant: null,
      outcome: null,
    }
    const controller = new AbortController()
    if (option === 'aborted') controller.abort('too early')
    const options: LockOptions = { mode, ifAvailable: option === 'ifAvailable', steal: option === 'steal' }
    if (option === 'signal' || option === 'aborted') options.signal = controller.signal
    let release = (): void => undefined
    const callback = async (lock: Lock | null): Promise<string> => {
      if (lock === null) return 'not available'
      observed.grant = window.grants++
      if (observed.state !== 'settled') observed.state = isBrief ? 'moving' : 'holding'
      if (!isBrief)
        await new Promise<void>((resolve) => {
          release = resolve
        })
      if (throws) throw new Error('thrown')
      return lock.mode
    }
    const settle = (outcome: unknown): void => {
      observed.outcome = outcome instanceof DOMException ? outcome.name : String(outcome)
      observed.state = 'settled'
    }
    locks.request(prefix + name, options, callback).then(settle, settle)
    window.played.push({
      observed,
      release: () => {
        observed.state = 'moving'
        release()
      },
      abort: () => {
        if (observed.state === 'waiting' && option === 'signal') observed.state = 'moving'
        controller.abort('given up')
      },
    })
  }
}

/** Runs in the page. Returns the modes of the holders and of the waiting requests of both locks. */
async function readQueues([implementation, prefix]: readonly [Implementation, string]) {
  if (implementation === 'keeper') await window.keeper.sync()
  const queues = ['a', 'b'].map(async (name) => {
    const all = await (implementation === 'keeper' ? window.keeper.locks.query(prefix + name) : navigator.locks.query())
    const modes = (list: readonly LockInfo[] = []) =>
      list.filter((one) => one.name === prefix + name).map(({ mode }) => mode)
    return { held: modes(all.held), pending: modes(all.pending) }
  })
  return Promise.all(queues)
}

/**
 * Waits until nothing moves any more: the queues have exactly the requests that the tabs expect.
 */
async function settled(pages: readonly Page[], implementation: Implementation, prefix: string) {
  const observe = () =>
    Promise.all(pages.map((page) => page.evaluate(() => window.played.map(({ observed }) => observed))))
  let tabs: Observed[][] = []
  let queues: Awaited<ReturnType<typeof readQueues>> = []
  await expect(async () => {
    tabs = await observe()
    const count = (state: Observed['state']): number => tabs.flat().filter((one) => one.state === state).length
    expect(count('moving')).toBe(0)
    queues = await (pages[0] as Page).evaluate(readQueues, [implementation, prefix] as const)
    expect(queues.flatMap(({ held }) => held)).toHaveLength(count('holding'))
    expect(queues.flatMap(({ pending }) => pending)).toHaveLength(count('waiting'))
    expect(await observe()).toEqual(tabs)
  }).toPass({ intervals: [5, 10, 20] })
  return { tabs, queues }
}

/**
 * Plays a program on locks whose names start with `prefix`, and then releases what is left. Returns
 * the queues, the outcomes and each tab's order of grants for each lock, after every step.
 */
export async function play(
  pages: readonly Page[],
  implementation: Implementation,
  prefix: string,
  steps: readonly Step[],
): Promise<readonly Moment[]> {
  for (const page of pages) await page.evaluate(() => void Object.assign(window, { played: [], grants: 0 }))
  const trace: Moment[] = []
  /** A request that its own burst steals may or may not have started its callback. */
  const stolenEarly = new Set<number>()
  let all: readonly Observed[] = []
  const take = async (step: Step): Promise<void> => {
    const firstId = all.length
    if (step.kind === 'burst')
      await pages[step.tab]?.evaluate(makeRequests, [implementation, prefix, firstId, step.requests] as const)
    else {
      const candidates = all.filter(({ state }) =>
        step.kind === 'release' ? state === 'holding' : state !== 'settled',
      )
      const target = [step.kind, candidates[step.which % candidates.length]?.id] as const
      for (const page of pages)
        await page.evaluate(([act, id]) => window.played.find(({ observed }) => observed.id === id)?.[act](), target)
    }
    const { tabs, queues } = await settled(pages, implementation, prefix)
    all = tabs.flat().sort((a, b) => a.id - b.id)
    for (const { id, outcome } of all.slice(firstId)) if (outcome === 'AbortError') stolenEarly.add(id)
    const grantsOf = (observed: readonly Observed[], lock: string): number[] =>
      observed
        .filter(({ id, name, grant }) => name === lock && grant !== null && !stolenEarly.has(id))
        .sort((a, b) => Number(a.grant) - Number(b.grant))
        .map(({ id }) => id)
    const grants = tabs.map((observed) => [grantsOf(observed, 'a'), grantsOf(observed, 'b')])
    trace.push({ queues, grants, outcomes: all.map(({ state, outcome }) => outcome ?? state) })
  }
  for (const step of steps) await take(step)
  while (all.some(({ state }) => state === 'holding')) await take({ kind: 'release', which: 0 })
  return trace
}

/** Returns true if a shared request waits, although no exclusive one holds or is ahead of it. */
export const withholdsSharedLock = ({ queues }: Moment): boolean =>
  queues.some(({ held, pending }) => pending[0] === 'shared' && !held.includes('exclusive'))
