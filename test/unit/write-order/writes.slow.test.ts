// A call takes its arguments as they are when it is made, and a keeper's writes to one thing take
// effect in the order of their calls. This test makes calls without awaiting them, changes their
// arguments, ends sessions at random, and compares what is stored with a model.
// @module-tag full
import { afterEach, expect, test } from 'vitest'
import type { Keeper } from '../../../src/index.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'
import { keeperOf } from '../keeper/keeper-of.ts'
import type { LastingTab } from '../recipes/tabs.ts'
import { QueueTabs } from '../tasks/queue-tabs.ts'
import { apiMethods, OTHER_METHODS } from './api-methods.ts'
import { type Pages, THINGS, type Write } from './things.ts'

const SEEDS = Number(process.env['WRITE_ORDER_SEEDS'] ?? 24)
const TIMEOUT = 4000

/** After these errors, a write may or may not have been applied. */
const INTERRUPTIONS = ['SessionExpired', 'ConnectionLoss']
/** These errors say that the thing was in the wrong state. */
const REFUSALS = ['NoNode', 'NodeExists', 'BadVersion']

let tabs: QueueTabs
afterEach(() => tabs.close())

/** The keeper's own `queue` loads its code late, by a clock that does not wait for `pass`. */
const keeperWithQueues = (tab: LastingTab): Keeper =>
  Object.assign(keeperOf(tab), { queue: (name: string) => new TaskQueue(tab, name) }) as never

async function openPages(seed: number): Promise<Pages & { readonly tab: LastingTab }> {
  tabs = new QueueTabs(seed)
  tabs.step = 20
  await tabs.dispatch({}, 600_000, true)
  const tab = await tabs.openLasting(TIMEOUT)
  const other = keeperWithQueues(await tabs.openLasting(600_000))
  const sleep = (ms: number) => new Promise<void>((resolve) => tab.clock.after(ms, resolve))
  return { tab, keeper: keeperWithQueues(tab), other, name: 'thing', sleep }
}

const pick = <T>(choices: readonly T[]): T => choices[Math.floor(tabs.draw() * choices.length)] as T

/** The ways in which a connection or a session ends. Each returns before the page has recovered. */
const FAULTS: Readonly<Record<string, (tab: LastingTab) => unknown>> = {
  cut: (tab) => tab.cut(),
  expiry: (tab) => tab.expire(),
  async outage(tab) {
    tab.goOffline(1.5 * TIMEOUT)
    await tabs.pass(TIMEOUT * tabs.draw())
  },
  async sleep(tab) {
    tab.freeze()
    await tabs.pass(2 * TIMEOUT)
    tab.thaw()
  },
}

/** Returns the states that are possible after a write with this outcome. */
function statesAfter(states: readonly string[], { next }: Write, outcome: string): string[] {
  const applied = states.flatMap((state) => next(state) ?? [])
  if (outcome === 'resolved') return applied
  if (REFUSALS.includes(outcome)) return states.filter((state) => next(state) === null)
  return INTERRUPTIONS.includes(outcome) ? [...states, ...applied] : []
}

test.each(Object.entries(THINGS))('%s: the writes keep their arguments and their order', async (_, open) => {
  const resolved = new Set<string>()
  let methods: string[] = []
  for (let seed = 1; seed <= SEEDS; seed++) {
    const pages = await openPages(seed)
    const thing = await tabs.until(open(pages))
    methods = Object.keys(thing.writes)
    tabs.lag = () => 20
    const hasFaults = seed % 3 !== 0
    const story = [`seed ${seed}`]
    const calls: { readonly method: string; readonly write: Write; readonly outcome: Promise<string> }[] = []
    for (let n = 1; n <= 7; n++) {
      if (hasFaults && tabs.draw() < 0.2) {
        const fault = pick(Object.keys(FAULTS))
        story.push(`${fault} before ${n}`)
        await FAULTS[fault]?.(pages.tab)
      }
      const method = pick(methods)
      const write = thing.writes[method]?.(n) as Write
      write.reuse?.()
      const outcome = write.settled.then(
        () => 'resolved',
        (error: { readonly code?: string }) => error.code ?? String(error),
      )
      calls.push({ method, write, outcome })
      const pause = pick([0, 0, 0, 20, 40, 100, 300])
      if (pause > 0) await tabs.pass(pause)
    }
    let states = [thing.initial]
    for (const [at, { method, write, outcome }] of calls.entries()) {
      const result = await tabs.until(outcome)
      story.push(`${at + 1}: ${method}, ${result}`)
      if (result === 'resolved') resolved.add(method)
      if (!hasFaults) expect(INTERRUPTIONS, story.join('\n')).not.toContain(result)
      if (hasFaults && write.needsSeenValue && result === 'BadVersion') continue
      states = [...new Set(statesAfter(states, write, result))]
    }
    // An ephemeral node is created again once the page has a new session.
    await tabs.until(pages.keeper.connected())
    await tabs.pass(hasFaults ? 2 * TIMEOUT : 100)
    expect(states, story.join('\n')).toContain(await tabs.until(thing.read()))
    await tabs.close()
  }
  expect([...resolved].sort()).toEqual(methods.sort())
})

test('every method of the API is called above, or is known not to need that', async () => {
  const pages = await openPages(1)
  const called = new Set<string>()
  for (const [at, open] of Object.values(THINGS).entries()) {
    const { writes } = await tabs.until(open({ ...pages, name: `thing-${at}` }))
    for (const key of Object.keys(writes)) called.add(key.split(' ')[0] as string)
  }
  expect([...called, ...OTHER_METHODS].sort()).toEqual(apiMethods().sort())
})
