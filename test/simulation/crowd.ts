import { PAGEHIDE_HOLD_MS } from '../../src/base/closing-timeouts.ts'
import type { EnsembleId, ReplicaId } from '../../src/base/ids.ts'
import { Client } from '../../src/client/client.ts'
import { memoryPipe } from '../../src/client/memory-pipe.ts'
import { Dialing, type MeshOrder } from '../../src/mesh/dialing.ts'
import { statusOf } from '../../src/mesh/partners.ts'
import type { Platform, ReplicaState } from '../../src/replica/api.ts'
import { bootstrapLog } from '../../src/replica/bootstrap.ts'
import { Replica } from '../../src/replica/replica.ts'
import { Server } from '../../src/sessions/server.ts'
import type { PeerLink } from '../../src/transport/peer-link.ts'
import { MemoryDisk, MemoryTxnLog } from '../fixtures/memory-txn-log.ts'
import { type LogServer, WitnessPage } from '../unit/replica/log-server.ts'
import { Network, type Station } from './network.ts'
import { Processor } from './processor.ts'
import { World } from './world.ts'

/** Between two browsers a message takes 5 ms and 15 ms more on average, a connection 300 ms. */
const LATENCY = [5, 15] as const
const CONNECT_MS = 300
/** How soon a browser notices that the other end of a connection has crashed, in milliseconds. */
export const NOTICED_MS = 1500
const TICK_MS = 250
/** A relayed attempt is given up after this many milliseconds, as in member-connections.ts. */
const RELAYED_WITHIN_MS = 10_000
/** The round trip to the signaling server that has the vote, in milliseconds. */
const VOTE_MS = 40
export const ENSEMBLE: EnsembleId = '0123456789abcdef0123456789abcdef' as EnsembleId

/** The processor time of a member's work, in milliseconds. */
export interface Costs {
  /** Opening and verifying one signal. */
  readonly signal: number
  /** Each of the two steps at each end of a new link: its socket and keys, then its handshake. */
  readonly connection: number
}

/** How a member differs from the default: a fast device with the next id. */
export interface Device {
  readonly id?: number
  readonly costs?: Costs
  /** The thread that it shares with other members. */
  readonly processor?: Processor
}

/** The members of one ensemble in virtual time, each in a browser of its own. */
export class Crowd {
  readonly world: World
  readonly network: Network
  /** How many observers follow one member at most. Undefined: as in the product. */
  readonly seats: number | undefined
  readonly members = new Map<ReplicaId, Member>()
  leader: Member | undefined
  /** How many messages the leader has sent. */
  sentByLeader = 0
  /** For how long a member was not served after it had been, at most; milliseconds. */
  unserved = 0
  /** The number of attempts that were dialed, of links that opened, and of signals that arrived. */
  readonly counts = { dials: 0, links: 0, signals: 0 }
  /** If true, a signaling server relays all links, and its dialer gives up an attempt sooner. */
  isRelayed = false
  /** Set it before the first member joins, to give the vote to this signaling server. */
  logServer: LogServer | null = null
  /** When a page last ran the witness. */
  voteUsedAt = Number.NEGATIVE_INFINITY
  /** Returns false if there is no network path between these members. Signals still arrive. */
  hasPath: (a: ReplicaId, b: ReplicaId) => boolean = () => true

  constructor(seats?: number, seed = 7) {
    this.seats = seats
    this.world = new World(seed, false)
    this.network = new Network(this.world, ...LATENCY)
    this.network.onSend = (from, _to, messages) => {
      this.network.sent = 0
      if (from === this.leader?.id) this.sentByLeader += messages.length
      return true
    }
  }

  join(device: Device = {}): Member {
    const member = new Member(this, (device.id ?? 1000 + this.members.size) as ReplicaId, device)
    this.members.set(member.id, member)
    return member
  }

  /** The learner that serves the most observers. */
  get largestRelay(): Member | undefined {
    const below = new Map<ReplicaId | null, number>()
    for (const { parent } of this.members.values()) below.set(parent, (below.get(parent) ?? 0) + 1)
    const relays = [...this.members.values()].filter((member) => member !== this.leader)
    return relays.sort((a, b) => (below.get(b.id) ?? 0) - (below.get(a.id) ?? 0))[0]
  }

  /** A signal reaches its member after the time of a message. */
  signal(to: ReplicaId, act: (member: Member) => void): void {
    const member = this.members.get(to)
    if (member === undefined) return
    this.world.after(this.network.latency(), member, () => {
      this.counts.signals++
      member.work('signal')
      act(member)
    })
  }

  /** How many milliseconds it takes until this is so; infinite after two minutes. */
  async until(isSo: () => boolean): Promise<number> {
    const { world } = this
    const began = world.now
    while (!isSo() && world.now - began < 120_000) await world.run(world.now + 5)
    return isSo() ? world.now - began : Number.POSITIVE_INFINITY
  }

  all(isSo: (member: Member) => boolean): boolean {
    for (const member of this.members.values()) if (!isSo(member)) return false
    return true
  }
}

/** A page with its replica and its choice of links. */
export class Member implements Station {
  boot = 0
  readonly id: ReplicaId
  readonly about: Station['about']
  readonly server = new Server()
  readonly replica: Replica
  serves = false
  /** Since when it has not been served any more; null: it is, or never was. */
  unservedSince: number | null = null
  parent: ReplicaId | null = null
  readonly #crowd: Crowd
  readonly #processor: Processor
  readonly #costs: Costs | undefined
  readonly dialing: Dialing
  readonly #links = new Map<ReplicaId, { readonly attempt: number; readonly link: PeerLink }>()

  constructor(crowd: Crowd, id: ReplicaId, device: Device) {
    this.#crowd = crowd
    this.#processor = device.processor ?? new Processor(crowd.world)
    this.#costs = device.costs
    this.id = id
    const browser = `b${id}`
    this.about = { incarnation: 1, browser }
    const { world } = crowd
    const random = world.random('mesh')
    this.dialing = new Dialing(id, () => random.uint() / 2 ** 32)
    const log = new MemoryTxnLog(
      new MemoryDisk(ENSEMBLE, id, crowd.members.size === 0 ? bootstrapLog(ENSEMBLE, id) : []),
    )
    const every = (ms: number, act: () => void): (() => void) => {
      let runs = true
      const again = (): void => {
        if (!runs) return
        act()
        world.after(ms, this, again)
      }
      world.after((ms * random.uint()) / 2 ** 32, this, again)
      return () => {
        runs = false
      }
    }
    const nothing = (): void => undefined
    const platform: Platform = {
      now: () => world.now,
      wall: () => 1_800_000_000_000 + world.now,
      entropy: (length) => Uint8Array.from({ length }, () => random.uint()),
      every,
      soon: (act) => world.after(0, this, act),
    }
    this.replica = new Replica({
      log,
      recovered: log.recover(),
      server: this.server,
      platform,
      listener: {
        changed: (state) => this.#changed(state),
        leading: nothing,
        notLeading: nothing,
        notice: nothing,
        ended: nothing,
      },
      browser,
      voters: 3,
      ...(crowd.seats === undefined ? {} : { observersMax: crowd.seats }),
    })
    this.replica.start()
    every(TICK_MS, () => this.#carryOut(this.dialing.ticked(world.now)))
    if (crowd.logServer !== null) every(TICK_MS, this.#voteAt(crowd.logServer, platform))
  }

  get frozen(): boolean {
    return this.#processor.isBusy
  }

  get backlog(): (() => void)[] {
    return this.#processor.backlog
  }

  work(kind: keyof Costs): void {
    this.#processor.work(this.#costs?.[kind] ?? 0)
  }

  /** Returns the periodic step that runs the witness, once no other page has used it for a while. */
  #voteAt(server: LogServer, platform: Platform): () => void {
    const crowd = this.#crowd
    const { world } = crowd
    const after = (ms: number, then: () => void): (() => void) => {
      world.after(ms, this, then)
      return () => undefined
    }
    const page = new WitnessPage(this.replica, this.server, server, { after, platform: () => platform })
    page.latency = VOTE_MS
    return () => {
      if (page.witness.peer !== null) crowd.voteUsedAt = world.now
      else if (world.now - crowd.voteUsedAt >= NOTICED_MS) {
        if (crowd.leader === this) page.write()
        if (page.run()) crowd.voteUsedAt = world.now
      }
    }
  }

  #changed(state: Parameters<typeof statusOf>[1] & Pick<ReplicaState, 'role'>): void {
    const { now } = this.#crowd.world
    this.parent = state.parent
    if (this.serves && !state.serving) this.unservedSince = now
    if (state.serving) this.servedAgain()
    this.serves = state.serving
    if (state.serving && state.role === 'leading') this.#crowd.leader = this
    else if (this.#crowd.leader === this) this.#crowd.leader = undefined
    this.dialing.statusChanged(statusOf(this.id, state), now)
    this.#carryOut(this.dialing.ticked(now))
  }

  #carryOut(orders: readonly MeshOrder[]): void {
    const { members, world } = this.#crowd
    for (const order of orders) {
      if (order.kind === 'announce') for (const id of members.keys()) this.#tell(id, true, false)
      else if (order.kind === 'answer' || order.kind === 'askToDial')
        this.#tell(order.to, false, order.kind === 'askToDial')
      else if (order.kind === 'full')
        this.#crowd.signal(order.to, (to) => to.#carryOut(to.dialing.refused(this.id, world.now)))
      else if (order.kind === 'dial') this.#dial(order.peer, order.attempt)
      else if (order.kind === 'accept') this.#accept(order.peer, order.attempt)
      else if (order.kind === 'close') {
        const open = this.#links.get(order.peer)
        if (open?.attempt === order.attempt) open.link.close(order.reason)
      }
    }
  }

  #dial(peer: ReplicaId, attempt: number): void {
    const { world, counts, isRelayed } = this.#crowd
    counts.dials++
    this.work('connection')
    this.#crowd.signal(peer, (to) => to.#carryOut(to.dialing.stepArrived(this.id, 1, attempt, world.now)))
    if (!isRelayed) return
    world.after(RELAYED_WITHIN_MS, this, () => {
      if (this.dialing.pendingDials(peer).includes(attempt)) this.dialing.closed(peer, attempt, false, world.now)
    })
  }

  /** Answers a dial. The link opens after both handshakes, if both ends still want it. */
  #accept(peer: ReplicaId, attempt: number): void {
    const crowd = this.#crowd
    const { world, members, network } = crowd
    const other = members.get(peer)
    this.work('connection')
    if (other === undefined || !crowd.hasPath(this.id, peer)) return
    const isWanted = (): boolean => this.dialing.current(peer, attempt) && other.dialing.current(this.id, attempt)
    const connect = (): void => {
      // The server closes one end of a relayed link together with the other.
      if (!isWanted()) return crowd.isRelayed ? this.dialing.closed(peer, attempt, false, world.now) : undefined
      this.work('connection')
      crowd.counts.links++
      network.connect(this, other, (station, link) => (station as Member).#opened(link, attempt))
    }
    world.after(CONNECT_MS / 2, other, () => {
      if (isWanted()) {
        other.dialing.stepArrived(this.id, 1, attempt, world.now)
        other.work('connection')
      }
      world.after(CONNECT_MS / 2, this, connect)
    })
  }

  #tell(to: ReplicaId, asks: boolean, calls: boolean): void {
    const { role } = this.dialing
    const { world } = this.#crowd
    if (to !== this.id)
      this.#crowd.signal(to, (other) =>
        other.#carryOut(
          other.dialing.announced(this.id, 1, world.now, { stands: role, wantsAnswer: asks, wantsDial: calls }),
        ),
      )
  }

  #opened(link: PeerLink, attempt: number): void {
    const { peer } = link
    const { world } = this.#crowd
    this.#links.set(peer, { attempt, link })
    this.dialing.opened(peer, attempt, world.now)
    this.replica.linkOpened(link)
    const tell = link.onclose
    const closed = (reason: string, bad: boolean): void => {
      if (this.#links.get(peer)?.link === link) this.#links.delete(peer)
      this.dialing.closed(peer, attempt, false, world.now)
      tell?.(reason, bad)
    }
    link.onclose = closed
    // A link does not report that its own side has closed it.
    const close = link.close.bind(link)
    link.close = (reason) => {
      if (this.#links.get(peer)?.link !== link) return
      close(reason)
      closed(reason, false)
    }
  }

  /** Counts for how long it was not served. */
  servedAgain(): void {
    const { world, unserved } = this.#crowd
    if (this.unservedSince !== null) this.#crowd.unserved = Math.max(unserved, world.now - this.unservedSince)
    this.unservedSince = null
  }

  crash(): void {
    this.#end()
    this.#crowd.network.crashed(this.id, () => NOTICED_MS)
  }

  /**
   * Its page is closed, and tells the others so. Its worker goes on for as long as the page keeps
   * the browser waiting (see `Tab`).
   */
  close(): void {
    this.replica.leave()
    const { members, network, world } = this.#crowd
    members.delete(this.id)
    for (const id of members.keys())
      this.#crowd.signal(id, (to) => {
        // Its link closes by itself.
        to.dialing.gone(this.id, 1, 'it said goodbye')
        to.replica.peerGone(this.id, 'closed')
      })
    world.after(PAGEHIDE_HOLD_MS, this, () => {
      this.#end()
      network.crashed(this.id, () => network.latency(), true)
    })
  }

  #end(): void {
    const crowd = this.#crowd
    this.boot++
    crowd.members.delete(this.id)
    if (crowd.leader === this) crowd.leader = undefined
  }

  client(): Client {
    const { world } = this.#crowd
    const connect = async () => {
      const [page, replica] = memoryPipe()
      if (!this.replica.clientConnected(replica, { from: 'page', address: '' })) throw new Error('it does not serve')
      return page
    }
    const after = (ms: number, then: () => void) => {
      let waits = true
      world.after(ms, null, () => waits && then())
      return () => {
        waits = false
      }
    }
    return Client.connect(connect, { clock: { now: () => world.now, after }, random: () => 0.5, keptByHost: true })
  }
}
