import type { EnsembleId, LinkId, ReplicaId } from '../../src/base/ids.ts'
import { TIMES } from '../../src/base/limits.ts'
import { makeZxid } from '../../src/base/zxid.ts'
import { Writer } from '../../src/jute/writer.ts'
import type { Order } from '../../src/zab/facts.ts'
import { bootstrapEntries, encodeConfig } from '../../src/zab/membership.ts'
import type { Message } from '../../src/zab/messages.ts'
import { makePeer, type Peer } from '../../src/zab/peer.ts'
import { startFollowing, startLeading, stepDown } from '../../src/zab/roles.ts'
import { step } from '../../src/zab/step.ts'
import { Checkers } from './checkers.ts'
import { copyOf, type DiskState, emptyDisk, goBack, land, recover } from './disk.ts'
import { Random } from './random.ts'
import { applyEntry, restore, snapshotOf, type Walker } from './walker.ts'

const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId
const SAME_BROWSER = 'one'

export interface WalkOptions {
  readonly voters: number
  readonly observers: number
  /** The number of observers that each peer accepts below itself. */
  readonly room: number
  readonly steps: number
}

/** How often each action happens, compared with the others. A walk multiplies them at random. */
const WEIGHTS = {
  deliver: 20,
  disk: 8,
  request: 1,
  lead: 0.3,
  follow: 3,
  stepDown: 0.15,
  crash: 0.3,
  reset: 0.15,
  /** Draws anew whether a turn ends after every event, or only after some. */
  turnEnds: 0.15,
  tick: 0.2,
  reconfig: 0.3,
}
const ACTIONS = Object.keys(WEIGHTS) as (keyof typeof WEIGHTS)[]

/**
 * An untimed walk: the product's core with FIFO channels and FIFO disks, and an oracle instead of
 * elections, which may tell any peer at any moment to lead, or to follow any other. Within seconds
 * it reaches situations that timed lives hardly ever meet.
 */
export class Walk {
  readonly #random: Random
  readonly #walkers: Walker[] = []
  readonly #checkers: Checkers
  readonly #channels = new Map<string, { readonly link: LinkId; readonly message: Message }[]>()
  readonly #links = new Map<string, LinkId>()
  readonly #weights: readonly number[]
  readonly marks = new Map<string, number>()
  readonly trail: string[] = []
  /** The numbers of the actions so far. */
  readonly actions: number[] = []
  readonly #seed: number
  #nextLink = 1
  #request = 0
  #turnEndsAlways: boolean
  readonly #backwards: boolean
  readonly #observersMax: number
  readonly #copies = new Map<Walker, DiskState>()

  constructor(seed: number, options: WalkOptions) {
    this.#seed = seed
    this.#random = new Random(seed, 'walk')
    this.#observersMax = options.room
    const ids = Array.from({ length: options.voters + options.observers }, (_, i) => (i + 1) as ReplicaId)
    const voters = ids.slice(0, options.voters)
    const [, format] = bootstrapEntries(ENSEMBLE, 1 as ReplicaId, [makeZxid(0, 1), makeZxid(0, 2)])
    const config = {
      zxid: makeZxid(0, 1),
      kind: 'config',
      bytes: encodeConfig({ ensemble: ENSEMBLE, voters, oldVoters: null }),
    } as const
    this.#checkers = new Checkers(
      () => this.#walkers.map(({ disk }) => disk),
      () => this.#walkers.map(({ peer }) => peer),
    )
    for (const id of ids) {
      const founding = voters.includes(id) && format !== undefined ? [config, format] : []
      const disk = emptyDisk(ENSEMBLE, id, founding)
      this.#walkers.push({ id, disk, peer: this.#peer(disk), writes: [], position: 0, sum: 0, count: 0 })
    }
    const c = this.#random
    const often = (): number => c.pick([0.2, 1, 1, 5])
    this.#weights = ACTIONS.map((action) => WEIGHTS[action] * often())
    this.#turnEndsAlways = c.is(0.5)
    this.#backwards = c.is(0.4)
    if (this.#backwards) for (const walker of this.#walkers) this.#copies.set(walker, copyOf(walker.disk))
  }

  #peer(disk: DiskState): Peer {
    const recovered = recover(disk)
    return makePeer(
      {
        id: disk.replica,
        browser: SAME_BROWSER,
        format: 1,
        voters: 3,
        timing: TIMES,
        proposalsInFlightMax: 64,
        batchBytesMax: 1 << 20,
        historyEntriesMax: this.#random.pick([2, 8, 1000]),
        observersMax: this.#observersMax,
        seed: this.#random.uint(),
      },
      recovered,
      1,
    )
  }

  /**
   * Runs the walk. `only`: leaves out all other actions. Each action draws from a random stream of
   * its own, so that leaving one out does not change the others.
   */
  run(steps: number, only?: ReadonlySet<number>): void {
    for (const walker of this.#walkers) this.#step(walker, { kind: 'ticked', now: 1 })
    for (const { id: a } of this.#walkers) for (const { id: b } of this.#walkers) if (a < b) this.#connect(a, b)
    for (let i = 0; i < steps; i++) {
      if (only !== undefined && !only.has(i)) continue
      this.actions.push(i)
      this.#random.turnTo(this.#seed, i)
      this.#act()
    }
  }

  #act(): void {
    const c = this.#random
    let total = 0
    for (const weight of this.#weights) total += weight
    let at = c.real() * total
    let drawn = 0
    for (; drawn < this.#weights.length - 1; drawn++) {
      at -= this.#weights[drawn] as number
      if (at < 0) break
    }
    const walker = c.pick(this.#walkers)
    switch (ACTIONS[drawn]) {
      case 'deliver':
        return this.#deliver()
      case 'disk':
        return this.#land(walker, walker.writes.length)
      case 'request':
        return this.#propose(walker)
      case 'lead':
        return this.#lead(walker)
      case 'follow':
        return this.#follow(walker, c.pick(this.#walkers))
      case 'stepDown': {
        this.#say('stepDown', walker.id)
        return this.#force(walker, (peer, orders) => stepDown(peer, 'the walk says so', orders))
      }
      case 'crash':
        return this.#crash(walker)
      case 'reset': {
        const other = c.pick(this.#walkers)
        if (other !== walker) {
          this.#say('reset', walker.id, other.id)
          this.#connect(walker.id, other.id)
        }
        return
      }
      case 'turnEnds':
        this.#turnEndsAlways = c.is(0.5)
        return
      case 'tick': {
        const now = walker.peer.now + c.pick([0, 50, 300, 1100])
        this.#say('tick', walker.id, now)
        return this.#step(walker, { kind: 'ticked', now })
      }
      default:
        return this.#reconfig(walker)
    }
  }

  #reconfig(walker: Walker): void {
    if (walker.peer.role.kind !== 'leading') return
    const voters = this.#walkers.map(({ id }) => id).filter(() => this.#random.is(0.6))
    if (voters.length % 2 === 0) voters.pop()
    this.#say('reconfig', walker.id, voters.join())
    this.#step(walker, { kind: 'reconfigRequested', tag: 1, voters })
  }

  #say(...words: (string | number)[]): void {
    this.trail.push(words.join(' '))
  }

  #connect(a: ReplicaId, b: ReplicaId): void {
    const link = this.#nextLink++ as LinkId
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      this.#channels.set(`${from} ${to}`, [])
      const walker = this.#walker(from)
      const old = this.#links.get(`${from} ${to}`)
      if (old !== undefined) this.#step(walker, { kind: 'linkClosed', peer: to, link: old, reason: 'reset' })
      this.#links.set(`${from} ${to}`, link)
    }
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      const about = { incarnation: 1, browser: SAME_BROWSER }
      this.#step(this.#walker(from), { kind: 'linkOpened', peer: to, link, about })
    }
  }

  #walker(id: ReplicaId): Walker {
    return this.#walkers[id - 1] as Walker
  }

  #deliver(): void {
    const full = [...this.#channels].filter(([, queue]) => queue.length > 0)
    if (full.length === 0) return
    const [key, queue] = this.#random.pick(full)
    const [from, to] = key.split(' ').map(Number) as [ReplicaId, ReplicaId]
    const next = queue.shift()
    if (next === undefined || next.link !== this.#links.get(key)) return
    this.#say('deliver', from, to, next.message.kind)
    this.#step(this.#walker(to), { kind: 'received', from, link: next.link, message: next.message })
  }

  #land(walker: Walker, most: number): void {
    if (most === 0) return
    const count = this.#random.int(1, most)
    this.#say('disk', walker.id, count)
    let last = 0
    for (const pending of walker.writes.splice(0, count)) {
      land(walker.disk, pending)
      last = pending.write
    }
    this.#step(walker, { kind: 'stored', write: last })
  }

  #propose(walker: Walker): void {
    this.#say('request', walker.id)
    this.#step(walker, { kind: 'requested', requests: [new Writer().int(++this.#request).finish()] })
  }

  /**
   * The oracle: a peer that is looking, and has reported all that its disk holds, may believe that
   * it was elected.
   */
  #lead(walker: Walker): void {
    const { role } = walker.peer
    if (
      role.kind !== 'looking' ||
      role.settling ||
      walker.peer.demoted ||
      !walker.peer.history.configs.at(-1)?.config.voters.includes(walker.id)
    )
      return
    this.#say('lead', walker.id)
    this.#force(walker, startLeading)
  }

  #follow(walker: Walker, leader: Walker): void {
    const { role } = walker.peer
    if (walker === leader || role.kind !== 'looking' || role.settling || leader.peer.role.kind === 'looking') return
    this.#say('follow', walker.id, leader.id)
    this.#force(walker, (peer, orders) => startFollowing(peer, leader.id, orders))
  }

  #force(walker: Walker, act: (peer: Peer, orders: Order[]) => void): void {
    const orders: Order[] = []
    act(walker.peer, orders)
    this.#carryOut(walker, orders)
  }

  #crash(walker: Walker): void {
    const keep = this.#random.int(0, walker.writes.length)
    this.#say('crash', walker.id, keep)
    for (const pending of walker.writes.slice(0, keep)) land(walker.disk, pending)
    walker.writes.length = 0
    this.#goBack(walker)
    walker.peer = this.#peer(walker.disk)
    walker.position = this.#checkers.positionAfter(walker.disk.base)
    restore(walker, walker.disk.snapshot)
    for (const entry of walker.disk.entries) {
      if (entry.zxid > walker.disk.committed) break
      walker.position = this.#checkers.replayed(walker.disk, walker.position, entry.zxid, entry.bytes)
      applyEntry(walker, entry.bytes)
    }
    for (const other of this.#walkers) if (other !== walker) this.#connect(walker.id, other.id)
    this.#step(walker, { kind: 'ticked', now: walker.peer.now })
  }

  /** Some disks go back to an earlier state when the peer crashes. These peers notice it. */
  #goBack(walker: Walker): void {
    const copy = this.#copies.get(walker)
    if (!this.#backwards || !this.#random.is(0.5)) return
    if (copy === undefined || this.#random.is(0.3)) {
      this.#copies.set(walker, copyOf(walker.disk))
      return
    }
    this.#say('backwards', walker.id)
    goBack(walker.disk, copy, true)
    this.#checkers.forgive(walker.disk)
  }

  #step(walker: Walker, fact: Parameters<typeof step>[1]): void {
    this.#carryOut(walker, step(walker.peer, fact))
    if (this.#turnEndsAlways || this.#random.is(0.3)) this.#carryOut(walker, step(walker.peer, { kind: 'turnEnded' }))
    this.#checkers.afterEvent(walker.peer, walker.disk)
  }

  #carryOut(walker: Walker, orders: Order[]): void {
    for (let i = 0; i < orders.length; i++) {
      const order = orders[i] as Order
      if (order.kind === 'send') {
        this.#checkers.sent(walker.peer, walker.disk, order.message)
        const key = `${walker.id} ${order.to}`
        // The oracle decides elections. Notifications would only start them, so they are dropped.
        if (order.message.kind !== 'notification' && this.#links.get(key) === order.link) {
          this.#channels.get(key)?.push({ link: order.link, message: order.message })
        }
      } else if (order.kind === 'sendSnapshot') {
        const bytes = snapshotOf(walker)
        const message: Message = { kind: 'snapshotChunk', nonce: order.nonce, last: true, bytes }
        this.#channels.get(`${walker.id} ${order.to}`)?.push({ link: order.link, message })
      } else if (order.kind === 'write') {
        walker.writes.push({ write: order.write, changes: order.changes, committed: walker.peer.committed })
      } else if (order.kind === 'prepare') {
        const bytes = new Writer().long(order.zxid).buffer(order.request).finish()
        orders.push(...step(walker.peer, { kind: 'prepared', zxid: order.zxid, bytes }))
      } else if (order.kind === 'deliver') {
        for (const entry of order.entries) {
          walker.position = this.#checkers.delivered(walker.peer, walker.position, entry.zxid, entry.bytes)
          applyEntry(walker, entry.bytes)
          this.#checkers.digest(walker.id, entry.zxid, `${walker.count}:${walker.sum}`)
        }
      } else if (order.kind === 'restore') {
        walker.position = this.#checkers.positionAfter(order.zxid)
        restore(walker, order.chunks)
      } else if (order.kind === 'mark') {
        this.marks.set(order.name, (this.marks.get(order.name) ?? 0) + 1)
      }
    }
  }

  get committed(): number {
    return this.#checkers.committed
  }
}
