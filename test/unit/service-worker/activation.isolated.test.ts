import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { untilActive } from '../../../src/service-worker/activation.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => {
  vi.useRealTimers()
  vi.unstubAllGlobals()
})

/** Starts the wait. The result has `waits`, `ready` or the error's code, and the notices. */
function waitIn(scope: object, signal?: AbortSignal): { outcome: string; notices: string[] } {
  for (const [name, value] of Object.entries(scope)) vi.stubGlobal(name, value)
  const seen = { outcome: 'waits', notices: [] as string[] }
  untilActive(signal, (message) => seen.notices.push(message)).then(
    () => Object.assign(seen, { outcome: 'ready' }),
    ({ code }) => Object.assign(seen, { outcome: code }),
  )
  return seen
}

test('the first service worker of a site opens its keeper while it is installed', async () => {
  const seen = waitIn({ registration: { active: null }, serviceWorker: { state: 'installing' } })
  await vi.advanceTimersByTimeAsync(0)
  expect(seen).toEqual({ outcome: 'ready', notices: [] })
})

test('a keeper at the top of a successor waits through a long installation', async () => {
  const serviceWorker = { state: 'parsed' }
  const seen = waitIn({ registration: { active: {} }, serviceWorker })
  serviceWorker.state = 'installing'
  await vi.advanceTimersByTimeAsync(60_000)
  expect(seen).toEqual({ outcome: 'waits', notices: [expect.stringContaining('replaced the previous one')] })
  serviceWorker.state = 'activating'
  await vi.advanceTimersByTimeAsync(100)
  expect(seen.outcome).toBe('ready')
})

test('an installation that waits for its keeper is refused, and a signal ends the wait', async () => {
  const scope = { registration: { active: {} }, serviceWorker: { state: 'installing' } }
  const seen = [waitIn(scope), waitIn(scope, AbortSignal.abort())]
  await vi.advanceTimersByTimeAsync(11_000)
  expect(seen.map(({ outcome }) => outcome)).toEqual(['Unsupported', 'Aborted'])
})

test.each([
  [['a page'], 'ready'],
  [[], 'waits'],
])('without its own state, a worker with the pages %j beside a waiting one: %s', async (pages, outcome) => {
  const registration = { active: {}, installing: null, waiting: {} }
  const seen = waitIn({ registration, clients: { matchAll: async () => pages } })
  await vi.advanceTimersByTimeAsync(1000)
  expect(seen.outcome).toBe(outcome)
})
