import { setImmediate } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { swallow } from '../../../src/base/debug.ts'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { SILENCE_PATIENCE_MAX, TIMES } from '../../../src/base/limits.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import type { Replica } from '../../../src/replica/replica.ts'
import { SharedTimers } from '../../../src/replica/shared-timers.ts'
import { Server } from '../../../src/sessions/server.ts'
import { bootstrapEntries } from '../../../src/zab/membership.ts'
import { emptyDisk } from '../../simulation/disk.ts'
import { MemberPage } from '../../simulation/holds/member-page.ts'
import { Network } from '../../simulation/network.ts'
import { Node, type NodeOptions } from '../../simulation/node.ts'
import { World } from '../../simulation/world.ts'

const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId
const SETTLE_MS = 10_000
/** A tick of a resting replica, and an election, in milliseconds. */
const SLACK_MS = 2 * TIMES.heartbeat

/** Replicas in virtual time, which are all linked to each other. */
class Tabs {
  readonly world = new World(1, false)
  readonly network = new Network(this.world, 1, 1)
  readonly nodes: Node[] = []

  constructor(count: number, options: (id: number) => Partial<NodeOptions> = () => ({})) {
    for (let id = 1; id <= count; id++) this.add(options(id))
  }

  add(options: Partial<NodeOptions> = {}): Node {
    const id = (this.nodes.length + 1) as ReplicaId
    const node = new Node({
      world: this.world,
      disk: emptyDisk(ENSEMBLE, id, id === 1 ? bootstrapEntries(ENSEMBLE, id, [makeZxid(0, 1), makeZxid(0, 2)]) : []),
      diskFaults: { latency: 1, stall: 0, failure: 0 },
      checkers: null,
      recordedLog: null,
      browser: 'one',
      voters: 3,
      snapshotEvery: 5000,
      historyEntriesMax: 20_000,
      observersMax: 8,
      deployedAt: 0,
      lasting: false,
      phone: false,
      handoverAfterHidden: 1e9,
      lies: false,
      lulls: true,
      onWrite: () => undefined,
      makeServer: () => new Server(),
      truth: null,
      marks: new Map(),
      onBroken: (cause) => expect.unreachable(String(cause)),
      ...options,
    })
    node.start()
    for (const other of this.nodes)
      this.network.connect(other, node, (station, link) => (station as Node).linkOpened(link))
    this.nodes.push(node)
    return node
  }

  get lulls(): number[] {
    return this.nodes.map(({ lull }) => lull)
  }

  get leader(): Node {
    return this.nodes.find((node) => !node.frozen && leads(node)) as Node
  }

  get learners(): Node[] {
    return this.nodes.filter((node) => !leads(node))
  }

  /** Lets time pass until the condition holds, and returns how many milliseconds that took. */
  async pass(ms: number, isDone = (): boolean => false): Promise<number> {
    const began = this.world.now
    await this.world.run(began + ms, isDone)
    return this.world.now - began
  }

  /** Returns the number of the leader's rounds of pings in the next minute. */
  async heartbeatsPerMinute(): Promise<number> {
    const before = this.#rounds
    await this.pass(60_000)
    return this.#rounds - before
  }

  get #rounds(): number {
    const { role } = replicaOf(this.leader).peer
    return role.kind === 'leading' ? role.token : Number.NaN
  }
}

const replicaOf = ({ replica }: Node): Replica => replica as Replica
const leads = (node: Node): boolean => {
  const role = node.replica?.peer.role
  return role?.kind === 'leading' && role.phase === 'broadcast'
}

async function idleTabs(...shape: ConstructorParameters<typeof Tabs>): Promise<Tabs> {
  const tabs = new Tabs(...shape)
  await tabs.pass(SETTLE_MS)
  return tabs
}

describe('an idle ensemble', () => {
  test.each([1, 2, 3, 5])('of %i tabs has one heartbeat for each lull', async (count) => {
    const tabs = await idleTabs(count)
    expect(tabs.lulls).toEqual(Array(count).fill(TIMES.lull))
    expect(await tabs.heartbeatsPerMinute()).toBe(60_000 / TIMES.lull)
  })

  test('passes the lull on to the observers of relays', async () => {
    const tabs = await idleTabs(7, () => ({ observersMax: 1 }))
    const roles = tabs.learners.map((node) => replicaOf(node).peer.role)
    expect(roles.some((role) => role.kind === 'following' && role.relay.level > 1)).toBe(true)
    expect(await tabs.heartbeatsPerMinute()).toBe(60_000 / TIMES.lull)
    expect(tabs.lulls).toEqual(Array(7).fill(TIMES.lull))
    expect(tabs.learners.map((node) => replicaOf(node).peer.role)).toEqual(roles)
  })

  test('has shorter lulls across devices', async () => {
    const tabs = await idleTabs(3, (id) => ({ browser: `device ${id}` }))
    expect(tabs.lulls).toEqual(Array(3).fill(TIMES.lullAcrossDevices))
  })

  test('has no lull beside a member that cannot pause its timers', async () => {
    const tabs = await idleTabs(4, (id) => ({ lulls: id < 4 }))
    expect(await tabs.heartbeatsPerMinute()).toBe(60_000 / TIMES.heartbeat)
  })

  test.each([
    [20_000, TIMES.lull],
    [6000, 1200],
    [4000, 0],
  ])('with a session timeout of %i ms has lulls of %i ms, and keeps the session', async (timeout, lull) => {
    const tabs = await idleTabs(3)
    const { sessions } = new MemberPage(tabs.learners[0] as Node, timeout)
    await tabs.pass(SETTLE_MS)
    const { sessionId } = sessions.client
    await tabs.pass(60_000)
    expect(tabs.lulls).toEqual([lull, lull, lull])
    expect([sessions.state, sessions.client.sessionId]).toEqual(['connected', sessionId])
  })

  test('has no lull while a learner is silent', async () => {
    const tabs = await idleTabs(4)
    tabs.learners.at(-1)?.freeze()
    await tabs.pass(TIMES.lull + 2 * SLACK_MS)
    expect(await tabs.pass(10_000, () => tabs.leader.lull > 0)).toBe(10_000)
  })
})

const PHASES = [0, 400, 800, 1200, 1600]

describe('a leader that stops in a lull', () => {
  const EVENTS: Readonly<Record<string, (tabs: Tabs, page: MemberPage) => unknown>> = {
    writes: (_, { client }) => client.create('/a').catch(swallow()),
    syncs: (_, { client }) => client.sync('/').catch(swallow()),
    'is hidden': (_, { node }) => node.hide(true),
    'needs ticks': (_, { node }) => replicaOf(node).stir(),
    opens: (tabs) => tabs.add(),
  }

  test.each(Object.entries(EVENTS))('is replaced after the usual silence if a page %s', async (_, happen) => {
    for (const phase of PHASES) {
      const tabs = await idleTabs(5)
      const page = new MemberPage(tabs.learners.at(-1) as Node, TIMES.sessionTimeout)
      await tabs.pass(SETTLE_MS + phase)
      expect(tabs.leader.lull).toBe(TIMES.lull)
      tabs.leader.freeze()
      happen(tabs, page)
      // The client sends its frame after some microtasks, before which no virtual time may pass.
      await setImmediate()
      const took = await tabs.pass(10_000, () => tabs.leader !== undefined)
      expect(took, `phase ${phase}`).toBeGreaterThan(TIMES.silence - TIMES.tick)
      expect(took, `phase ${phase}`).toBeLessThan(TIMES.silence + SLACK_MS)
    }
  })

  test.each(PHASES)('is replaced without any event, from phase %i', async (phase) => {
    const tabs = await idleTabs(3)
    await tabs.pass(phase)
    tabs.leader.freeze()
    const took = await tabs.pass(10_000, () => tabs.leader !== undefined)
    expect(took).toBeGreaterThan(TIMES.silence)
    expect(took).toBeLessThan(TIMES.lull + TIMES.silence + SLACK_MS)
  })
})

test.each(PHASES)(
  'no role outlasts the longest silence, even if the timeout grows in a lull: phase %i',
  async (phase) => {
    const tabs = await idleTabs(3)
    await tabs.pass(phase)
    const roles = tabs.nodes.map((node) => replicaOf(node).peer.role)
    const heardAt = Math.max(...roles.map((role) => (role.kind === 'leading' ? role.pingedAt : 0)))
    for (const a of tabs.nodes) for (const b of tabs.nodes) if (a !== b) tabs.network.cut(a.id, b.id)
    await tabs.pass(heardAt + TIMES.lull - tabs.world.now)
    for (const node of tabs.nodes) Object.assign(replicaOf(node).peer, { patience: SILENCE_PATIENCE_MAX })
    await tabs.pass(heardAt + SILENCE_PATIENCE_MAX * TIMES.silence + TIMES.heartbeat + TIMES.tick - tabs.world.now)
    expect(tabs.nodes.map((node) => replicaOf(node).peer.role.kind)).toEqual(['looking', 'looking', 'looking'])
  },
)

test.each(PHASES)('a closing leader that could lose its log steps down synchronously: phase %i', async (phase) => {
  const tabs = await idleTabs(3, () => ({ isOwner: async () => true }))
  await tabs.pass(phase)
  const { leader } = tabs
  expect(leader.lull).toBe(TIMES.lull)
  replicaOf(leader).leave()
  expect(replicaOf(leader).peer.closing).toBe(true)
})

test('a follower that sleeps beyond a lull gives up its role', async () => {
  const tabs = await idleTabs(3)
  const sleeper = tabs.learners[0] as Node
  const { role } = replicaOf(sleeper).peer
  sleeper.freeze()
  await tabs.pass(TIMES.lull + TIMES.heartbeat + TIMES.clockGap + 1)
  sleeper.thaw()
  await tabs.pass(1)
  expect(replicaOf(sleeper).peer.role).not.toBe(role)
})

describe('shared timers', () => {
  function timers(): { readonly world: World; readonly shared: SharedTimers; readonly wakes: Set<number> } {
    const world = new World(1, false)
    const wakes = new Set<number>()
    const every = (ms: number, tick: () => void): (() => void) => {
      let isOn = true
      const fire = (): void => {
        if (!isOn) return
        wakes.add(world.now)
        world.after(ms, null, fire)
        tick()
      }
      world.after(ms, null, fire)
      return () => {
        isOn = false
      }
    }
    return { world, shared: new SharedTimers({ now: () => world.now, every }), wakes }
  }

  test('run once when a pause begins, and again when it is over', async () => {
    const { world, shared, wakes } = timers()
    const ticks: number[] = []
    shared.every(250, () => ticks.push(world.now))
    await world.run(600, () => false)
    wakes.clear()
    shared.pauseTimers(2000)
    await world.run(3000, () => false)
    expect(ticks).toEqual([250, 500, 600, 2600, 2850])
    expect([...wakes]).toEqual([2600, 2850])
  })

  test('do not delay the first tick of a timer that starts during a pause', async () => {
    const { world, shared } = timers()
    shared.every(250, () => undefined)
    await world.run(300, () => false)
    shared.pauseTimers(2000)
    const ticks: number[] = []
    shared.every(500, () => ticks.push(world.now))
    await world.run(1000, () => false)
    expect(ticks).toEqual([800])
  })
})

test('an observer that sleeps before its second slow tick ends its role within a heartbeat of waking', async () => {
  const tabs = await idleTabs(3)
  const observer = tabs.add()
  await tabs.pass(TIMES.heartbeat + 10)
  expect(replicaOf(observer).peer.role).toMatchObject({ kind: 'following', mode: 'observer', phase: 'broadcast' })
  // The others stop first, so that no message waits for the observer.
  for (const node of tabs.nodes) if (node !== observer) node.freeze()
  await tabs.pass(10)
  observer.freeze()
  await tabs.pass(2 * TIMES.clockGap)
  observer.thaw()
  await tabs.pass(TIMES.heartbeat + 60)
  expect(replicaOf(observer).peer.role.kind).toBe('looking')
  expect(observer.options.marks.get('no-turn-after-sleep')).toBe(1)
})
