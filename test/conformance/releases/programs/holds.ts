// Keepers compete for a lock, a semaphore and an election, and come and go. Each step settles
// before the next one, and every event is recorded with the step that caused it.
import { fc } from '../../../fixtures/fast-check.ts'
import { describeError, OWN } from '../trace.ts'
import type { Page } from '../world.ts'
import { between, family, listOf, oneOf, rarely, SETTLE } from './parts.ts'

const requests = fc.record({
  kind: oneOf('lock', 'lock', 'shared', 'ifAvailable', 'steal', 'timeout', 'permit', 'lead', 'lead', 'rejoin'),
  page: between(0, 1),
  lossPolicy: oneOf(null, null, 'suspended', 'lost'),
  throws: rarely,
})
const releases = fc.record({ kind: oneOf('release', 'release', 'release', 'abort'), which: fc.nat(9) })
const events = fc.record({ kind: oneOf('crash', 'close', 'reconnect', 'outage', 'count'), page: between(0, 1) })
const plans = fc.record({
  /** How the terms end of a candidate that rejoins five times before the steps. */
  shortTerms: oneOf(null, null, null, 'return', 'throw'),
  steps: listOf(fc.oneof(requests, requests, releases, events), 8, 24),
})

type Request = typeof requests extends fc.Arbitrary<infer T> ? T : never
type Held = { readonly signal: AbortSignal } | null

export const holds = family(plans, async (world, { shortTerms, steps }) => {
  const { trace } = world
  // The default of `lossPolicy` depends on the role.
  const open = (page: number): Promise<Page> => world.open('laptop', page === 0 ? 'member' : 'client')
  const pages = [await open(0), await open(1)]
  const { keeper: observer } = await world.open()
  /** By the step of its request, the function that ends each hold, and each call's controller. */
  const holders = new Map<number, () => void>()
  const calls = new Map<number, AbortController>()
  const crashed = new Set<unknown>()
  let now = 0

  const request = (at: number, { kind, page, lossPolicy, throws }: Request): Promise<unknown> => {
    const { keeper } = pages[page] as Page
    const call = new AbortController()
    calls.set(at, call)
    const options = { signal: call.signal, ...(lossPolicy && { lossPolicy }) }
    // The function outlasts its signal, so that a lost hold changes no other observation.
    const inside = async (held: Held): Promise<string> => {
      if (held === null) return 'not available'
      // While a keeper leaves or a lock is stolen, timing decides who else holds it for a moment.
      await world.time.sleep(1000)
      if (held.signal.aborted) throw held.signal.reason
      trace.append(`grants of ${at}`, now)
      held.signal.addEventListener('abort', () => {
        if (!crashed.has(keeper)) trace.append(`losses of ${at}`, [now, held.signal.reason.loss])
      })
      await new Promise<void>((resolve) => holders.set(at, resolve))
      holders.delete(at)
      if (throws) throw new Error(OWN + at)
      return `value ${at}`
    }
    if (kind === 'permit') return keeper.semaphore('permits', 2).request(options, inside)
    if (kind === 'lead' || kind === 'rejoin')
      return keeper
        .election('leader', { id: `candidate ${at}` })
        .lead(inside, { ...options, rejoin: kind === 'rejoin' })
    if (kind === 'ifAvailable') return keeper.locks.request('lock', { ...options, ifAvailable: true }, inside)
    const variants = {
      lock: options,
      shared: { ...options, mode: 'shared' },
      timeout: { ...options, timeout: SETTLE / 2 },
      steal: { ...options, steal: true },
    } as const
    return keeper.locks.request('lock', variants[kind], inside)
  }
  const pick = <T>(from: Map<number, T>, which: number): T | undefined =>
    [...from].sort(([a], [b]) => a - b)[which % from.size]?.[1]

  if (shortTerms !== null) {
    const stop = new AbortController()
    const term = (): void => {
      if (trace.count('short terms') === 6) stop.abort()
      if (shortTerms === 'throw') throw new Error(`${OWN}cannot connect`)
    }
    await trace.outcome(
      'outcome of the short terms',
      observer.election('short').lead(term, { rejoin: true, signal: stop.signal }),
    )
  }
  for (const [at, step] of steps.entries()) {
    now = at
    if ('throws' in step) {
      void request(at, step)
        .catch(describeError)
        .then((outcome) => {
          calls.delete(at)
          trace.set(`outcome of ${at}`, [now, outcome])
        })
    } else if ('which' in step) {
      if (step.kind === 'release') pick(holders, step.which)?.()
      else pick(calls, step.which)?.abort()
    } else {
      const page = pages[step.page] as Page
      if (step.kind === 'reconnect') {
        page.disconnect(300)
        await world.pause(SETTLE)
        // Default holds end here, so that later steps do not depend on whether they have survived.
        for (const [of, end] of [...holders].sort(([a], [b]) => a - b)) {
          const held = steps[of] as Request
          if (held.page !== step.page || held.lossPolicy !== null) continue
          end()
          await world.pause(SETTLE)
        }
      } else if (step.kind === 'outage') page.disconnect(0.7 * page.keeper.sessionTimeout)
      else if (step.kind === 'count') {
        await Promise.all(pages.map(({ keeper }) => keeper.locks.request('counter', () => keeper.counter('n').add(1))))
        await trace.outcome(`counter at ${at}`, page.keeper.counter('n').get())
      } else {
        if (step.kind === 'crash') crashed.add(page.keeper)
        await (step.kind === 'crash' ? page.crash() : page.keeper.close())
        pages[step.page] = await open(step.page)
      }
    }
    await world.pause(12 * SETTLE)
    trace.set(`leader at ${at}`, (await observer.election('leader').leader())?.id ?? null)
  }
})
