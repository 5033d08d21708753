import { afterEach, expect, test, vi } from 'vitest'
import { connectedLimit } from '../../../src/base/hold-timeouts.ts'
import { TIMES } from '../../../src/base/limits.ts'
import { workerPlatform } from '../../../src/replica/service/worker-platform.ts'
import { wakesPage } from '../../../src/replica/ticker.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import { MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { link, Tab, threeVoters } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

/** The leader of three voters, and an observer whose timer's rings are counted. */
async function leaderAndObserver() {
  const { time, tabs } = await threeVoters()
  const platform = time.platform()
  let rings = 0
  const every: typeof platform.every = (ms, tick) =>
    platform.every(ms, () => {
      rings += 1
      tick()
    })
  const leader = tabs[0]
  const observer = new Tab(time, 4, { platform: { ...platform, every } })
  await link(leader, observer)
  await time.advance(2000)
  expect((await observer.replica.inspect()).role).toBe('observing')
  const ringsIn = async (ms: number): Promise<number> => {
    const before = rings
    await time.advance(ms)
    return rings - before
  }
  return { time, leader, observer, ringsIn }
}

test('an observer wakes four times a second, keeps short sessions alive, and speeds up without a leader', async () => {
  const { time, leader, observer, ringsIn } = await leaderAndObserver()
  await during(time, observer.client(2000).create('/mine', null, { mode: 'ephemeral' }))
  expect(await ringsIn(10_000)).toBe(40)
  expect(leader.replica.nodeAt('/mine')).not.toBeNull()
  for (const end of observer.links) end.onframe = () => undefined
  await time.advance(1000)
  expect((await observer.replica.inspect()).serving).toBe(true)
  await time.advance(800)
  expect((await observer.replica.inspect()).serving).toBe(false)
  expect(await ringsIn(1000)).toBe(20 + 4)
})

test('idle voters tick once per heartbeat, and speed up when a tab ends', async () => {
  const { time, tabs } = await threeVoters()
  await during(time, tabs[1].client(2000).create('/mine', null, { mode: 'ephemeral' }))
  await time.advance(5000)
  const ticks = vi.spyOn(tabs[0].replica.pageSession, 'ticked')
  const pings = vi.spyOn(tabs[0].links[0] as ByteChannel, 'send')
  await time.advance(10_000)
  expect([ticks.mock.calls.length, pings.mock.calls.length]).toEqual([40, 40])
  expect(tabs[0].replica.nodeAt('/mine')).not.toBeNull()
  ticks.mockClear()
  tabs[0].replica.peerGone(tabs[2].id, 'died')
  await time.advance(2000)
  expect(ticks.mock.calls.length).toBeGreaterThanOrEqual(39)
})

test.each([0, 70, 140, 210])('resting followers notice a silent leader within a heartbeat (+%i ms)', async (phase) => {
  const { time, tabs } = await threeVoters()
  await time.advance(5000 + phase)
  for (const end of tabs[0].links) vi.spyOn(end, 'send').mockReturnValue(undefined as never)
  await time.advance(TIMES.silence + TIMES.heartbeat + 1)
  for (const { replica } of tabs.slice(1)) expect((await replica.inspect()).leader).not.toBe(1)
})

test.each([2000, 2100, 2200])('a resting replica aborts the holds of a session of %i ms on time', async (timeout) => {
  const { time, observer } = await leaderAndObserver()
  const client = observer.client(timeout)
  await during(time, client.create('/mine'))
  let confirmedAt = 0
  let abortedAt = Number.POSITIVE_INFINITY
  observer.replica.pageSession.keep(client.sessionId, true)
  observer.replica.pageSession.onconfirmed = (age) => {
    if (age === null) abortedAt = time.now()
    else confirmedAt = time.now() - age
  }
  await time.advance(5000)
  // The replica still hears its leader, so only the missing confirmations can end the holds.
  for (const end of observer.links) vi.spyOn(end, 'send').mockReturnValue(undefined as never)
  await time.advance(timeout)
  expect(abortedAt - confirmedAt).toBeGreaterThanOrEqual(connectedLimit(timeout))
  expect(abortedAt - confirmedAt).toBeLessThanOrEqual(connectedLimit(timeout) + TIMES.tick)
})

test('a new hold counts from when its confirming write was sent, not from the last ping', async () => {
  const { time, observer } = await leaderAndObserver()
  const client = observer.client(10_000)
  await during(time, client.create('/mine'))
  const sentAt = time.now()
  for (const end of observer.links) vi.spyOn(end, 'send').mockReturnValue(undefined as never)
  await time.advance(2000)
  let abortedAt = Number.POSITIVE_INFINITY
  observer.replica.pageSession.keep(client.sessionId, true, time.now() - sentAt)
  observer.replica.pageSession.onconfirmed = (age) => {
    if (age === null) abortedAt = time.now()
  }
  await time.advance(10_000)
  expect(abortedAt - sentAt).toBeGreaterThanOrEqual(connectedLimit(10_000))
  expect(abortedAt - sentAt).toBeLessThanOrEqual(connectedLimit(10_000) + TIMES.tick)
})

test("a hidden page gets one of its worker's ticks in four, but only while its replica observes", async () => {
  const { time, leader, observer } = await leaderAndObserver()
  const ticks = ({ replica }: Tab): number => [1, 2, 3, 4].filter((tick) => wakesPage(replica.peer, tick)).length
  expect(ticks(observer)).toBe(4)
  for (const { replica } of [leader, observer]) replica.pageHidden(true)
  await time.advance(100)
  expect([ticks(leader), ticks(observer)]).toEqual([4, 1])
  for (const end of observer.links) end.close('cut')
  await time.advance(100)
  expect(ticks(observer)).toBe(4)
})

/** A leader that votes alone, and observers in a row, each linked only to the one before it. */
async function row(observers: number) {
  const time = new VirtualTime()
  const tabs = [new Tab(time, 1, { voters: 1 })]
  for (let id = 2; id <= observers + 1; id++) {
    const tab = new Tab(time, id, { voters: 1, browser: 'browser 1' })
    await link(tabs.at(-1) as Tab, tab)
    tabs.push(tab)
    await time.advance(2000)
  }
  return { time, tabs }
}

test('the shortest sessions survive behind four relays, and their reports cost no extra frames', async () => {
  const { time, tabs } = await row(5)
  const [leader, first] = tabs as [Tab, Tab]
  const paths = tabs.map(({ id }) => `/${id}`)
  for (const tab of tabs) await during(time, tab.client(2000).create(`/${tab.id}`, null, { mode: 'ephemeral' }))
  const [pings, pongs] = [leader, first].map(({ links }) => vi.spyOn(links[0] as ByteChannel, 'send'))
  await time.advance(10_000)
  expect(paths.filter((path) => leader.replica.nodeAt(path) === null)).toEqual([])
  expect(pongs?.mock.calls.length).toBeLessThanOrEqual((pings?.mock.calls.length ?? 0) + 2)
})

test('a relay reports its observers once for each change', async () => {
  const { time, tabs } = await row(2)
  await time.advance(2000)
  expect(tabs.map(({ relayed }) => relayed)).toEqual([[], [[3]], []])
  tabs[2]?.links[0]?.close('by the test')
  await time.advance(2000)
  expect(tabs[1]?.relayed).toEqual([[3], []])
})

test('sessions are reported although no ping comes', async () => {
  const { time, observer } = await leaderAndObserver()
  await during(time, observer.client().create('/mine'))
  const [end] = observer.links as [ByteChannel]
  end.onframe = () => undefined
  const sent = vi.spyOn(end, 'send')
  await time.advance(1250)
  expect(sent.mock.calls.length).toBeGreaterThanOrEqual(2)
})

test.each([2, 3])('an observer that cannot reach the leader follows replica %i, of its own browser', async (near) => {
  const { time, tabs } = await threeVoters()
  const observers = [4, 5, 6, 7].map((id) => new Tab(time, id, { browser: `browser ${near}` }))
  await Promise.all(observers.flatMap((observer) => [link(observer, tabs[1]), link(observer, tabs[2])]))
  await time.advance(2000)
  for (const { replica } of observers) expect((await replica.inspect()).parent).toBe(near)
})

test('an observer whose disk stops answering ends after a minute, too', async () => {
  const { time, leader, observer } = await leaderAndObserver()
  const client = leader.client()
  await during(time, client.create('/a'))
  await time.advance(2000)
  // Only an observer's writes are relaxed.
  const { write } = MemoryTxnLog.prototype
  vi.spyOn(MemoryTxnLog.prototype, 'write').mockImplementation(function (this: MemoryTxnLog, changes, options) {
    return options.relaxed ? new Promise(() => undefined) : write.call(this, changes, options)
  })
  await during(time, client.create('/b'))
  await time.advance(59_000)
  expect(observer.notices).toEqual([])
  await time.advance(2000)
  expect(observer.notices).toEqual(['StorageFailed: no write has ended for a minute'])
})

test("a worker's slow timers wake together, never early, and not after they were stopped", () => {
  vi.useFakeTimers({ now: 0 })
  const { every } = workerPlatform()
  const [often, seldom, quick]: [number[], number[], number[]] = [[], [], []]
  const stops = [every(250, () => often.push(Date.now()))]
  vi.advanceTimersByTime(70)
  stops.push(
    every(1000, () => seldom.push(Date.now())),
    every(900, () => quick.push(Date.now())),
  )
  vi.advanceTimersByTime(3200)
  for (const stop of stops) stop()
  expect(vi.getTimerCount()).toBe(0)
  expect(often).toEqual([250, 500, 750, 1000, 1250, 1500, 1750, 2000, 2250, 2500, 2750, 3000, 3250])
  expect(seldom).toEqual([1070, 2250, 3250])
  expect(quick).toEqual([970, 1870, 2770])
})
