import type { EnsembleId, ReplicaId, SessionId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { SealedLog } from '../../../src/member/server-log/sealed-log.ts'
import { readEnd } from '../../../src/replica/server-log/records.ts'
import { footprint } from '../../../src/server/log/stored-log.ts'
import type { ReplicaServer } from '../../../src/sessions/orders.ts'
import { bootstrapEntries } from '../../../src/zab/membership.ts'
import type { Checkers } from '../checkers.ts'
import { emptyDisk } from '../disk.ts'
import { Network } from '../network.ts'
import { Node } from '../node.ts'
import type { Random } from '../random.ts'
import { RandomFaults } from '../random-faults.ts'
import { Violation } from '../violation.ts'
import { World } from '../world.ts'
import { checksumCipher } from './checksum-cipher.ts'
import { demandSameHistory } from './compaction-check.ts'
import { LogServer, type ServerSite } from './log-server.ts'
import { PageAtServer } from './page.ts'
import { type ServerPath, SimulatedSocket, type Wire } from './server-path.ts'
import { isServed, stateOf, votersAt, votesAlone, votesThere } from './states.ts'
import { type KeptState, MARK, TOPIC } from './stored-records.ts'

const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId

export interface WitnessReport {
  readonly seed: number
  readonly failure: string | null
  readonly virtualMs: number
  readonly events: number
  readonly committed: number
  readonly marks: ReadonlyMap<string, number>
  readonly log: readonly string[]
  readonly faults: readonly string[]
}

/** What a life checks in its pages. */
export interface Rules {
  readonly checkers: Checkers | null
  /** `node`: null for a copy of the tree that no page uses. */
  makeServer(node: Node | null): ReplicaServer
  /** The page's process has begun, or has crashed. */
  started?(node: Node): void
  crashed?(node: Node): void
  /** After each event, for each page that runs. */
  check(node: Node): void
  /** A server has added a record to its log, over this connection. */
  stored(before: KeptState, after: KeptState, wire: Wire): void
  /** A number that grows with each txn that this page has applied. */
  written(node: Node): number
}

/**
 * Within so many milliseconds the only page that is left writes. It takes some 3 s. But a page that
 * has just begun to follow another one waits much longer for that.
 */
const ALONE_WITHIN = 20_000

/** A quota that no run reaches, and the voter's reserve, in bytes. */
const ROOMY = 1e9
const RESERVE = 100_000

/**
 * Pages on several devices, whose ensemble has its only vote at a signaling server. They crash,
 * close, freeze, and lose their links to each other and to servers.
 */
export class Scene {
  readonly seed: number
  readonly world: World
  readonly nodes: Node[] = []
  readonly pages = new Map<Node, PageAtServer>()
  readonly urls: readonly string[]
  /** The process that runs at each address. */
  readonly servers = new Map<string, LogServer>()
  readonly #rules: Rules
  readonly #network: Network
  readonly #faults: RandomFaults
  readonly #marks = new Map<string, number>()
  readonly #lines: string[] = []
  readonly path: ServerPath
  readonly #size: number
  readonly #sameBrowser: boolean
  readonly #partBytes: number
  readonly #gainBytes: number
  readonly #cipher = checksumCipher()
  /** Pages that do not reach the servers, with the number of reasons. */
  readonly #cutOff = new Map<Node, number>()
  /** When the quota at each address was last lowered, and how much the log took then. */
  readonly #lowered = new Map<string, { readonly at: number; bytes: number }>()
  readonly #silent = new Map<string, number>()
  /** What happens to the page that next has such a record stored. */
  #ambush: { readonly of: 'promise' | 'any'; readonly strike: (node: Node) => void } | null = null
  /** No new faults begin. */
  calm = false
  /** May servers forget something, or lie? */
  isDoubtful = false
  /** Has a server been full? */
  wasFull = false
  #broken: unknown = null
  #requests = 0n
  /** The process that answers this page at this address. */
  at: ServerPath['at'] = (_, url) => this.servers.get(url) as LogServer

  constructor(seed: number, only: readonly string[] | null, rules: Rules) {
    this.seed = seed
    this.#rules = rules
    const world = new World(seed, seed % 2 === 1)
    this.world = world
    const shape = world.random('shape')
    this.#size = shape.pick([1, 2, 2, 3, 3, 4])
    const toServer = shape.pick([1, 5, 30, 100])
    this.#sameBrowser = shape.is(0.2)
    this.#partBytes = shape.pick([16_384, 1000, 100, 30])
    this.#gainBytes = shape.pick([2000, 10_000, 50_000])
    this.#network = new Network(world, 1, shape.pick([1, 5, 30]))
    this.#faults = new RandomFaults(world, only === null ? null : new Set(only), () => false)
    this.urls = shape.is(0.8) ? ['wss://one/'] : ['wss://one/', 'wss://two/']
    const processes = world.random('processes').is(0.3) ? 3 : 1
    if (processes > 1) this.count('shared-store')
    for (const url of this.urls) {
      const site: ServerSite = {
        url,
        world,
        processes,
        damage: new WeakMap(),
        limits: { perEnsemble: ROOMY, inAll: ROOMY, reserve: RESERVE },
        stored: (before, after, wire) => this.#stored(site, before, after, wire),
        broken: (cause) => this.breaks(cause),
      }
      this.servers.set(url, new LogServer(site))
    }
    this.path = {
      world,
      urls: this.urls,
      at: (node, url) => this.at(node, url),
      latency: () => 1 + world.random('server').exp(toServer),
      reaches: (node, url) => (this.#silent.get(url) ?? 0) === 0 && !this.#cutOff.has(node),
    }
  }

  /** Plays the life. */
  async play(life: () => Promise<void>): Promise<WitnessReport> {
    const { world, seed } = this
    let failure: string | null = null
    for (let i = 0; i < this.#size; i++) world.after(i * 700, null, () => this.#join())
    this.#dial()
    this.#write()
    try {
      await this.pass(this.#size * 700)
      await life()
    } catch (error) {
      failure = error instanceof Violation ? error.message : String((error as Error)?.stack ?? error)
    }
    for (const { replica } of this.nodes)
      for (const [name, n] of Object.entries((await replica?.inspect())?.marks ?? {})) this.count(name, n)
    const [log, faults, marks] = [this.#lines, this.#faults.happened, this.#marks]
    const committed = Math.max(0, ...this.nodes.map((node) => this.#rules.written(node)))
    return { seed, failure, virtualMs: world.now, events: world.events, committed, marks, log, faults }
  }

  pass = (ms: number): Promise<void> => this.world.run(this.world.now + ms, this.watch)

  /** Lets time pass until the condition holds. Returns false if it does not in time. */
  async until(ms: number, holds: () => boolean): Promise<boolean> {
    const stop = (): boolean => this.watch() || holds()
    await this.world.run(this.world.now + ms, stop)
    return stop()
  }

  say = (line: string): void => void this.#lines.push(`${String(this.world.now).padStart(6)} ${line}`)

  count(name: string, times = 1): void {
    this.#marks.set(name, (this.#marks.get(name) ?? 0) + times)
  }

  /** The life ends with this. */
  breaks(cause: unknown): void {
    this.#broken ??= cause
  }

  /** The page asks for a write. */
  request(node: Node): void {
    node.replica?.endSession(++this.#requests as SessionId)
  }

  /** Adds a fault, which some lives have `perSecond` times a second. */
  fault(name: string, perSecond: number, what: (node: Node, random: Random) => void): void {
    this.#faults.every(name, this.world.random('rates').is(0.6) ? perSecond : 0, (random) => {
      if (!this.calm && this.nodes.length > 0) what(random.pick(this.nodes), random)
    })
  }

  /** The faults that pages, networks and honest servers have. */
  causeFaults(): void {
    this.fault('crash', 0.3, (node, random) => this.end(node, random, 'crash', 1000))
    this.fault('leave', 0.3, (node, random) => this.end(node, random, 'leave', 1000))
    this.fault('freeze', 0.3, (node, random) => this.freeze(node, 200 + random.exp(3000)))
    this.fault('stepDown', 0.2, (node) => node.replica?.stepDown('asked'))
    this.fault('hide', 0.2, (node) => node.hide(!node.hidden))
    this.fault('apart', 0.3, (node, random) => this.part(node, random.pick(this.nodes), 200 + random.exp(3000)))
    this.fault('offline', 0.3, (node, random) => this.#cutFromServers(node, 200 + random.exp(3000)))
    // Its page goes on to read and write, and may believe that it leads.
    this.fault('network', 0.3, (node, random) => this.cutOff(node, 2000 + random.exp(4000)))
    // The server has a record, and its page does not learn that in time, or ever.
    this.fault('ambush', 0.3, (_, random) => {
      const ms = 1500 + random.exp(2000)
      const strike = random.pick([
        (node: Node) => this.freeze(node, ms),
        (node: Node) => this.end(node, random, 'crash', 1000),
        (node: Node) => this.#cutFromServers(node, ms),
      ])
      this.#ambush = { of: random.pick(['promise', 'any']), strike }
    })
    this.fault('silent', 0.1, (_, random) => {
      const url = random.pick(this.urls)
      this.say(`the server ${url} is silent`)
      this.#silent.set(url, (this.#silent.get(url) ?? 0) + 1)
      this.world.after(200 + random.exp(2000), null, () => {
        this.#silent.set(url, Math.max(0, (this.#silent.get(url) ?? 0) - 1))
      })
    })
    // It gives its vote to pages, which then need each other.
    this.fault('full', 0.1, (_, random) => {
      const server = this.servers.get(random.pick(this.urls)) as LogServer
      this.lowerQuota(server, random)
      this.world.after(1000 + random.exp(3000), null, () => {
        if (!this.calm) this.#raiseQuota(server.url)
      })
    })
    this.fault('restart', 0.1, (_, random) => this.restart(this.servers.get(random.pick(this.urls)) as LogServer))
  }

  /** For this long the page reaches neither servers nor other pages. */
  cutOff(node: Node, ms: number): void {
    this.#cutFromServers(node, ms)
    for (const other of this.nodes) this.part(node, other, ms)
  }

  /** Sets the server's quota to anything from nothing to three times the size of its log. */
  lowerQuota({ site, state }: LogServer, random: Random): void {
    site.limits.perEnsemble = Math.floor(
      (state.head?.bytes ?? 1000) * random.pick([0, 0.5, 1, 1.2, 3]) * random.real() * 2,
    )
    this.say(`the server ${site.url} has a quota of ${site.limits.perEnsemble} bytes`)
    this.#lowered.set(site.url, { at: this.world.now, bytes: state.head === null ? 0 : footprint(state.head) })
    this.wasFull = true
  }

  /** An operator restarts the server with a larger quota. */
  #raiseQuota(url: string): void {
    const server = this.servers.get(url) as LogServer
    if (server.site.limits.perEnsemble === ROOMY) return
    server.site.limits.perEnsemble = ROOMY
    this.restart(server)
  }

  /** Downloads the whole log at this address, as a device does that has nothing. */
  readAsNewDevice(url: string): void {
    const node = this.nodes[0] as Node
    const socket = new SimulatedSocket(this.path, node, url)
    const parts = { socket, key: this.#cipher, topic: TOPIC, ensemble: MARK, now: () => this.world.now }
    void SealedLog.open({ ...parts, over: new AbortController().signal })
      .then((log) => log.read())
      // The server knows of the damage by now, and needs a moment to learn it from the page.
      .catch(() => undefined)
      .then(() => this.world.after(2000, node, () => socket.close()))
  }

  /**
   * The server's process ends, and another one begins with its folder, or with `state`. What it has
   * confirmed is on its disk.
   */
  restart(server: LogServer, state?: KeptState, twin?: LogServer): void {
    this.say(`the server ${server.url} is started again`)
    server.ended = true
    this.servers.set(server.url, server.again(state, twin))
  }

  /** All faults are over, and all pages are there. */
  heal(): void {
    this.calm = true
    this.say('together')
    this.#network.heal()
    this.#cutOff.clear()
    this.#silent.clear()
    for (const url of this.urls) this.#raiseQuota(url)
    for (const node of this.nodes) {
      this.thaw(node)
      this.start(node)
    }
  }

  /**
   * W1: all others crash, close, or fall silent, and this page writes, if a server has the vote.
   */
  async demandAlone(alone: Node, random: Random): Promise<void> {
    const isKnown = this.nodes.every(votesThere)
    await this.#leaveAlone(alone, random)
    // A server that was restored does not know that it has given the vote away.
    const hasVote = [...this.servers.values()].some(votesAlone) && (isKnown || !this.isDoubtful)
    if (!hasVote) return this.count('alone-without-vote')
    const from = this.world.now
    let before: number | null = null
    const writes = (): boolean => {
      const written = this.#rules.written(alone)
      before = isServed(alone) ? (before ?? written) : null
      return before !== null && written > before
    }
    const ask = (): void => {
      this.request(alone)
      if (!writes()) this.world.after(200, null, ask)
    }
    ask()
    if (!(await this.until(ALONE_WITHIN, writes)))
      throw new Violation('W1', `${alone.id} is alone, and does not write:${this.states()}`)
    const took = this.world.now - from
    this.count(took <= 5000 ? 'alone' : took <= 10_000 ? 'alone-after-5-s' : 'alone-after-10-s')
    this.say(`${alone.id} writes after ${took} ms`)
  }

  async #leaveAlone(alone: Node, random: Random): Promise<void> {
    if (alone.frozen) this.thaw(alone)
    await this.pass(random.pick([0, 0, 1000, 5000]))
    this.say(`only ${alone.id} is left`)
    if (alone.lull > 0) this.count('left-alone-in-a-lull')
    for (const node of this.nodes) {
      if (node === alone) continue
      const how = random.pick(['crash', 'leave', 'freeze'] as const)
      if (how === 'freeze') this.freeze(node, null)
      else this.end(node, random, how, null)
    }
    await this.pass(random.pick([30, 3000]))
    this.start(alone)
    // Faults that have begun end by themselves.
    await this.until(30_000, () => [...this.#silent.values()].every((n) => n === 0) && !this.#cutOff.has(alone))
  }

  states = (): string =>
    [
      ...this.nodes.map((node) => stateOf(node, this.pages.get(node))),
      ...[...this.servers.values()].map(({ url, end }) => `${url} ${end}`),
    ]
      .map((line) => `\n  ${line}`)
      .join('')

  start(node: Node): void {
    if (node.alive) return
    this.say(`start ${node.id}`)
    node.start()
    this.#rules.started?.(node)
    const page = new PageAtServer(node, {
      ensemble: ENSEMBLE,
      path: this.path,
      makeServer: () => this.#rules.makeServer(null),
      cipher: this.#cipher,
      partBytes: this.#partBytes,
      gainBytes: this.#gainBytes,
      count: (mark) => this.count(mark),
      setAside: () => this.count('set-aside'),
      say: this.say,
    })
    this.pages.set(node, page)
  }

  end(node: Node, random: Random, how: 'crash' | 'leave', away: number | null): void {
    if (!node.alive || node.frozen) return
    this.say(`${how} ${node.id}`)
    if (how === 'leave') node.replica?.leave()
    const { boot } = node
    this.world.after(how === 'leave' ? 20 : 0, null, () => {
      if (node.boot === boot) {
        this.#network.crashed(node.id, () => 50)
        node.crash(random)
        this.#rules.crashed?.(node)
      }
      if (away !== null) this.world.after(20 + random.exp(away), null, () => this.start(node))
    })
  }

  freeze(node: Node, ms: number | null): void {
    if (!node.alive || node.frozen) return
    this.say(`freeze ${node.id}`)
    node.freeze()
    if (ms !== null) this.world.after(ms, null, () => this.thaw(node))
  }

  thaw(node: Node): void {
    if (!node.frozen) return
    this.say(`thaw ${node.id}`)
    node.thaw()
  }

  readonly watch = (): boolean => {
    if (this.#broken !== null) throw this.#broken
    for (const node of this.nodes) {
      if (node.replica === null && node.ended !== null) {
        this.say(`ended ${node.id}: ${node.ended}`)
        node.ended = null
        this.#network.crashed(node.id, () => 50)
        this.world.after(100, null, () => this.start(node))
      }
      if (node.replica !== null) this.#rules.check(node)
    }
    return false
  }

  #join(): void {
    const { world } = this
    const id = (this.nodes.length + 1) as ReplicaId
    const founding = id === 1 ? bootstrapEntries(ENSEMBLE, id, [makeZxid(0, 1), makeZxid(0, 2)]) : []
    const node: Node = new Node({
      world,
      disk: emptyDisk(ENSEMBLE, id, founding),
      diskFaults: { latency: world.random('shape').pick([1, 3, 15]), stall: 0, failure: 0 },
      checkers: this.#rules.checkers,
      recordedLog: null,
      browser: this.#sameBrowser ? 'one' : `b${id}`,
      voters: world.random('shape').pick([1, 3] as const),
      snapshotEvery: world.random('snapshots').pick([5, 50, 5000]),
      historyEntriesMax: world.random('memory').pick([3, 30, 20_000]),
      observersMax: 8,
      deployedAt: 0,
      lasting: false,
      phone: false,
      handoverAfterHidden: 3000,
      lies: false,
      lulls: true,
      onWrite: () => undefined,
      makeServer: () => this.#rules.makeServer(node),
      truth: null,
      marks: this.#marks,
      onBroken: (cause) => this.breaks(cause),
      listener: {
        changed: (state) => this.pages.get(node)?.changed(state),
        notLeading: () => this.pages.get(node)?.wake(),
        delivered: () => this.pages.get(node)?.wake(),
      },
    })
    this.nodes.push(node)
    this.say(`join ${id}`)
    this.start(node)
  }

  #dial(): void {
    const there = this.nodes.filter((node) => node.alive && !node.frozen)
    for (const [i, a] of there.entries())
      for (const b of there.slice(i + 1))
        if (!this.#network.connected(a.id, b.id) && !this.#network.isCut(a.id, b.id))
          this.#network.connect(a, b, (station, link) => (station as Node).linkOpened(link))
    this.world.after(this.world.random('mesh').int(50, 300), null, () => this.#dial())
  }

  /** Asks any page for a write, or for what the life makes of it. */
  asks: (node: Node, random: Random) => void = (node) => this.request(node)

  #write(): void {
    const writes = this.world.random('writes')
    const node = this.nodes.length > 0 ? writes.pick(this.nodes) : undefined
    if (node !== undefined && !node.frozen) this.asks(node, writes)
    // Now and then nothing is written for a moment, or for long enough that a lull begins.
    const pause = writes.is(0.02) ? writes.pick([1500, 1500, 3500]) + writes.exp(1000) : writes.exp(100)
    this.world.after(1 + pause, null, () => this.#write())
  }

  /** A write has become durable at a server. */
  #stored({ url, limits }: ServerSite, before: KeptState, after: KeptState, wire: Wire | null): void {
    const [had, has] = [before.head, after.head]
    if (has !== null && had !== null) {
      if (has.next < had.next) this.count('record-discarded')
      // The quota may have been lowered since the log got its size.
      const { perEnsemble: quota, reserve } = limits
      const lowered = this.#lowered.get(url) ?? { at: 0, bytes: 0 }
      if (this.world.now - lowered.at < 100) lowered.bytes = Math.max(lowered.bytes, footprint(has))
      else if (footprint(has) > Math.max(footprint(had), Math.max(quota, lowered.bytes) + quota + reserve))
        throw new Violation('W10', `the log takes more than its share: ${JSON.stringify(has)}`)
    }
    if (after.records.at(-1) === before.records.at(-1)) {
      if (after.records[0] === before.records[0]) return
      this.say(`the log at ${url} has a new snapshot`)
      this.count('snapshot-uploaded')
      return demandSameHistory(before.records, after.records, () => this.#rules.makeServer(null))
    }
    if (wire === null || after.records.length === 0) throw new Violation('W10', 'a server has lost whole records')
    if (votersAt(after) !== votersAt(before)) this.say(`the log at ${url} has ${votersAt(after)}`)
    this.#rules.stored(before, after, wire)
    this.#spring(after, wire.node)
  }

  #spring({ records }: KeptState, node: Node): void {
    const { epoch, witness } = readEnd(records.at(-1)?.end as string)
    const ambush = this.#ambush
    if (ambush === null || this.calm || witness === undefined) return
    if (ambush.of === 'promise' && witness.accepted === epoch) return
    this.#ambush = null
    this.say(`${node.id} has its record stored, and does not learn it`)
    this.count('ambush')
    ambush.strike(node)
  }

  /** For this long the two pages do not reach each other. */
  part(a: Node, b: Node, ms: number): void {
    if (a === b) return
    this.say(`${a.id} and ${b.id} are apart`)
    this.#network.cut(a.id, b.id)
    this.#network.cut(b.id, a.id)
    this.world.after(ms, null, () => {
      this.#network.mend(a.id, b.id)
      this.#network.mend(b.id, a.id)
    })
  }

  #cutFromServers(node: Node, ms: number): void {
    this.say(`${node.id} does not reach the servers`)
    this.#cutOff.set(node, (this.#cutOff.get(node) ?? 0) + 1)
    this.world.after(ms, null, () => {
      const left = (this.#cutOff.get(node) ?? 0) - 1
      if (left > 0) this.#cutOff.set(node, left)
      else this.#cutOff.delete(node)
    })
  }
}
