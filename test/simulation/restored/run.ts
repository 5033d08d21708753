// The profile `restored`. Ordinary runs revert a disk only where the protocol guarantees immediate
// detection. Most general rules assume durable disks, so R1 to R3 replace them here. R3 allows two
// minutes. It excepts a majority that knows that it has lost too much, and replicas of which none
// has a log left.
import type { EnsembleId, ReplicaId, SessionId } from '../../../src/base/ids.ts'
import { formatZxid, makeZxid } from '../../../src/base/zxid.ts'
import { noWorse, ownVote } from '../../../src/zab/election.ts'
import { configOf } from '../../../src/zab/history.ts'
import { bootstrapEntries } from '../../../src/zab/membership.ts'
import { hasQuorum } from '../../../src/zab/quorum.ts'
import { hashOf } from '../checkers.ts'
import { copyOf, type DiskState, emptyDisk } from '../disk.ts'
import { Network } from '../network.ts'
import { Node } from '../node.ts'
import type { Random } from '../random.ts'
import { RandomFaults } from '../random-faults.ts'
import { Violation } from '../violation.ts'
import { World } from '../world.ts'
import { type Applied, ListServer, readList, shared } from './list-server.ts'

const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId

export interface RestoredReport {
  readonly seed: number
  readonly failure: string | null
  readonly virtualMs: number
  readonly events: number
  readonly committed: number
  readonly marks: ReadonlyMap<string, number>
  readonly log: readonly string[]
  readonly faults: readonly string[]
}

/** Virtual milliseconds within which all replicas must have one history, once all are back. */
const WITHIN = 120_000

interface Copy {
  readonly at: number
  readonly disk: DiskState
}

/**
 * Disks are restored from earlier copies of themselves: any replica's, also that of the only voter,
 * to any moment. The replicas close, crash and come back in any order, and write all the time. Two
 * rules hold at every moment, whatever was restored:
 *
 * - R1: a follower has no entry that has another meaning in its leader's log.
 * - R2: a replica loses nothing that it has applied, unless a copy of all that is on its disk.
 *
 * At the end all replicas are there, and one history must go on (R3).
 */
export class RestoredRun {
  readonly #seed: number
  readonly #world: World
  readonly #network: Network
  readonly #nodes: Node[] = []
  readonly #copies = new Map<Node, Copy[]>()
  readonly #faults: RandomFaults
  readonly #marks = new Map<string, number>()
  readonly #lines: string[] = []
  readonly #compared = new WeakSet<object>()
  readonly #voters: 1 | 3
  readonly #size: number
  readonly #server: boolean
  readonly #browsers: 'one' | 'two' | 'each'
  #broken: unknown = null
  #healed = false
  #requests = 0n

  constructor(seed: number, only: readonly string[] | null = null) {
    this.#seed = seed
    const world = new World(seed, seed % 2 === 1)
    this.#world = world
    const shape = world.random('shape')
    this.#size = shape.pick([2, 2, 3, 3, 4, 5])
    this.#voters = shape.pick([1, 1, 3])
    this.#server = shape.is(0.5)
    this.#browsers = shape.pick(['one', 'two', 'each', 'each'] as const)
    this.#network = new Network(world, 1, shape.pick([1, 5, 30]))
    this.#faults = new RandomFaults(world, only === null ? null : new Set(only), () => this.#healed)
  }

  async live(): Promise<RestoredReport> {
    const [world, seed] = [this.#world, this.#seed]
    let failure: string | null = null
    for (let i = 0; i < this.#size; i++) world.after(i * 700, null, () => this.#join())
    this.#dial()
    this.#write()
    this.#causeFaults()
    try {
      await world.run(30_000, this.#watch)
      await this.#heal()
    } catch (error) {
      failure = error instanceof Violation ? error.message : String((error as Error)?.stack ?? error)
    }
    for (const { replica } of this.#nodes)
      for (const [name, n] of Object.entries((await replica?.inspect())?.marks ?? {})) this.#count(name, n)
    const committed = Math.max(0, ...this.#nodes.map((node) => listOf(node).length))
    const [log, faults, marks] = [this.#lines, this.#faults.happened, this.#marks]
    return { seed, failure, virtualMs: world.now, events: world.events, committed, marks, log, faults }
  }

  #say(line: string): void {
    this.#lines.push(`${String(this.#world.now).padStart(6)} ${line}`)
  }

  #count(name: string, times = 1): void {
    this.#marks.set(name, (this.#marks.get(name) ?? 0) + times)
  }

  #join(): void {
    const world = this.#world
    const id = (this.#nodes.length + 1) as ReplicaId
    const disk = emptyDisk(
      ENSEMBLE,
      id,
      id === 1 ? bootstrapEntries(ENSEMBLE, id, [makeZxid(0, 1), makeZxid(0, 2)]) : [],
    )
    const node: Node = new Node({
      world,
      disk,
      diskFaults: { latency: 3, stall: 0, failure: 0 },
      checkers: null,
      recordedLog: null,
      browser: this.#browsers === 'one' ? 'one' : this.#browsers === 'two' ? `b${id % 2}` : `b${id}`,
      voters: this.#voters,
      snapshotEvery: world.random('snapshots').pick([5, 50, 5000]),
      historyEntriesMax: world.random('memory').pick([3, 30, 20_000]),
      observersMax: 8,
      deployedAt: null,
      lasting: this.#server && id === 2,
      phone: false,
      handoverAfterHidden: 3000,
      lies: false,
      onWrite: () => undefined,
      makeServer: () => new ListServer((had, has) => this.#lost(disk, had, has)),
      truth: null,
      marks: this.#marks,
      onBroken: (cause) => {
        this.#broken ??= cause
      },
    })
    this.#nodes.push(node)
    this.#copies.set(node, [])
    this.#say(`join ${id}`)
    node.start()
  }

  /** R2: a snapshot has taken away what this replica had applied. */
  #lost(disk: DiskState, had: readonly Applied[], has: readonly Applied[]): void {
    if (disk.copies.some(({ chunks }) => shared(had, readList(chunks)) === had.length)) return
    // What follows the snapshot is in the log.
    const log = new Map(disk.entries.map(({ zxid, bytes }) => [zxid, hashOf(bytes)]))
    const from = had.slice(shared(had, has)).find(({ zxid, hash }) => log.get(zxid) !== hash)
    if (from === undefined) return
    this.#broken ??= new Violation(
      'R2',
      `replica ${disk.replica} lost ${formatZxid(from.zxid)} and what followed, without a copy`,
    )
  }

  #dial(): void {
    const there = this.#nodes.filter((node) => node.alive)
    for (const [i, a] of there.entries())
      for (const b of there.slice(i + 1))
        if (!this.#network.connected(a.id, b.id))
          this.#network.connect(a, b, (station, link) => (station as Node).linkOpened(link))
    this.#world.after(this.#world.random('mesh').int(50, 300), null, () => this.#dial())
  }

  #write(): void {
    if (this.#healed) return
    const writes = this.#world.random('writes')
    if (this.#nodes.length > 0) writes.pick(this.#nodes).replica?.endSession(this.#next())
    this.#world.after(1 + writes.exp(100), null, () => this.#write())
  }

  #next(): SessionId {
    return ++this.#requests as SessionId
  }

  #causeFaults(): void {
    const faults = this.#faults
    const some = (random: Random): Node | undefined => (this.#nodes.length > 0 ? random.pick(this.#nodes) : undefined)
    faults.every('remember', 3, (random) => {
      const node = some(random)
      if (node !== undefined) this.#copies.get(node)?.push({ at: this.#world.now, disk: copyOf(node.options.disk) })
    })
    faults.every('crash', 0.3, (random) => this.#end(some(random), random, 'crash'))
    faults.every('close', 0.3, (random) => this.#end(some(random), random, 'leave'))
    faults.every('restore', 0.1, (random) => this.#restore(some(random), random))
    // All are gone, and one after the other comes back.
    faults.every('night', 0.1, (random) => {
      this.#say('night')
      const restored = random.is(0.7) ? some(random) : undefined
      for (const node of this.#nodes) {
        if (node === restored) this.#restore(node, random)
        else this.#end(node, random, random.pick(['crash', 'leave']), 3000)
      }
    })
  }

  #end(node: Node | undefined, random: Random, how: 'crash' | 'leave', away = 1000): void {
    if (node?.alive !== true) return
    this.#say(`${how} ${node.id}`)
    if (how === 'leave') node.replica?.leave()
    const { boot } = node
    this.#world.after(how === 'leave' ? 20 : 0, null, () => {
      if (node.boot !== boot) return
      this.#network.crashed(node.id, () => 50)
      node.crash(random)
      this.#world.after(20 + random.exp(away), null, () => this.#start(node))
    })
  }

  #start(node: Node): void {
    if (node.alive) return
    this.#say(`start ${node.id}`)
    node.start()
  }

  #restore(node: Node | undefined, random: Random): void {
    const copies = node === undefined ? [] : (this.#copies.get(node) ?? [])
    if (node === undefined || copies.length === 0) return
    const { at, disk } = random.pick(copies)
    this.#say(`restore ${node.id} as it was at ${at}`)
    this.#count('restored')
    this.#network.crashed(node.id, () => 50)
    if (node.alive) node.crash(random)
    // The incarnation follows the clock. What was set aside is no part of the backup here, so that
    // R2 can find it.
    const { incarnation, copies: aside } = node.options.disk
    Object.assign(node.options.disk, copyOf(disk), { incarnation, copies: aside })
    this.#world.after(20 + random.exp(500), null, () => this.#start(node))
  }

  readonly #watch = (): boolean => {
    if (this.#broken !== null) throw this.#broken
    for (const node of this.#nodes) {
      if (node.replica === null && node.ended !== null && node.started) {
        this.#say(`ended ${node.id}: ${node.ended}`)
        node.ended = null
        this.#network.crashed(node.id, () => 50)
        this.#world.after(100, null, () => this.#start(node))
      }
      this.#compare(node)
    }
    return false
  }

  /** R1, when a replica has been synchronized. Afterwards it gets the leader's entries only. */
  #compare(node: Node): void {
    const peer = node.replica?.peer
    const role = peer?.role
    if (peer === undefined || role?.kind !== 'following' || role.phase !== 'broadcast' || this.#compared.has(role))
      return
    this.#compared.add(role)
    const leader = this.#nodes[role.leader - 1]?.replica?.peer
    if (leader === undefined || leader.role.kind === 'looking' || leader.role.epoch !== role.epoch) return
    const theirs = new Map(leader.history.entries.map(({ zxid, bytes }) => [zxid, bytes]))
    for (const { zxid, bytes } of peer.history.entries) {
      const other = theirs.get(zxid)
      if (other !== undefined && Buffer.compare(bytes, other) !== 0)
        throw new Violation('R1', `${formatZxid(zxid)} has two meanings, at replica ${node.id} and at its leader`)
    }
  }

  /**
   * Do the voters of the newest log know of themselves that they have forgotten too much to decide
   * anything? Then there is rightly no leader. A demoted replica neither leads nor stands in, so the
   * newest log of the other replicas needs a quorum too.
   */
  #majorityForgot(): boolean {
    const peers = this.#nodes.flatMap(({ replica }) => replica?.peer ?? [])
    const counting = peers.filter(({ demoted }) => !demoted)
    return [peers, counting].some((group) => {
      if (group.length === 0) return false
      const config = configOf(group.reduce((a, b) => (noWorse(ownVote(a), ownVote(b)) ? a : b)).history)
      return config !== null && !hasQuorum(config, (id) => counting.some((one) => one.options.id === id))
    })
  }

  /** R3: all are there, and one history goes on. */
  async #heal(): Promise<void> {
    this.#healed = true
    this.#say('heal')
    while (this.#nodes.length < this.#size) this.#join()
    for (const node of this.#nodes) this.#start(node)
    let wroteAt = 0
    let before = 0
    const converged = (): boolean => {
      this.#watch()
      const nodes = this.#nodes
      if (nodes.filter(({ replica }) => replica?.peer.role.kind === 'leading').length !== 1) return false
      if (
        !nodes.every(
          ({ replica }) =>
            replica !== null && replica.peer.role.kind !== 'looking' && replica.peer.role.phase === 'broadcast',
        )
      )
        return false
      if (this.#world.now - wroteAt > 3000) {
        wroteAt = this.#world.now
        before = listOf(nodes[0] as Node).length
        for (const { replica } of nodes) replica?.endSession(this.#next())
        return false
      }
      const first = listOf(nodes[0] as Node)
      return first.length >= before + nodes.length && nodes.every((node) => listOf(node).length === first.length)
    }
    await this.#world.run(this.#world.now + WITHIN, converged)
    if (!converged()) {
      if (this.#majorityForgot()) return this.#count('majority-forgot')
      // One replica has set its log aside for another one's, and that one was then restored to an
      // empty disk. R2 has checked that there is a copy.
      if (this.#nodes.every(({ history }) => history.configs.length === 0)) return this.#count('no-log-left')
      throw new Violation('R3', `no common history:\n  ${this.#nodes.map(stateOf).join('\n  ')}`)
    }
    const first = listOf(this.#nodes[0] as Node)
    for (const node of this.#nodes)
      if (shared(first, listOf(node)) < first.length)
        throw new Violation('R3', `replica ${node.id} has another history`)
  }
}

const listOf = ({ server }: Node): readonly Applied[] => (server as ListServer | null)?.list ?? []

function stateOf(node: Node): string {
  const peer = node.replica?.peer
  if (peer === undefined) return `${node.id} down`
  const { role, history } = peer
  const config = history.configs.at(-1)?.config
  return `${node.id} ${role.kind}${role.kind === 'looking' ? '' : ` ${role.phase}`}${peer.demoted ? ', demoted' : ''}; epochs ${peer.acceptedEpoch}/${peer.currentEpoch}, committed ${formatZxid(peer.committed)}, voters ${config?.voters}${config?.oldVoters == null ? '' : ` joint ${config.oldVoters}`}, ${listOf(node).length} txns`
}
