// The event `sync` of the outbox example's service worker, in virtual time and without a keeper.
import { readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { afterEach, expect, it, vi } from 'vitest'

afterEach(() => void vi.useRealTimers())

/** Fires `sync`, and returns the steps that the service worker has taken so far. */
function fireSync(visibilityState: string): string[] {
  vi.useFakeTimers()
  const steps: string[] = []
  const step = (name: string) => async () => void steps.push(name)
  const listeners = new Map<string, (event: object) => void>()
  const scope = {
    self: {
      registration: { scope: '/' },
      clients: { matchAll: async () => [{ url: '/', visibilityState }] },
      addEventListener: listeners.set.bind(listeners),
    },
    PRECACHE: { hash: '', files: [] },
    Keeper: { open: async () => ({ close: step('close') }) },
    openOutbox: async () => ({ worker: step('worker'), drained: step('drained') }),
    workerHost: vi.fn(),
    ensembleOf: vi.fn(),
    handlersFor: vi.fn(),
  }
  const source = readFileSync(new URL('../../examples/outbox/service-worker.ts', import.meta.url), 'utf8')
  new Function(...Object.keys(scope), stripTypeScriptTypes(source).replace(/^import .*/gm, ''))(...Object.values(scope))
  const waitUntil = (work: Promise<void>) => work.then(step('succeeded'), step('failed'))
  listeners.get('sync')?.({ tag: 'Work', waitUntil })
  return steps
}

it('sends the outbox within seconds if no page is visible', async () => {
  const steps = fireSync('hidden')
  await vi.advanceTimersByTimeAsync(3000)
  expect(steps).toEqual(['worker', 'drained', 'close', 'succeeded'])
})

it('leaves the outbox to a visible page, but succeeds before the browser ends the event', async () => {
  const steps = fireSync('visible')
  await vi.advanceTimersByTimeAsync(100_000)
  expect(steps).toEqual([])
  await vi.advanceTimersByTimeAsync(60_000)
  expect(steps).toEqual(['worker', 'drained', 'close', 'succeeded'])
})
