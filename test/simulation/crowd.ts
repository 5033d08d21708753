import { PAGEHIDE_HOLD_MS } from '../../src/base/closing-timeouts.ts'
import type { EnsembleId, ReplicaId } from '../../src/base/ids.ts'
import { Client } from '../../src/client/client.ts'
import { memoryPipe } from '../../src/client/memory-pipe.ts'
import { Dialing, type MeshOrder } from '../../src/mesh/dialing.ts'
import { statusOf } from '../../src/mesh/partners.ts'
import type { ReplicaState } from '../../src/replica/api.ts'
import { bootstrapLog } from '../../src/replica/bootstrap.ts'
import { Replica } from '../../src/replica/replica.ts'
import { Server } from '../../src/sessions/server.ts'
import type { PeerLink } from '../../src/transport/peer-link.ts'
import { MemoryDisk, MemoryTxnLog } from '../fixtures/memory-txn-log.ts'
import { Network, type Station } from './network.ts'
import { World } from './world.ts'

/** Between two browsers a message takes 5 ms and 15 ms more on average, a connection 300 ms. */
const LATENCY = [5, 15] as const
const CONNECT_MS = 300
/** How soon a browser notices that the other end of a connection has crashed, in milliseconds. */
export const NOTICED_MS = 1500
const TICK_MS = 250
const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId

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

  join(): void {
    const id = (1000 + this.members.size) as ReplicaId
    this.members.set(id, new Member(this, id))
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
    if (member !== undefined) this.world.after(this.network.latency(), member, () => act(member))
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
  readonly frozen = false
  readonly backlog: (() => void)[] = []
  readonly id: ReplicaId
  readonly about: Station['about']
  readonly server = new Server()
  readonly replica: Replica
  serves = false
  /** Since when it has not been served any more; null: it is, or never was. */
  unservedSince: number | null = null
  parent: ReplicaId | null = null
  readonly #crowd: Crowd
  readonly dialing: Dialing
  readonly #links = new Map<ReplicaId, { readonly attempt: number; readonly link: PeerLink }>()

  constructor(crowd: Crowd, id: ReplicaId) {
    this.#crowd = crowd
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
    this.replica = new Replica({
      log,
      recovered: log.recover(),
      server: this.server,
      platform: {
        now: () => world.now,
        wall: () => 1_800_000_000_000 + world.now,
        entropy: (length) => Uint8Array.from({ length }, () => random.uint()),
        every,
        soon: (act) => world.after(0, this, act),
      },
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
    const { members, world, network } = this.#crowd
    for (const order of orders) {
      if (order.kind === 'announce') for (const id of members.keys()) this.#tell(id, true, false)
      else if (order.kind === 'answer' || order.kind === 'askToDial')
        this.#tell(order.to, false, order.kind === 'askToDial')
      else if (order.kind === 'full')
        this.#crowd.signal(order.to, (to) => to.#carryOut(to.dialing.refused(this.id, world.now)))
      else if (order.kind === 'dial')
        this.#crowd.signal(order.peer, (to) =>
          to.#carryOut(to.dialing.stepArrived(this.id, 1, order.attempt, world.now)),
        )
      else if (order.kind === 'accept') {
        const { peer, attempt } = order
        const other = members.get(peer)
        world.after(CONNECT_MS, this, () => {
          if (other === undefined || !this.dialing.current(peer, attempt) || !other.dialing.current(this.id, attempt))
            return
          network.connect(this, other, (station, link) => (station as Member).#opened(link, attempt))
        })
      } else if (order.kind === 'close') {
        const open = this.#links.get(order.peer)
        if (open?.attempt === order.attempt) open.link.close(order.reason)
      }
    }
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
