import { expect, test } from 'vitest'
import { Server } from '../../../src/sessions/server.ts'
import { configOf } from '../../../src/zab/history.ts'
import { link, linkAll, Tab, threeVoters } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

test('three tabs form an ensemble of three voters, and a write through a follower reaches all of them', async () => {
  const { time, tabs } = await threeVoters()
  const states = await Promise.all(tabs.map((tab) => tab.replica.inspect()))
  expect(states.map(({ role }) => role)).toEqual(['leading', 'following', 'following'])
  expect(states.map(({ leader, joint, serving }) => [leader, joint, serving])).toEqual(Array(3).fill([1, false, true]))

  const [one, , three] = tabs.map((tab) => tab.client())
  if (one === undefined || three === undefined) throw new Error('no clients')
  const { path } = await during(time, three.create('/greeting', 'hello'))
  expect(path).toBe('/greeting')
  const { data } = await during(
    time,
    one.sync().then(() => one.getData('/greeting')),
  )
  expect(new TextDecoder().decode(data ?? undefined)).toBe('hello')

  await time.advance(300)
  const after = await Promise.all(tabs.map((tab) => tab.replica.inspect()))
  expect(new Set(after.map(({ server }) => server.digest)).size).toBe(1)
  expect(new Set(after.map(({ zxid }) => zxid.applied)).size).toBe(1)
  expect(tabs.map((tab) => tab.disk.last)).toEqual(after.map(({ zxid }) => zxid.last))
  expect(tabs.flatMap((tab) => tab.notices)).toEqual([])
})

test('a replica reports the log with which it entered its last election', async () => {
  const { time, tabs } = await threeVoters()
  await during(time, tabs[0].client().create('/a'))
  await time.advance(300)
  const survivors = tabs.slice(1)
  const before = await Promise.all(survivors.map((tab) => tab.replica.inspect()))
  expect(before.map(({ lastElection }) => lastElection)).toEqual([undefined, undefined])

  for (const end of tabs[0].links) end.close('its tab crashes')
  await during(time, tabs[1].client().create('/b'))
  await time.advance(300)
  const after = await Promise.all(survivors.map((tab) => tab.replica.inspect()))
  expect(after.map(({ epoch }) => epoch.current)).toEqual([2, 2])
  expect(after.map(({ lastElection }) => lastElection)).toEqual(
    before.map(({ zxid }) => ({ epoch: 1, last: zxid.last, committed: zxid.committed })),
  )
})

test('an observer that becomes a voter continues to serve its clients', async () => {
  const time = new VirtualTime()
  const tabs = [1, 2, 3].map((id) => new Tab(time, id)) as [Tab, Tab, Tab]
  await linkAll(tabs)
  const client = tabs[2].client()
  await during(time, client.connected())
  const states: string[] = []
  client.onState(({ state }) => states.push(state))
  await time.until(() => configOf(tabs[2].replica.peer.history)?.voters.length === 3)
  await during(time, client.create('/a'))
  expect(states).toEqual([])
})

test('a new replica that needs a snapshot reports how much of it has arrived', async () => {
  const { time, tabs } = await threeVoters({ historyEntriesMax: 3 })
  expect(tabs.flatMap(({ progress }) => progress)).toEqual([])
  const client = tabs[0].client()
  for (let n = 0; n < 20; n++) await during(time, client.create(`/large-${n}`, new Uint8Array(100_000)))
  const late = new Tab(time, 4)
  for (const tab of tabs) await link(tab, late)
  await time.until(() => late.progress.at(-1)?.complete === true)
  const bytes = late.progress.map((one) => one.bytes)
  expect(bytes.at(-1)).toBeGreaterThan(2_000_000)
  expect(bytes).toEqual([...new Set(bytes)].sort((a, b) => a - b))
  expect(late.progress.filter(({ complete }) => complete)).toHaveLength(1)
  await time.advance(1000)
  expect((await late.replica.inspect()).serving).toBe(true)
})

test('a replica that needs seconds to load a large tree does not count them as sleep, or as silence of the leader', async () => {
  const { time, tabs } = await threeVoters({ historyEntriesMax: 3 })
  const client = tabs[0].client()
  for (let n = 0; n < 50; n++) await during(time, client.create(`/n${n}`))
  let busy = 0
  const platform = { ...time.platform(), now: () => time.now() + busy }
  const server = new Server()
  const restore = server.restore.bind(server)
  server.restore = (...of) => {
    restore(...of)
    busy += 9000
  }
  const late = new Tab(time, 4, { platform, server })
  for (const tab of tabs) await link(tab, late)
  await time.until(() => late.replica.peer.delivered === tabs[0].replica.peer.delivered)
  await time.advance(1000)
  const { serving, marks } = await late.replica.inspect()
  expect([serving, marks['snap-applied'], marks['follower-stepped-down']]).toEqual([true, 1, undefined])
})

test('a leader that closes hands over, its successor has every write, and the closed tab can come back', async () => {
  const { time, tabs } = await threeVoters()
  const [first, second, third] = tabs
  const client = second.client()
  await during(time, client.create('/a', 'x'))

  await during(time, first.replica.close())
  expect(first.ended).toBe(true)
  await time.until(() => [second, third].some((tab) => tab.replica.peer.role.kind === 'leading'))
  await during(time, client.setData('/a', 'y'))

  first.reopen()
  await link(first, second)
  await link(first, third)
  await time.until(
    () => first.replica.peer.role.kind === 'following' && first.replica.peer.delivered === first.disk.last,
  )
  await time.advance(500)
  const states = await Promise.all(tabs.map((tab) => tab.replica.inspect()))
  expect(new Set(states.map(({ server }) => server.digest)).size).toBe(1)
})

test('the only voter of two tabs hands its vote to the other tab when it closes, and that tab continues', async () => {
  const time = new VirtualTime()
  const [first, second] = [new Tab(time, 1), new Tab(time, 2)]
  await link(first, second)
  await during(time, first.client().create('/a'))
  await time.until(() => second.replica.peer.delivered === first.replica.peer.delivered)
  await during(time, first.replica.close())
  await during(time, second.client().create('/b'))
  expect((await second.replica.inspect()).voters).toEqual([2])

  first.reopen()
  await link(first, second)
  await time.until(() => first.replica.peer.delivered === second.replica.peer.delivered)
  expect(first.replica.peer.role.kind).toBe('following')
})

test('a new replica catches up by a snapshot when the log before it has been removed', async () => {
  const { time, tabs } = await threeVoters({ snapshotEvery: 5, historyEntriesMax: 3 })
  const client = tabs[0].client()
  for (let i = 0; i < 30; i++) await during(time, client.create(`/n${i}`, 'x'.repeat(i)))
  const fourth = new Tab(time, 4, { snapshotEvery: 5, historyEntriesMax: 3 })
  for (const tab of tabs) await link(tab, fourth)
  await time.advance(2000)
  const states = await Promise.all([...tabs, fourth].map((tab) => tab.replica.inspect()))
  expect(states[3]?.role).toBe('observing')
  expect(states[3]?.marks['snap-applied']).toBe(1)
  expect(new Set(states.map(({ server }) => server.digest)).size).toBe(1)
  expect(fourth.disk.base).toBeGreaterThan(0)
})

test('a replica whose log was claimed by another worker ends, and reports why', async () => {
  const { time, tabs } = await threeVoters()
  const third = tabs[2]
  const ghost = third.replica
  third.reopen()
  const client = tabs[0].client()
  await during(time, client.create('/a', 'x'))
  await time.until(() => third.ended)
  expect((await ghost.inspect()).role).toBe('stopped')
  expect(third.notices.join()).toMatch(/StorageFailed.*taken over this log/)
})

test('a peer that sends garbage loses its link, and the others continue', async () => {
  const { time, tabs } = await threeVoters()
  const [first, second] = tabs
  // The first link of the second tab is the one to the leader.
  second.links[0]?.send(new Uint8Array([255, 255, 255, 255, 1]))
  await time.advance(300)
  expect(first.notices.join()).toMatch(/BadPeer/)
  const client = first.client()
  expect((await during(time, client.create('/still', 'here'))).path).toBe('/still')
})

test('a leader without a quorum serves nothing', async () => {
  const { time, tabs } = await threeVoters()
  const [first, ...others] = tabs
  for (const end of others.flatMap(({ links }) => links.splice(0))) end.close('its laptop sleeps')
  await time.advance(500)
  const state = await first.replica.inspect()
  expect([state.role, state.serving]).toEqual(['looking', false])
})

test('the session of a page that sends nothing lives as long as its replica, on the leader and on a follower', async () => {
  const { time, tabs } = await threeVoters()
  const [one, , three] = tabs
  const watcher = tabs[1].client()
  const idle = [one.client(), three.client()]
  for (const [i, client] of idle.entries()) await during(time, client.create(`/idle-${i}`, '', { mode: 'ephemeral' }))
  await time.advance(60_000)
  expect(idle.map(({ state }) => state)).toEqual(['connected', 'connected'])
  await during(time, watcher.sync())
  expect(await during(time, watcher.exists('/idle-1'))).not.toBeNull()
  // No page says goodbye for the session: it ends by its timeout.
  await during(time, three.replica.close())
  await time.advance(15_000)
  expect(idle.map(({ state }) => state)).toEqual(['connected', 'lost'])
  await during(time, watcher.sync())
  expect(await during(time, watcher.exists('/idle-1'))).toBeNull()
})

test('a gateway that has the only vote keeps it while it is away, because a page that got it might never come back', async () => {
  const time = new VirtualTime()
  const [server, tab] = [new Tab(time, 1, { lasting: true }), new Tab(time, 2)]
  await link(server, tab)
  await time.advance(3000)
  await during(time, server.replica.close())
  for (const end of tab.links.splice(0)) end.close('its browser was killed')
  server.reopen()
  await time.advance(1000)
  expect((await server.replica.inspect()).role).toBe('leading')
})

test.each([50, 300, 500, 900])(
  'a vote that is handed over by links with a delay of %i ms always has an owner: one of the two continues alone',
  async (ms) => {
    const time = new VirtualTime()
    const [first, second] = [new Tab(time, 1), new Tab(time, 2)]
    await link(first, second)
    for (const end of [...first.links, ...second.links]) {
      const send = end.send.bind(end)
      end.send = (frame) => void time.after(ms, () => send(frame))
    }
    await time.advance(8000)
    await during(time, first.replica.close())
    await time.advance(5000)
    const leads = async ({ replica }: Tab): Promise<boolean> => (await replica.inspect()).role === 'leading'
    const continues = await leads(second)
    await during(time, second.replica.close())
    first.reopen()
    await time.advance(3000)
    expect(await leads(first)).toBe(!continues)
  },
)

test('a leader that was frozen in the middle of a turn notices that it has slept, and answers no read from its old tree', async () => {
  const time = new VirtualTime()
  const real = time.platform()
  let frozen = false
  /** When the turn began in which the leader froze. */
  let began: number | null = null
  const held: (() => void)[] = []
  const platform = {
    ...real,
    now: () => {
      const at = began ?? time.now()
      began = null
      return at
    },
    soon: (turn: () => void) => real.soon(() => void (frozen ? held.push(turn) : turn())),
    every: (ms: number, tick: () => void) => real.every(ms, () => void (frozen || tick())),
  }
  const tabs = [new Tab(time, 1, { platform }), new Tab(time, 2), new Tab(time, 3)] as const
  await linkAll(tabs)
  for (const end of tabs[0].links) {
    const receive = end.onframe
    end.onframe = (frame) => void (frozen ? held.push(() => receive?.(frame)) : receive?.(frame))
  }
  await time.until(() => tabs.every(({ replica }) => replica.peer.history.configs.at(-1)?.config.voters.length === 3))
  await time.advance(500)
  expect(tabs[0].replica.peer.role.kind).toBe('leading')
  const [here, there] = [tabs[0].client(), tabs[1].client()]
  await during(time, there.create('/a', 'old'))
  await during(time, here.getData('/a'))
  frozen = true
  const at = time.now()
  // Any call begins a turn. In this one the leader is frozen.
  tabs[0].replica.pageHidden(true)
  await time.advance(10_000)
  await during(time, there.setData('/a', 'new'))
  frozen = false
  began = at
  for (const one of held.splice(0)) one()
  // The session has ended while the leader was frozen.
  await expect(during(time, here.getData('/a'))).rejects.toThrow('SessionExpired')
})
