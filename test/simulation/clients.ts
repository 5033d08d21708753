import { KeeperError } from '../../src/base/errors.ts'
import { Client } from '../../src/client/client.ts'
import type { FramePipe } from '../../src/client/frame-pipe.ts'
import { connectTo } from './client-pipe.ts'
import { type CommittedHistory, RecordedWatch } from './committed-history.ts'
import type { Scene } from './fault-injector.ts'
import { judge } from './history/check.ts'
import { Recorder } from './history/recorder.ts'
import { highestEpoch } from './progress.ts'
import type { Random } from './random.ts'
import { rareInHistory } from './rare-moments.ts'
import { Violation } from './violation.ts'
import { Workload } from './workload.ts'
import type { World } from './world.ts'

/** The errors with which an operation may end while the ensemble has faults. */
const EXPECTED = [
  'ConnectionLoss',
  'SessionMoved',
  'NodeExists',
  'NoNode',
  'BadVersion',
  'NotEmpty',
  'NoChildrenForEphemerals',
  'NoWatcher',
] as const

/** A client with its recorder and its connection to the ensemble. */
interface ConnectedClient {
  readonly client: Client
  /** Breaks the connection between the client and its replica. */
  drop(): void
  /** While `now` is true, nothing passes between the client and its replica. */
  readonly away: { now: boolean }
}

/**
 * Real clients of real replicas. All their requests and answers are recorded; at the end the
 * history must be one that ZooKeeper allows.
 */
export class Clients {
  readonly #scene: Scene
  readonly #world: World
  readonly #random: Random
  readonly #workload: Workload
  readonly #recorders: Recorder[] = []
  readonly #truth: CommittedHistory
  /** In half of the lives the clients use nothing beyond ZooKeeper's protocol. */
  readonly #plain: boolean
  readonly #running: Promise<void>[] = []
  readonly #live = new Set<Client>()
  #stopped = false
  #settledSince = 0
  violation: Violation | null = null
  readonly #seen = {
    lost: 0,
    sessions: 0,
    moved: 0,
    abandoned: 0,
    recorded: 0,
    treeWatch: 0,
    again: 0,
    ...rareInHistory([], []),
  }

  constructor(scene: Scene, truth: CommittedHistory) {
    this.#truth = truth
    this.#plain = scene.world.random('plain').is(0.5)
    this.#scene = scene
    this.#world = scene.world
    this.#random = scene.world.random('clients')
    this.#workload = new Workload(scene.world, this.#random)
  }

  get done(): Readonly<Record<string, number>> {
    return { ...this.#workload.done, ...this.#seen }
  }

  /** The report of a late client. Here there is nothing to add. */
  readonly late = ''

  start(count: number): void {
    for (let i = 0; i < count; i++) this.#running.push(this.#life(i))
  }

  /** Begins no more operations. Every promise still has to settle. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#settledSince = this.#world.now
    await Promise.all(this.#running)
  }

  /** `sessionTimeout` in milliseconds, long enough for the speed of this ensemble. */
  #connect(sessionTimeout: number): ConnectedClient {
    this.#seen.sessions++
    const recorder = new Recorder(`client ${this.#seen.sessions}`, this.#scene.recordedLog.stamp)
    this.#recorders.push(recorder)
    const away = { now: false }
    let present: FramePipe | null = null
    const client = Client.connect(
      async () => {
        const there = this.#scene.nodes.filter((node) => node.alive)
        if (there.length === 0 || away.now) throw new Error('no replica is alive')
        present = recorder.record(await connectTo(this.#world, this.#random.pick(there), this.#scene.latency))
        return present
      },
      {
        clock: { now: () => this.#world.now, after: (ms, then) => this.#after(ms, then) },
        random: () => this.#random.real(),
        sessionTimeout,
        plain: this.#plain,
      },
    )
    const drop = (): void => {
      const pipe = present
      present = null
      const heard = pipe?.onclose
      pipe?.close()
      heard?.('the network failed')
    }
    return { client, drop, away }
  }

  #after(ms: number, then: () => void): () => void {
    let on = true
    this.#world.after(ms, null, () => {
      if (on) then()
    })
    return () => {
      on = false
    }
  }

  #pause(mean: number): Promise<void> {
    return new Promise((resolve) => this.#world.after(1 + this.#random.exp(mean), null, resolve))
  }

  async #life(number: number): Promise<void> {
    while (!this.#stopped) {
      const connected = this.#connect(this.#random.pick(this.#scene.timeouts))
      const { client } = connected
      this.#live.add(client)
      await this.#session(connected, number)
      this.#live.delete(client)
      if (client.state === 'lost') continue
      if (this.#random.is(0.25)) this.#abandon(connected)
      else await client.close().catch(() => undefined)
    }
  }

  /** Disconnects the client without closing its session, which has to expire by itself. */
  #abandon({ client, drop, away }: ConnectedClient): void {
    this.#seen.abandoned++
    away.now = true
    drop()
    void client.close().catch(() => undefined)
  }

  async #session(connected: ConnectedClient, number: number): Promise<void> {
    const { client } = connected
    let seen = 0
    const rounds = this.#random.int(5, 60)
    let treeWatch: RecordedWatch | null = null
    for (let i = 0; i < rounds && !this.#stopped && client.state !== 'lost'; i++) {
      await this.#pause(this.#random.pick([5, 50, 300]))
      if (this.#stopped) return
      if (this.#random.is(0.05)) await this.#move(connected)
      try {
        treeWatch ??= await this.#watchAll(client)
        await this.#workload.operation(client, number)
        if (treeWatch !== null) await this.#check(client, treeWatch)
      } catch (error) {
        if (error instanceof Violation) {
          this.violation ??= error
          return
        }
        if (!(error instanceof KeeperError)) throw error
        this.#seen.lost++
        if (!this.#plain && error.code === 'ConnectionLoss' && error.outcome === 'unknown') {
          this.violation ??= new Violation('C7', `a numbered write is in doubt: ${error.message}`)
        }
        if (error.code === 'SessionExpired' || error.code === 'Closed') return
        if (!EXPECTED.some((code) => code === error.code)) throw error
      }
      if (client.lastZxid < seen)
        this.violation ??= new Violation('C2', `a session went back from ${seen} to ${client.lastZxid}`)
      seen = client.lastZxid
    }
  }

  /**
   * Connects the client to another replica, sometimes only after a time that its session hardly
   * survives.
   */
  async #move({ client, drop, away }: ConnectedClient): Promise<void> {
    this.#seen.moved++
    if (this.#random.is(0.7)) return drop()
    away.now = true
    drop()
    await this.#pause(this.#random.pick([100, 0.7 * client.sessionTimeout, client.sessionTimeout]))
    away.now = false
  }

  /**
   * Some sessions watch the whole tree. Clients that use only ZooKeeper's protocol do not, because
   * they would miss some events.
   */
  async #watchAll(client: Client): Promise<RecordedWatch | null> {
    if (this.#plain || !this.#random.is(0.2)) return null
    const notices = await client.watch('/', { recursive: true })
    this.#seen.treeWatch++
    return new RecordedWatch(notices, client.lastZxid)
  }

  async #check(client: Client, treeWatch: RecordedWatch): Promise<void> {
    const { lastZxid } = client
    await this.#pause(1)
    treeWatch.check(this.#truth, lastZxid)
  }

  /**
   * Waits until the sessions whose close was lost have expired. A new leader gives each of them its
   * full timeout again, as ZooKeeper's leaders do.
   */
  async #untilExpired(): Promise<void> {
    for (let epoch = -1; epoch !== highestEpoch(this.#scene.nodes);) {
      epoch = highestEpoch(this.#scene.nodes)
      await new Promise<void>((resolve) => this.#world.after(20_000, null, resolve))
    }
  }

  /**
   * A page that was closing when the faults ended needs time to finish, and then stays away for a
   * while.
   */
  async #untilAllAreBack(): Promise<void> {
    while (this.#scene.nodes.some(({ leaves, retired }) => leaves && !retired))
      await new Promise<void>((resolve) => this.#world.after(100, null, resolve))
  }

  /** Checks the whole history, after all faults have ended. */
  async check(): Promise<void> {
    if (this.violation !== null) throw this.violation
    this.#seen.again = this.#truth.again
    await this.#untilAllAreBack()
    const idle = Array.from({ length: 8 }, () => this.#connect(6000).client)
    for (const one of idle) await one.exists('/').catch(() => undefined)
    await this.#untilExpired()
    // These clients have only sent pings, each to some replica, and all faults have ended, so their
    // sessions must exist.
    for (const one of idle) {
      if (one.state === 'lost' && this.#scene.timeouts.length > 1)
        throw new Violation('C9', 'a session that pings has ended')
      await one.close().catch(() => undefined)
    }
    const { client } = this.#connect(60_000)
    await this.#workload.check(client, this.#live)
    await client.close()
    // If a client was between two connections when it closed, its session expires by itself.
    await new Promise<void>((resolve) => this.#world.after(10_000, null, resolve))
    for (const { id, server, replica } of this.#scene.nodes) {
      const { connections = 0, watches = 0 } = server?.status() ?? {}
      const role = replica?.peer.role
      const asked = role?.kind === 'following' ? role.relay.syncs.size : 0
      if (connections === 0 && watches + asked > 0)
        throw new Violation('I11', `replica ${id} has no clients, and keeps ${watches} watches, ${asked} questions`)
    }
    // A hidden leader hands over half a minute later.
    const leads = this.#scene.nodes.map(({ replica }) => replica?.peer.role)
    const ledSince = leads.find((role) => role?.kind === 'leading')?.since ?? 0
    const history = {
      log: this.#scene.recordedLog.log,
      states: this.#scene.recordedLog.states,
      sessions: this.#recorders,
      settledSince: Math.max(this.#settledSince, ledSince),
      endedMs: this.#world.now,
    }
    this.#seen.recorded = this.#recorders.reduce((sum, { events }) => sum + events.length, 0)
    Object.assign(this.#seen, rareInHistory(history.log, history.sessions))
    const rejection = judge(history)[0]
    if (rejection !== undefined) throw new Violation(`H${rejection.step}`, rejection.why)
  }
}
