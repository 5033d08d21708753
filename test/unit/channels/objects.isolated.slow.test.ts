import { expect, test, vi } from 'vitest'
import { uncaught } from '../../../src/client/state-listeners.ts'
import { Channel, type OpenSubscription } from '../../../src/keeper/channels/channel.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { messages, type Tab, World } from './world.ts'

// An uncaught error would fail the run.
vi.mock('../../../src/client/state-listeners.ts', async (original) => ({ ...(await original()), uncaught: vi.fn() }))

const step = fc.record({
  act: fc.constantFrom('open', 'open', 'close', 'share', 'post', 'disconnect'),
  pick: fc.nat(),
  pause: fc.constantFrom(0, 0, 2, 40, 400),
})

test('in any order of opening and closing, the events of each object add up to its others', async () => {
  const property = fc.property(fc.array(step, { maxLength: 30, size: 'max' }), async (steps) => {
    const world = new World()
    const tabs = world.tabs(3)
    world.mesh(tabs)
    const open: { tab: Tab; channel: ReturnType<Tab['page']['channel']>; shared?: number; shown: unknown }[] = []
    for (const [at, { act, pick, pause }] of steps.entries()) {
      const tab = tabs[pick % tabs.length] as Tab
      const one = open[pick % open.length]
      if (act === 'open') {
        const made = { tab, channel: tab.page.channel(), shown: [] as unknown }
        made.channel.addEventListener('change', () => {
          made.shown = made.channel.others
        })
        open.push(made)
      } else if (act === 'disconnect') tab.page.disconnect()
      else if (act === 'post') one?.channel.postMessage(at)
      else if (act === 'close') open.splice(pick % open.length, 1)[0]?.channel.close()
      else if (one !== undefined) {
        one.shared = at
        one.channel.share(at)
      }
      await world.time.advance(pause)
    }
    await world.time.advance(5000)
    for (const { tab, channel, shown } of open) {
      const present = new Set<bigint | undefined>()
      for (const { kind, page } of channel.heard) {
        if (page !== tab.page.session) expect(present.has(page), kind).toBe(kind !== 'join')
        if (kind === 'join') present.add(page)
        if (kind === 'leave') present.delete(page)
      }
      const expected = tabs.flatMap((other) => {
        const objects = open.filter((one) => one.tab === other && other !== tab)
        const values = objects.flatMap(({ shared }) => shared ?? [])
        const data = values.length === 0 ? undefined : Math.max(...values)
        return objects.length === 0 ? [] : [[other.page.session, data] as const]
      })
      expect(new Map(channel.others.map(({ page, data }) => [page, data]))).toEqual(new Map(expected))
      expect(present).toEqual(new Set(expected.map(([page]) => page)))
      expect(shown).toEqual(channel.others)
      expect(channel.state).toBe('open')
    }
  })
  await fc.assert(property, { numRuns: 100 })
})

test('a message that is posted while the page is being left does not arrive when it comes back', async () => {
  const world = new World()
  const [a, b] = world.tabs(2) as [Tab, Tab]
  world.link(a, b)
  const [here, there] = [a.page.channel(), b.page.channel()]
  await world.time.advance(500)
  a.page.isLeaving = true
  a.page.disconnect()
  await world.time.advance(10)
  here.postMessage('stale')
  a.page.isLeaving = false
  here.postMessage('back')
  await world.time.advance(3000)
  expect(messages(there.heard)).toEqual(['back'])
})

test('a channel whose code is missing throws, and opens with its shared value when the code arrives', async () => {
  const world = new World()
  const [a, b] = world.tabs(2) as [Tab, Tab]
  world.link(a, b)
  const there = b.page.channel()
  await world.time.advance(500)
  const calls: Parameters<OpenSubscription>[] = []
  const here = new Channel('room', (...call) => void calls.push(call))
  const [[opened, failed]] = calls as [Parameters<OpenSubscription>]
  here.share('Ann')
  here.postMessage('stale')
  const error = new Error('offline')
  expect([failed(error), failed(error), here.state, here.error]).toEqual([true, true, 'failed', error])
  expect(vi.mocked(uncaught).mock.calls).toEqual([[error]])
  expect(() => here.postMessage('refused')).toThrow(error)
  opened(a.page.connection.open('/room'))
  here.postMessage('back')
  await world.time.advance(2000)
  expect([here.state, here.error, messages(there.heard)]).toEqual(['open', null, ['back']])
  expect(there.others).toEqual([{ page: a.page.session, data: 'Ann' }])
})
