import { expect, test, vi } from 'vitest'
import type { SessionId } from '../../../src/base/ids.ts'
import { decodeValue } from '../../../src/keeper/channels/values.ts'
import type { Functions } from '../../../src/recipes/calls.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { type Tab, World } from './world.ts'

vi.mock('../../../src/keeper/channels/values.ts', async (original) => {
  const values = await original<typeof import('../../../src/keeper/channels/values.ts')>()
  return { ...values, decodeValue: vi.fn(values.decodeValue) }
})

const MIB = 2 ** 20
const never = (): Promise<never> => new Promise(() => undefined)

interface Service {
  answer(ms: number, bytes: number, input?: Uint8Array, signal?: AbortSignal): Promise<Uint8Array>
}

/** Three tabs in a row. The last one offers the service, and each tab has its own object for it. */
async function scene() {
  const world = new World()
  const tabs = world.tabs(3) as [Tab, Tab, Tab]
  world.link(tabs[0], tabs[1])
  world.link(tabs[1], tabs[2])
  const answer = async (ms: number, bytes: number): Promise<Uint8Array> => {
    await (ms < 0 ? never() : new Promise<void>((resolve) => void world.time.after(ms, resolve)))
    return new Uint8Array(bytes)
  }
  tabs[2].page.calls().offer('s/1', new Map([['answer', answer]]) as Functions)
  async function* list() {
    yield [{ id: '1', payload: {}, since: 0, session: tabs[2].page.session, functions: ['answer'] }]
    await never()
  }
  const getting = Promise.all(tabs.map(({ page }) => page.calls().get('s', list, new AbortController().signal)))
  await world.time.advance(1000)
  return { world, tabs, services: (await getting) as [Service, Service, Service] }
}

test('large calls and replies wait under backpressure, and all arrive', async () => {
  const { world, services } = await scene()
  const calls = Promise.all(Array.from({ length: 6 }, () => services[0].answer(0, 2 * MIB, new Uint8Array(2 * MIB))))
  await world.time.advance(20_000)
  expect((await calls).map(({ length }) => length)).toEqual(new Array(6).fill(2 * MIB))
})

test('a call whose answer cannot be read rejects', async () => {
  const { world, services } = await scene()
  const call = services[0].answer(100, 1).catch(({ code }) => code)
  await world.time.advance(50)
  vi.mocked(decodeValue).mockImplementationOnce(() => {
    throw new Error('a value of a later release')
  })
  await world.time.advance(1000)
  expect(await call).toBe('ConnectionLoss')
})

test('a call to the own page outlives the session in which it began', async () => {
  const { world, tabs, services } = await scene()
  const call = services[2].answer(2000, 1)
  await world.time.advance(50)
  vi.spyOn(tabs[2].page.connection, 'session', 'get').mockReturnValue(999n as SessionId)
  await world.time.advance(3000)
  expect(await call).toHaveLength(1)
})

const size = fc.oneof({ arbitrary: fc.constantFrom(0, 10, 100_000), weight: 20 }, fc.constantFrom(2 * MIB, 9 * MIB))
const step = fc.record({
  act: fc.constantFrom('call', 'call', 'call', 'abort', 'lose', 'relink', 'disconnect'),
  pick: fc.nat(2),
  sizes: fc.tuple(size, size),
  takes: fc.constantFrom(0, 30, 3000),
  pause: fc.constantFrom(0, 1, 20, 1500),
})

test('with any sizes, aborts, losses and departures, every call settles', { timeout: 60_000 }, async () => {
  const steps = fc.array(step, { maxLength: 16, size: 'max' })
  const property = fc.property(steps, fc.boolean(), async (plan, crashes) => {
    const { world, tabs, services } = await scene()
    // A spy keeps the arguments of its calls, and these are large.
    vi.mocked(decodeValue).mockClear()
    let open = 0
    const settled = (): void => void open--
    for (const { act, pick, sizes, takes, pause } of plan) {
      const [near, far] = [tabs[pick % 2] as Tab, tabs[(pick % 2) + 1] as Tab]
      if (act === 'lose') world.lose(near, far, true)
      else if (act === 'disconnect') tabs[pick]?.page.disconnect()
      else if (act === 'relink') {
        world.cut(near, far)
        world.link(near, far)
      } else {
        const stop = new AbortController()
        open++
        // A function that is aborted ignores its signal, and never answers.
        services[pick]
          ?.answer(act === 'abort' ? -1 : takes, sizes[0], new Uint8Array(sizes[1]), stop.signal)
          .then(settled, settled)
        if (act === 'abort') world.time.after(takes, () => stop.abort())
      }
      await world.time.advance(pause)
    }
    // A real link that has lost frames is closed, and replaced.
    for (const [near, far] of [tabs.slice(0, 2), tabs.slice(1)] as [Tab, Tab][]) {
      if (near.links.get(far)?.lost !== true) continue
      world.cut(near, far)
      world.link(near, far)
    }
    if (crashes) world.crash(tabs[2])
    await world.time.advance(40_000)
    expect(open).toBe(0)
  })
  await fc.assert(property, { numRuns: cases({ ci: 20, nightly: 60 }) })
})
