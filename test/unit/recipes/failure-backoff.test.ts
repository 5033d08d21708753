import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { Election, type Leadership } from '../../../src/recipes/election.ts'
import { Partition } from '../../../src/recipes/partition.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { Tabs } from './tabs.ts'

let tabs: Tabs
beforeEach(() => {
  tabs = new Tabs()
  // Without a lag, a loop that spins would keep the virtual time from passing.
  tabs.lag = () => 1
})
afterEach(() => tabs.close())

const error = new Error('migration 7 failed')
const fail = (): Promise<never> => Promise.reject(error)

async function lead(fn: (leadership: Leadership) => unknown) {
  const tab = await tabs.open()
  const stop = new AbortController()
  const term = vi.fn(fn)
  const rejected = vi.fn()
  new Election(tab, 'db', 'a').lead(term, { rejoin: true, signal: stop.signal }).catch(({ code }) => rejected(code))
  return { tab, stop, term, rejected }
}

test.each([
  ['throws', fail],
  ['resigns and then throws', ({ resign }: Leadership) => resign().then(fail)],
])('a leader that %s rejoins with backoff, and each error is logged', async (_, fn) => {
  const warnings = captureWarnings()
  const { term, rejected } = await lead(fn)
  await tabs.pass(15_000)
  expect(term).toHaveBeenCalledTimes(6)
  expect(warnings.mock.calls).toEqual(
    [250, 500, 1000, 2000, 4000, 8000].map((ms) => [expect.stringMatching(`"db" .* in ${ms} ms`), error]),
  )
  expect(rejected).not.toHaveBeenCalled()
})

test.each(['Aborted', 'Closed'])('others lead during the backoff, and %s ends it early', async (code) => {
  captureWarnings()
  const { tab, stop, rejected } = await lead(fail)
  await tabs.pass(14_000)
  expect(await tabs.until(new Election(tab, 'db', 'b').lead(({ id }) => id))).toBe('b')
  if (code === 'Aborted') stop.abort()
  else void tab.client.close()
  await tabs.pass(300)
  expect(rejected).toHaveBeenCalledWith(code)
})

test('a leader that throws the reason of its lost term rejoins without a warning', async () => {
  const warnings = captureWarnings()
  const { tab, term } = await lead(
    ({ signal }) => new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
  )
  await tabs.pass(2000)
  await tabs.until(tab.client.multi([{ op: 'delete', path: term.mock.lastCall?.[0].token.path ?? '' }]))
  await tabs.pass(2000)
  expect(term).toHaveBeenCalledTimes(2)
  expect(warnings).not.toHaveBeenCalled()
})

test("a partition's work that another signal aborts is logged, and restarts with backoff", async () => {
  const warnings = captureWarnings()
  const { reason } = AbortSignal.abort()
  const work = vi.fn(() => Promise.reject(reason))
  const stop = new AbortController()
  const running = new Partition(await tabs.open(), 'feeds', ['news']).run(work, { signal: stop.signal })
  await tabs.pass(15_000)
  expect(work).toHaveBeenCalledTimes(6)
  expect(warnings).toHaveBeenLastCalledWith(expect.stringMatching(/"news" of "feeds"/), reason)
  stop.abort()
  await tabs.until(running)
})
