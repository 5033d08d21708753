import { LogConnection } from '../../../src/server/log/connection.ts'
import { LogStore } from '../../../src/server/log/log-store.ts'
import type { PeerMessage, Peers } from '../../../src/server/peers.ts'
import { Violation } from '../violation.ts'
import type { World } from '../world.ts'
import { type Damage, SimulatedLogDisk } from './log-disk.ts'
import type { Wire } from './server-path.ts'
import { type KeptState, MARK, NOTHING, stateOf, TOPIC } from './stored-records.ts'

/** The id of the log that follows a change of the secret. */
export const NEXT = `${'n'.repeat(32)}/${MARK}`

/** What all processes at one address share. */
export interface ServerSite {
  readonly url: string
  readonly world: World
  /** A fault may change the quotas while the server runs. */
  readonly limits: { perEnsemble: number; inAll: number; readonly reserve: number }
  readonly damage: Damage
  /** The number of processes that share the store. A connection reaches any of them. */
  readonly processes: number
  /** The topic is marked as retired. */
  isRetired?: true
  /** A fence was confirmed while the server had no complete snapshot. */
  wasFencedEmpty?: true
  /** Called with the log before and after each write. `by`: whose request has caused it, if any. */
  readonly stored: (before: KeptState, after: KeptState, by: Wire | null) => void
  readonly broken: (cause: unknown) => void
}

/** A signaling server from one start to its end: the product's store and connections, over a simulated disk. */
export class LogServer {
  readonly site: ServerSite
  readonly #stores: readonly Promise<LogStore>[]
  #state: KeptState
  /** All states that this folder has had. */
  readonly past: KeptState[]
  /** The periods in which one connection has got all confirmations of blocks and of the lease. */
  readonly uses: { readonly by: Wire; readonly from: number; until: number }[] = []
  /** The process has ended. */
  ended = false
  /** The connection whose message is being handled. */
  #current: Wire | null = null

  constructor(site: ServerSite, state = NOTHING, before?: LogServer) {
    const { world, limits, damage } = site
    this.site = site
    this.#state = state
    this.past = [...(before?.past ?? []), state]
    const disk = new SimulatedLogDisk(state.keys, damage, {
      flush: (done) => world.after(world.random('server disk').exp(3), null, () => this.ended || done()),
      issued: () => {
        const by = this.#current
        return (keys) => this.#stored(keys, by)
      },
    })
    const listeners: ((message: PeerMessage) => void)[] = []
    // Days play no part here, and counting them would delay the start by a write.
    const parts = { notice: () => undefined, now: () => world.now, alwaysOn: true }
    this.#stores = Array.from({ length: site.processes }, () =>
      LogStore.over(disk, limits, { ...parts, peers: site.processes > 1 ? peersOf(world, listeners) : null }),
    )
  }

  get url(): string {
    return this.site.url
  }

  /** The next process, over the same folder, or over `state`. `twin`: has backups, too. */
  again(state = this.#state, twin?: LogServer): LogServer {
    const next = new LogServer(this.site, state, this)
    next.past.unshift(...(twin?.past ?? []))
    return next
  }

  /** What is durable. */
  get state(): KeptState {
    return this.#state
  }

  get end(): string | null {
    return this.#state.records.at(-1)?.end ?? null
  }

  /** Marks the topic as the hub does, and has one of the processes fence the log. */
  async retire(): Promise<void> {
    this.#current = null
    this.site.isRetired = true
    await (await this.site.world.random('balancer').pick(this.#stores)).retire(TOPIC, NEXT)
    if (!this.ended && this.end === null) this.site.wasFencedEmpty = true
  }

  /** Serves a connection to the log. Returns what passes it a request, or null for its end. */
  accept(wire: Wire, send: (message: string | Uint8Array | null) => void): (request: Uint8Array | null) => void {
    let isOpen = true
    const socket = {
      send: (message: string | Uint8Array) => {
        if (!isOpen) return
        const confirms = typeof message === 'string' && /^{"type":"(stored|holds)"/.test(message)
        if (confirms) this.#confirmed(wire)
        if (confirms && this.site.wasFencedEmpty && this.end !== null)
          this.site.broken(new Violation('S3', `${this.url} confirms a log that was created after the fence`))
        send(message)
      },
      unsentBytes: () => 0,
      close: () => {
        send(null)
        isOpen = false
      },
      pause: () => undefined,
      resume: () => undefined,
    }
    // Every connection is admitted, like one that was open before the topic was retired.
    const log = { topic: TOPIC, ensemble: MARK, browser: null, next: NEXT }
    const successor = async (): Promise<string | null> => (this.site.isRetired ? NEXT : null)
    const parts = { bytesPerSecond: Infinity, access: {}, isResumed: false, successor }
    const reached = this.site.world.random('balancer').pick(this.#stores)
    const connection = reached.then((store) => new LogConnection(store, socket, log, parts))
    return (request) => {
      this.#current = wire
      void connection.then((open) => {
        if (request === null) open.closed()
        else if (!open.pass(request)) this.site.broken(new Error(`the server cannot read request ${request[0]}`))
      })
    }
  }

  #confirmed(by: Wire): void {
    const { now } = this.site.world
    const last = this.uses.at(-1)
    if (last?.by === by) last.until = now
    else this.uses.push({ by, from: now, until: now })
  }

  #stored(keys: KeptState['keys'], by: Wire | null): void {
    try {
      const before = this.#state
      this.#state = stateOf(keys)
      this.past.push(this.#state)
      this.site.stored(before, this.#state, by)
    } catch (error) {
      this.site.broken(error)
    }
  }
}

/** One process's end of a broadcast that loses some messages. `all` has the listeners of all ends. */
function peersOf(world: World, all: ((message: PeerMessage) => void)[]): Peers {
  const own = new Set<unknown>()
  const random = world.random('peers')
  return {
    listen(listener) {
      own.add(listener)
      all.push(listener)
    },
    send(message) {
      for (const listener of all)
        if (!own.has(listener) && !random.is(0.02)) world.after(random.exp(5), null, () => listener(message))
    },
    roundTrip: () => new Promise((resolve) => world.after(100, null, resolve)),
  }
}
