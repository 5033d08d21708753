import { expect, test, vi } from 'vitest'
import type { ReplicaId } from '../../../src/base/ids.ts'
import { TIMES } from '../../../src/base/limits.ts'
import { Takeover } from '../../../src/replica/service/takeover.ts'
import { configOf } from '../../../src/zab/history.ts'
import { allVoters, die, LastTab, threeDead } from './one-browser.ts'
import { link, linkAll, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

const SHOW_OR_CLOSE: unknown = expect.stringContaining('show that tab, or close it')
/** A replica that accepts links, and never sends anything. */
const SILENT = { linkOpened: () => undefined } as unknown as Tab['replica']

/**
 * Five voters die. The tab that is opened again can adopt only replica 2; the others are frozen.
 */
async function threeFrozenOfFive() {
  const time = new VirtualTime()
  const tabs = await allVoters(time, 5)
  die(...tabs)
  const disks = tabs.map(({ disk }) => disk)
  const last = new LastTab(time, 3, disks)
  last.frozen.add(1).add(4).add(5)
  return { time, tabs, last }
}

test('a tab that is opened alone runs the dead voters with their logs, and has every acknowledged write', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  await time.advance(TIMES.adoptAfter - 100)
  expect(last.claims).toEqual([])
  await time.until(() => last.adopted.size === 2)
  const client = last.client()
  await during(time, client.create('/after'))
  const { children } = await during(time, client.getChildren('/'))
  expect([...children].sort()).toEqual(['after', 'both', 'late', 'zookeeper'])
  // An adopted replica may have been elected, for its log is longer. It hands over to the main one.
  await time.until(() => last.replica.peer.role.kind === 'leading')
})

test('a tab adopts immediately if its browser has no other tab and has all the logs', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.isAlone = true
  const began = time.now()
  await time.until(() => last.replica.peer.role.kind === 'leading')
  expect(time.now() - began).toBeLessThan(1000)
  await during(time, last.client().create('/after'))
  await time.until(() => last.countOf('1 released') + last.countOf('2 released') === 2)
  expect((await last.replica.inspect()).voters).toEqual([3])
})

test('a tab waits for a voter of another browser, also if its own browser has no other tab', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.isAlone = true
  last.elsewhere.add(1)
  await time.advance(TIMES.adoptAfter - 100)
  expect(last.claims).toEqual([])
})

test.each([1, 3, 5])(
  'after five voters have died, tab %i is opened again, runs the other four, and is served',
  async (id) => {
    const time = new VirtualTime()
    const tabs = await allVoters(time, 5)
    die(...tabs)
    const disks = tabs.map(({ disk }) => disk)
    const last = new LastTab(time, id, disks)
    await time.until(() => last.adopted.size === 4)
    await during(time, last.client().create('/after'))
  },
)

test('the voters of a configuration change that is only half done are adopted, too', async () => {
  const time = new VirtualTime()
  const tabs = await allVoters(time, 3)
  await time.advance(1000)
  const leader = tabs.find(({ replica }) => replica.peer.role.kind === 'leading') as Tab
  const [first, second] = tabs.filter((one) => one !== leader) as [Tab, Tab]
  // A window is closed. One tab says goodbye, and loses its vote by a joint configuration, which
  // the next tab does not acknowledge any more.
  for (const end of second.links) end.send = () => undefined
  leader.replica.peerGone(first.id, 'closed')
  die(first)
  const isJoint = () => configOf(leader.replica.peer.history)?.oldVoters !== null
  for (let left = 1000; !isJoint(); left--) {
    if (left === 0) throw new Error('no joint record')
    await time.advance(1)
  }
  die(second)
  await time.advance(10)
  die(leader)
  const disks = tabs.map(({ disk }) => disk)
  const last = new LastTab(time, leader.id, disks)
  await time.until(() => last.adopted.size === 2)
  await during(time, last.client().create('/after'))
})

test('an adopted replica loses its vote, and ends only when the ensemble has been served without it for a while', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  await time.until(() => last.adopted.size === 2)
  let settledSince: number | null = null
  for (let left = 400; last.countOf('1 released') + last.countOf('2 released') < 2; left--) {
    if (left === 0) throw new Error('they were not let go')
    const { voters, joint, serving } = await last.replica.inspect()
    const isSettled = voters.length === 1 && !joint && serving
    if (!isSettled) {
      settledSince = null
      expect(last.claims.filter((one) => one.endsWith('released'))).toEqual([])
    } else settledSince ??= time.now()
    await time.advance(50)
  }
  expect(time.now() - (settledSince ?? Number.NaN)).toBeGreaterThanOrEqual(1000)
  expect((await last.replica.inspect()).voters).toEqual([3])
  for (const replica of last.adopted.values()) expect((await replica.inspect()).role).toBe('stopped')
  await during(time, last.client().create('/alone'))
  // The votes are not needed any more, so they are not adopted again.
  await time.advance(10_000)
  expect([last.countOf('1'), last.countOf('2')]).toEqual([1, 1])
})

test('if only a tab without a vote is left, it gets the vote, because no other tab can reach the replicas that it adopted', async () => {
  const time = new VirtualTime()
  const tabs = Array.from({ length: 4 }, (_, i) => new Tab(time, i + 1, { voters: 3 }))
  await linkAll(tabs)
  const votersOf = async (tab: { replica: Tab['replica'] }) => (await tab.replica.inspect()).voters
  for (let left = 100; (await votersOf(tabs[0] as Tab)).length !== 3; left--) {
    if (left === 0) throw new Error('the other tabs got no votes')
    await time.advance(100)
  }
  const voters = await votersOf(tabs[0] as Tab)
  const observer = tabs.find(({ id }) => !voters.includes(id)) as Tab
  await time.advance(500)
  die(...tabs)
  const disks = tabs.map(({ disk }) => disk)
  const last = new LastTab(time, observer.id, disks)
  await during(time, last.client().create('/after'))
  await time.advance(10_000)
  expect(await votersOf(last)).toEqual([observer.id])
  expect(last.replica.peer.role.kind).toBe('leading')
  expect(last.claims.filter((one) => one.endsWith('released'))).toHaveLength(3)
})

test('the vote of a frozen tab is left alone, and adopted when that tab has died, too', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.frozen.add(1).add(2)
  await time.advance(10_000)
  expect(last.adopted.size).toBe(0)
  expect((await last.replica.inspect()).serving).toBe(false)
  expect(last.countOf('1 held')).toBeGreaterThan(2)
  expect(last.notices).toEqual([SHOW_OR_CLOSE])
  last.frozen.delete(2)
  await time.until(() => last.adopted.has(2))
  await during(time, last.client().create('/after'))
  expect(last.adopted.has(1)).toBe(false)
})

test.each([
  ['a new wait', false, []],
  ['a wait that an earlier worker began', true, [SHOW_OR_CLOSE]],
])('a frozen tab is reported once in %s', async (_, continuesWait, early) => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks, new Set(), { continuesWait })
  last.frozen.add(1).add(2)
  // A further takeover may still succeed within this time.
  await time.advance(2500)
  expect(last.notices).toEqual([])
  await time.advance(2000)
  expect(last.notices).toEqual(early)
  await time.advance(10_000)
  expect([last.notices, last.noticesBeforeGeneral]).toEqual([[SHOW_OR_CLOSE], 0])
})

test("a page's own stop does not count as waiting for a frozen tab", async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.frozen.add(1).add(2)
  await time.advance(5000)
  time.block(60_000)
  last.adoption.reportBlocked()
  await time.advance(4500)
  expect(last.notices).toEqual([])
  await time.advance(3000)
  expect(last.notices).toEqual([SHOW_OR_CLOSE])
})

test("a page's own stop does not count as waiting for storage", async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  let answer = (): void => {}
  last.delay = new Promise((resolve) => {
    answer = resolve
  })
  await time.until(() => last.claims.length > 0)
  time.block(60_000)
  await time.advance(500)
  answer()
  await during(time, last.client().create('/after'))
  expect([last.notices, last.countOf('1')]).toEqual([[], 1])
})

test('an early report of a frozen tab is repeated after the general notice', async () => {
  const time = new VirtualTime()
  const tabs = await allVoters(time, 5)
  die(...tabs)
  const disks = tabs.map(({ disk }) => disk)
  const last = new LastTab(time, 3, disks, new Set(), { continuesWait: true })
  // The link to the adopted replica 2 delays the general notice.
  last.frozen.add(1).add(4).add(5)
  await time.advance(10_000)
  expect([last.notices, last.noticesBeforeGeneral]).toEqual([[SHOW_OR_CLOSE, SHOW_OR_CLOSE], 1])
})

test('a later wait of the worker that continued one has the full time before its report', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks, new Set(), { continuesWait: true })
  last.reportsState = false
  last.frozen.add(1).add(2)
  for (const serving of [true, false]) last.adoption.changed({ serving, electorate: [], joint: false })
  await time.advance(4500)
  expect(last.notices).toEqual([])
  await time.advance(3000)
  expect(last.notices).toEqual([SHOW_OR_CLOSE])
})

test('a worker that continues a wait adopts a free vote immediately, although another tab is alive', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks, new Set(), { continuesWait: true })
  last.frozen.add(1)
  await time.advance(TIMES.adoptAfter / 2)
  expect([...last.adopted.keys()]).toEqual([2])
  await during(time, last.client().create('/after'))
})

test('an eviction waits for the survey of its own worker, which holds the lock that it needs', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.frozen.add(1).add(2)
  let endSurvey = (): void => undefined
  let isTurnFree = false
  last.surveyDelay = new Promise((resolve) => {
    endSurvey = resolve
  })
  await time.until(() => last.surveys === 1)
  const restart = vi.fn()
  const looking = new Takeover({
    peer: last.replica.peer,
    offeredLogs: async () => [{ identity: disks[0] as Tab['disk'], offer: 'its offer' }],
    isSilent: async () => true,
    isBlocked: async () => false,
    untilSurveyed: () => last.adoption.untilSurveyed(),
    reportBlocked: () => last.adoption.reportBlocked(),
    evict: async () => isTurnFree,
    restart,
  }).look()
  await time.advance(100)
  isTurnFree = true
  endSurvey()
  await looking
  expect(restart).toHaveBeenCalledOnce()
})

test.each([
  ['is blocked', true, [SHOW_OR_CLOSE]],
  ['may still be taken over', false, []],
])('a silent voter whose log %s is reported early: %s', async (_, isBlocked, early) => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.frozen.add(1).add(2)
  const takeover = new Takeover({
    peer: last.replica.peer,
    offeredLogs: async () => [{ identity: disks[0] as Tab['disk'], offer: 'its offer' }],
    isSilent: (_, ms = 0) => new Promise((resolve) => time.after(ms, () => resolve(true))),
    isBlocked: async () => isBlocked,
    untilSurveyed: () => last.adoption.untilSurveyed(),
    reportBlocked: () => last.adoption.reportBlocked(),
    evict: async () => false,
    restart: () => undefined,
  })
  time.platform().every(1000, () => void takeover.look())
  // Adopted votes may still end the wait within this time.
  await time.advance(3500)
  expect(last.notices).toEqual([])
  await time.advance(1000)
  expect(last.notices).toEqual(early)
  await time.advance(10_000)
  expect(last.notices).toEqual([SHOW_OR_CLOSE])
})

test.each([
  ['stays silent', false, 1],
  ['runs for a moment', true, 2],
])('a blocked log is probed again before the pause ends only if its owner has run: it %s', async (_, runs, probes) => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.frozen.add(1).add(2)
  const answer = Promise.withResolvers<boolean>()
  const isBlocked = vi.fn(async () => false).mockResolvedValueOnce(true)
  const restart = vi.fn(() => takeover.stop())
  const takeover: Takeover = new Takeover({
    peer: last.replica.peer,
    offeredLogs: async () => [{ identity: disks[0] as Tab['disk'], offer: 'its offer' }],
    isSilent: async (_, ms) => ms === undefined || answer.promise,
    isBlocked,
    untilSurveyed: async () => undefined,
    reportBlocked: () => undefined,
    evict: async () => true,
    restart,
  })
  time.platform().every(1000, () => void takeover.look())
  await time.advance(2500)
  if (runs) answer.resolve(false)
  await time.advance(2000)
  expect(isBlocked).toHaveBeenCalledTimes(probes)
  // The probe that waits for the owner ends with the pause.
  answer.resolve(true)
  await time.advance(2000)
  expect(restart).toHaveBeenCalledOnce()
})

test('a frozen tab without a vote is not blamed for a wait', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.unreadable.set(1, 'StorageFailed').set(2, 'StorageFailed')
  last.frozen.add(4)
  await time.advance(10_000)
  expect([last.replica.peer.role.kind, last.notices]).toEqual(['looking', []])
})

test('a log of a newer version ends the replica that wants to adopt it', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.unreadable.set(1, 'UpdateNeeded')
  await time.advance(10_000)
  expect([(await last.replica.inspect()).role, last.adopted.size]).toEqual(['stopped', 0])
})

test('a log that could not be read is tried again every few seconds, because the disk may only have been busy', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.unreadable.set(1, 'StorageFailed')
  last.frozen.add(2)
  await time.advance(20_000)
  // The log may be damaged, and each attempt reads all of it: one a second would cost too much.
  expect(last.countOf('1')).toBeGreaterThan(2)
  expect(last.countOf('1')).toBeLessThan(6)
  last.unreadable.clear()
  await during(time, last.client().create('/after'))
  expect([...last.adopted.keys()]).toEqual([1])
})

test('while a claim takes long no other one is made, and a log that is claimed after the end is released', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  let go = (): void => {}
  last.delay = new Promise((resolve) => {
    go = resolve
  })
  await time.advance(10_000)
  expect(last.claims).toEqual(['1'])
  const closed = last.adoption.close()
  go()
  await time.advance(5000)
  await closed
  expect(last.claims).toEqual(['1', '1 taken', '1 released'])
  expect(last.adopted.size).toBe(0)
})

test('no vote is adopted while requests are served, although a voter is away', async () => {
  const { time, tabs, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  const second = tabs[1]
  second.reopen()
  await link(last, second)
  await during(time, last.client().create('/after'))
  await time.advance(10_000)
  expect((await last.replica.inspect()).serving).toBe(true)
  expect(last.claims).toEqual([])
})

test('the vote of a linked replica of another browser is not adopted, even if nothing can be served', async () => {
  const { time, last, tabs } = await threeFrozenOfFive()
  const second = tabs[1] as Tab
  second.reopen()
  await link(last, second)
  await time.advance(10_000)
  expect((await last.replica.inspect()).serving).toBe(false)
  expect(last.countOf('1 held')).toBeGreaterThan(2)
  expect(last.countOf('2')).toBe(0)
})

test('an adopted vote is released when the ensemble is served, has no change of voters under way, and does not need it', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  await time.until(() => last.adopted.size === 2)
  last.reportsState = false
  const [second, third] = [2 as ReplicaId, 3 as ReplicaId]
  const report = async (
    serving: boolean,
    joint: boolean,
    electorate: readonly ReplicaId[],
    ms: number,
  ): Promise<void> => {
    last.adoption.changed({ serving, joint, electorate })
    await time.advance(ms)
  }
  const released = () => last.claims.filter((one) => one.endsWith('released'))
  await report(true, true, [third], 5000)
  await report(false, false, [third], 5000)
  expect(released()).toEqual([])
  // These last for one check each: a state counts only while it goes on without interruption.
  await report(true, false, [third], 1000)
  await report(false, false, [third], 1000)
  await report(true, false, [third], 1000)
  expect(released()).toEqual([])
  await report(true, false, [second, third], 5000)
  expect(released()).toEqual(['1 released'])
  await report(true, false, [third], 5000)
  expect(released()).toEqual(['1 released', '2 released'])
})

test('adopted replicas end with the tab', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  await time.until(() => last.adopted.size === 2)
  await during(time, last.adoption.close())
  expect(last.claims.filter((one) => one.endsWith('released')).sort()).toEqual(['1 released', '2 released'])
  for (const replica of last.adopted.values()) expect((await replica.inspect()).role).toBe('stopped')
})

test('an adopted replica whose log fails releases its identity, and is adopted again', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.failing.add(1).add(2)
  await time.until(() => last.countOf('1 released') === 1 && last.countOf('2 released') === 1)
  expect((await last.replica.inspect()).serving).toBe(false)
  last.failing.clear()
  await during(time, last.client().create('/after'))
  expect(last.claims.filter((one) => one.endsWith('taken')).length).toBeGreaterThan(2)
})

test('if too many voters are gone or frozen, one is adopted once, its link is repaired when it breaks, and nothing is written', async () => {
  const { time, last, tabs } = await threeFrozenOfFive()
  await time.until(() => last.adopted.has(2))
  const peers = async () => (await last.replica.inspect()).links.map(({ peer }) => peer)
  await time.advance(1000)
  expect(await peers()).toEqual([2])
  last.replica.peerGone(2 as ReplicaId, 'died')
  await time.advance(0)
  expect(await peers()).toEqual([])
  await time.advance(5000)
  expect(await peers()).toEqual([2])
  expect(last.countOf('2')).toBe(1)
  const { serving, zxid } = await last.replica.inspect()
  expect([serving, zxid.last]).toEqual([false, tabs[2]?.disk.last])
})

/** Three voters and `count` observers of one browser; all of them die. */
async function withObservers(count: number) {
  const time = new VirtualTime()
  const voters = await allVoters(time, 3)
  const observers = Array.from({ length: count }, (_, i) => new Tab(time, i + 4))
  for (const one of observers) for (const tab of voters) await link(one, tab)
  await time.advance(3000)
  const tabs = [...voters, ...observers]
  die(...tabs)
  return { time, disks: tabs.map(({ disk }) => disk) }
}

const serving = async (tabs: readonly LastTab[]): Promise<boolean[]> =>
  (await Promise.all(tabs.map(({ replica }) => replica.inspect()))).map((state) => state.serving)

test('if two tabs die, and only one of them voted, a tab that is opened afterwards is served', async () => {
  const time = new VirtualTime()
  const [first, second] = [new Tab(time, 1), new Tab(time, 2)]
  await link(first, second)
  await time.advance(1000)
  die(first, second)
  const last = new LastTab(time, 2, [first.disk, second.disk])
  await during(time, last.client().create('/b'))
  const third = new Tab(time, 3)
  await link(third, last)
  await time.advance(10_000)
  expect((await third.replica.inspect()).serving).toBe(true)
  expect((await last.replica.inspect()).voters).toEqual([2])
})

test('if all voting tabs are closed simultaneously, all other tabs are served', async () => {
  const { time, disks } = await withObservers(3)
  const held = new Set<number>()
  const left = [4, 5, 6].map((id) => new LastTab(time, id, disks, held))
  for (const [i, a] of left.entries()) for (const b of left.slice(i + 1)) await link(a, b)
  await time.until(() => left.some(({ adopted }) => adopted.size > 0))
  // One page adopts them all: replicas adopted by different pages have no links to each other.
  expect(left.map(({ adopted }) => adopted.size).sort()).toEqual([0, 0, 3])
  await time.advance(20_000)
  expect(await serving(left)).toEqual([true, true, true])
})

test('an observer gives an adopted vote back, so that a page that can use it may adopt it', async () => {
  const { time, disks } = await withObservers(1)
  // The tab of 3 is on a device that sleeps, and the tab of 1 is being reloaded.
  const held = new Set([1, 3])
  const observer = new LastTab(time, 4, disks, held)
  await time.until(() => observer.adopted.size > 0)
  const reloaded = new LastTab(time, 1, disks, held)
  await link(observer, reloaded)
  await time.advance(5000)
  expect([observer.countOf('2 released'), await serving([observer, reloaded])]).toEqual([1, [true, true]])
})

test('pages take turns with an adopted vote if none of them can use it', async () => {
  const { time, disks } = await withObservers(2)
  const held = new Set([1, 3])
  const first = new LastTab(time, 4, disks, held)
  await time.until(() => first.adopted.size > 0)
  const second = new LastTab(time, 5, disks, held)
  await link(first, second)
  await time.advance(5000)
  expect([first.countOf('2 released'), second.adopted.size]).toEqual([0, 0])
  await time.advance(12_000)
  expect([first.countOf('2 released'), second.adopted.size]).toEqual([1, 1])
})

test('a dead tab is adopted although a link to it has opened after its death', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  last.frozen.add(1)
  await link(last, {
    id: 2 as ReplicaId,
    disk: disks[1] as Tab['disk'],
    links: [],
    replica: SILENT,
    browser: last.browser,
  })
  await during(time, last.client().create('/after'))
  expect([...last.adopted.keys()]).toEqual([2])
})

test('a claim that does not answer is reported, the next vote is adopted, and a late answer is released', async () => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  let answer = (): void => {}
  last.delay = new Promise((resolve) => {
    answer = resolve
  })
  await time.until(() => last.claims.length > 0)
  last.delay = Promise.resolve()
  await time.advance(16_000)
  expect(last.notices).toEqual([SHOW_OR_CLOSE, expect.stringContaining('storage has not answered for 15 s')])
  await during(time, last.client().create('/after'))
  answer()
  await time.until(() => last.countOf('1 released') === 1)
  expect([...last.adopted.keys()]).toEqual([2])
})

test.each(['hands over', 'is closed'])('an adopted leader has the dispatcher until it %s', async (end) => {
  const { time, disks } = await threeDead()
  const last = new LastTab(time, 3, disks)
  await time.until(() => last.adopted.size === 2)
  // The backoff after a failed handover keeps the lead with the adopted replica.
  const yieldPause = { until: time.now() + 8000, pause: 8000 }
  for (const { peer } of last.adopted.values()) Object.assign(peer, { yieldPause })
  await time.advance(5000)
  expect(last.dispatching?.peer.role.kind).toBe('leading')
  expect(last.replica.peer.role.kind).toBe('following')
  if (end === 'is closed') await during(time, last.adoption.close())
  else await time.until(() => last.replica.peer.role.kind === 'leading')
  expect(last.dispatching).toBeNull()
})

/** Tab 3 dies, and only afterwards the only vote moves from 1 to 2. Then those two die too. */
async function voteMovesUnseen() {
  const time = new VirtualTime()
  const tabs = [1, 2, 3].map((id) => new Tab(time, id, { voters: 1, browser: 'the browser' })) as [Tab, Tab, Tab]
  const [first, second, third] = tabs
  await link(first, third)
  await time.advance(100)
  die(third)
  await link(first, second)
  await time.advance(3000)
  await during(time, first.replica.close())
  await during(time, second.client().create('/late'))
  die(...tabs)
  expect(configOf(third.replica.peer.history)?.voters).not.toContain(2)
  return { time, disks: tabs.map(({ disk }) => disk) }
}

test.each(['still stored', 'deleted'])(
  'a tab with an old log finds the voter, if the log of the former one is %s',
  async (former) => {
    const { time, disks } = await voteMovesUnseen()
    const last = new LastTab(time, 3, disks)
    if (former === 'deleted') last.unreadable.set(1, 'NoNode')
    await time.until(() => last.adopted.has(2))
    expect(await during(time, last.client().exists('/late'))).not.toBeNull()
  },
)

test('a waiting tab reads the free logs again only when another one has become free', async () => {
  const { time, disks } = await voteMovesUnseen()
  const last = new LastTab(time, 3, disks)
  last.unreadable.set(1, 'NoNode')
  last.frozen.add(2)
  await time.advance(20_000)
  expect(last.surveys).toBe(1)
  last.frozen.delete(2)
  await time.until(() => last.adopted.has(2))
})

test('a tab without a vote restarts if its adopted voter is needed together with another device', async () => {
  const time = new VirtualTime()
  const [first, second, third] = (await allVoters(time, 3)) as [Tab, Tab, Tab]
  const newcomer = new Tab(time, 4)
  die(first, second, third)
  const last = new LastTab(time, 4, [first.disk, newcomer.disk])
  await time.advance(30_000)
  expect([last.adopted.has(1), last.restarts]).toEqual([true, 0])
  await link(last, second)
  await time.until(() => last.restarts > 0)
})

/**
 * Tab 1 has the only vote. It names tab 2 its heir, and after that tab's death tab 3. Then 1 and 3
 * die too. Tab 2 reopens first, so it is the first to adopt the voter, which needs tab 3.
 */
async function heirReplacedUnseen() {
  const time = new VirtualTime()
  const tabs = [1, 2, 3].map((id) => new Tab(time, id, { voters: 1, browser: 'the browser' })) as [Tab, Tab, Tab]
  const [first, second, third] = tabs
  await link(first, second)
  await time.advance(3000)
  die(second)
  await link(first, third)
  await time.advance(3000)
  // The voter ends before its links do, or it would revert the change that names its heir.
  await during(time, first.replica.abandon())
  die(...tabs)
  await time.advance(100)
  expect(tabs.map(({ replica }) => configOf(replica.peer.history)?.voters)).toEqual([[3], [2], [3]])
  const disks = tabs.map(({ disk }) => disk)
  const held = new Set([2, 3])
  const former = new LastTab(time, 2, disks, held)
  await time.advance(500)
  return { time, disks, held, former, third }
}

test('a tab with an old log releases the voter immediately to the linked tab whose vote it needs', async () => {
  const { time, disks, held, former } = await heirReplacedUnseen()
  const heir = new LastTab(time, 3, disks, held)
  await link(former, heir)
  await time.until(() => former.countOf('1 taken') === 1)
  await time.advance(1000)
  expect([former.countOf('1 released'), heir.countOf('1 taken')]).toEqual([1, 1])
  await time.advance(500)
  expect(await serving([former, heir])).toEqual([true, true])
})

test('a dead heir is adopted with the voter, although its link is still open', async () => {
  const { time, held, former, third } = await heirReplacedUnseen()
  await link(former, { ...third, replica: SILENT })
  held.delete(3)
  await time.advance(TIMES.adoptAfter)
  expect([former.countOf('1 released'), await serving([former])]).toEqual([0, [true]])
})

test('a tab leaves the voter to a stopped heir without rereading its log, and adopts both when the heir dies', async () => {
  const { time, held, former, third } = await heirReplacedUnseen()
  await link(former, { ...third, replica: SILENT })
  await time.advance(8000)
  expect([former.countOf('1 taken'), former.countOf('1 released')]).toEqual([1, 1])
  held.delete(3)
  former.replica.peerGone(third.id, 'died')
  await time.advance(1500)
  expect(await serving([former])).toEqual([true])
})

test.each([0, 250, 500, 750])(
  'observers that read a log slowly do not starve a voter that opens %i ms out of step',
  async (phase) => {
    const { time, disks } = await withObservers(2)
    const held = new Set([1, 3])
    const observers = [4, 5].map((id) => new LastTab(time, id, disks, held)) as [LastTab, LastTab]
    for (const one of observers) one.readingTime = 2200
    await link(...observers)
    await time.advance(5000 + phase)
    const voter = new LastTab(time, 1, disks, held)
    for (const one of observers) await link(one, voter)
    await time.advance(10_000)
    expect(await serving([voter])).toEqual([true])
  },
)

test('an observer keeps adopted voters that are a quorum, although the third voter is linked', async () => {
  const { time, disks } = await withObservers(1)
  const observer = new LastTab(time, 4, disks, new Set([3]))
  const third = { id: 3 as ReplicaId, disk: disks[2] as Tab['disk'], links: [], browser: observer.browser }
  await link(observer, { ...third, replica: SILENT })
  await time.until(() => observer.adopted.size === 2)
  await time.advance(900)
  expect([observer.countOf('1 released'), await serving([observer])]).toEqual([0, [true]])
})
