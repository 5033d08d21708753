// In the profile `witness`, two to four devices share an ensemble whose only vote is at a signaling
// server. Only sockets, the cipher and disks are simulated.
//
// - Records are split into blocks as small as 30 bytes, and a connection may end after any block.
// - Pages and servers crash, stall, slow down and lose links. Quotas shrink to any size, and blocks
//   are damaged or lost.
// - Some servers are three processes over one store.
// - In half of the runs, servers are also restored to any earlier moment, emptied, or run twice
//   over copies of one folder. Or they lie, and let some pages read and extend an earlier state of
//   the log.
//
// W1 allows 20 s. W2 to W4, W11 and W12 assume a server that forgets nothing. Besides the rules
// below and those of doubtful-run.ts, these hold:
//
// - W9: an uploaded snapshot changes neither the tree nor the end of the log.
// - W10: a server's disk has exactly the blocks that its head counts, within the ensemble's quota.
import type { SessionId } from '../../../src/base/ids.ts'
import { formatZxid, type Zxid } from '../../../src/base/zxid.ts'
import { readEnd } from '../../../src/replica/server-log/records.ts'
import { isPart } from '../../../src/replica/server-log/server-log-sync.ts'
import { Checkers } from '../checkers.ts'
import { hasEntry } from '../disk.ts'
import type { Node } from '../node.ts'
import { NumberServer } from '../number-server.ts'
import type { Random } from '../random.ts'
import { SyncingServer } from '../syncing-server.ts'
import { Violation } from '../violation.ts'
import type { LogServer } from './log-server.ts'
import { Scene, type WitnessReport } from './scene.ts'
import { isServed, votesThere } from './states.ts'
import { blocksOf } from './stored-records.ts'
import { WitnessDisks } from './witness-disks.ts'

const ROUNDS = 3
/** Within so many milliseconds all pages are served when all is well. */
const TOGETHER_WITHIN = 30_000

/**
 * Pages on several devices share an ensemble, whose only vote is at a signaling server that forgets
 * nothing. In each round all pages come back, and then only one of them is left:
 *
 * - W1: a page that is left alone with the server writes.
 * - W2: after a sync, a page has all that was committed when it asked.
 * - W3: what a leader counts of the witness is at the server.
 * - W4: when all are there, the witness has the only vote, and all pages are served.
 * - W11: all pages are served at any quota.
 * - W12: a log with damaged blocks is repaired, and then a page that is left alone writes.
 *
 * The rules of all lives hold, too.
 */
export class WitnessRun {
  readonly #scene: Scene
  readonly #witnesses = new WitnessDisks()
  readonly #checkers = new Checkers(
    () => [...this.#scene.nodes.map(({ options }) => options.disk), ...this.#witnesses.disks.values()],
    () => this.#scene.nodes.flatMap(({ replica }) => replica?.peer ?? []),
  )
  /** The highest zxid that any replica has applied. */
  #applied = 0 as Zxid
  #syncs = 0
  /** The damaged blocks that a server may still have. */
  readonly #damaged = new Set<Uint8Array>()
  readonly #asked = new Map<number, Zxid>()

  constructor(seed: number, only: readonly string[] | null = null) {
    const scene = new Scene(seed, only, {
      checkers: this.#checkers,
      makeServer: (node) => (node === null ? new NumberServer() : this.#makeServer(node)),
      check: (node) => this.#check(node),
      stored: (_, state) => this.#witnesses.stored(state),
      written: () => this.#checkers.committed,
    })
    this.#scene = scene
    scene.asks = (node, random) => (random.is(0.3) ? this.#sync(node) : scene.request(node))
    scene.causeFaults()
    scene.fault('damage', 0.1, (node, random) => this.#damage(node, random))
  }

  live(): Promise<WitnessReport> {
    const scene = this.#scene
    return scene.play(async () => {
      const random = scene.world.random('early')
      // The vote may be on its way to the server now.
      if (random.is(0.5)) {
        await scene.pass(random.int(0, 5000))
        scene.calm = true
        // A page that lacks the data of a damaged block waits for one that has it.
        if (this.#damaged.size === 0) await scene.demandAlone(random.pick(scene.nodes), random)
      }
      for (let round = 0; round < ROUNDS; round++) await this.#live(scene.world.random('rounds'))
    })
  }

  async #live(rounds: Random): Promise<void> {
    const scene = this.#scene
    await this.#demandTogether()
    scene.calm = false
    await scene.pass(rounds.int(2000, 12_000))
    scene.calm = true
    // A full server has given its vote to pages, which then need each other, or is about to.
    if (scene.wasFull) await this.#demandServedWhenFull(rounds)
    if (this.#damaged.size > 0) await this.#demandRepair(rounds)
    scene.wasFull = false
    await scene.demandAlone(rounds.pick(scene.nodes), rounds)
  }

  /** Flips a bit of a block, or loses the block, if this page has its data on its disk. */
  #damage({ replica, options }: Node, random: Random): void {
    const scene = this.#scene
    const { site, state } = scene.servers.get(random.pick(scene.urls)) as LogServer
    if (replica === null) return
    const { peer } = replica
    const known = state.records.findLastIndex((record) => {
      const end = readEnd(record.end)
      const isDurable = end.epoch <= options.disk.currentEpoch && end.last <= peer.durable.zxid
      return isDurable && end.last <= peer.committed && isPart(peer, end)
    })
    // The last block of that record must stay, because it tells the page where its own log is.
    const blocks = state.records.slice(0, known + 1).flatMap((record) => blocksOf.get(record) ?? [])
    if (blocks.length < 2) return
    const block = random.pick(blocks.slice(0, -1))
    const at = random.int(0, block.length - 1)
    site.damage.set(block, random.is(0.5) ? null : block.with(at, (block[at] as number) ^ 4))
    this.#damaged.add(block)
    scene.say(`a block at ${site.url} is damaged`)
    scene.count('damaged')
  }

  /** W12. A new device reads each log, and so finds the damage. */
  async #demandRepair(random: Random): Promise<void> {
    const scene = this.#scene
    const isDamaged = ({ state }: LogServer): boolean =>
      state.records.some((record) => blocksOf.get(record)?.some((block) => this.#damaged.has(block)))
    const servers = () => [...scene.servers.values()]
    await this.#demandTogether()
    // Writes pause, because the snapshots that they cause would remove the damage anyway.
    const { asks } = scene
    scene.asks = () => undefined
    await scene.pass(2000)
    this.#damage(random.pick(scene.nodes), random)
    for (let attempt = 0; attempt < 4 && servers().some(isDamaged); attempt++) {
      for (const { url } of servers().filter(isDamaged)) scene.readAsNewDevice(url)
      await scene.pass(5000)
      // A server without the vote reports the damage with its answer to the next write.
      scene.request(random.pick(scene.nodes))
      await scene.until(10_000, () => !servers().some(isDamaged))
    }
    scene.asks = asks
    if (servers().some(isDamaged)) throw new Violation('W12', `a damaged log is not repaired:${scene.states()}`)
    this.#damaged.clear()
    scene.count('repaired')
    await this.#demandTogether()
  }

  /** W11. The vote returns to the server when it has room again. */
  async #demandServedWhenFull(random: Random): Promise<void> {
    const scene = this.#scene
    scene.heal()
    for (const server of scene.servers.values()) scene.lowerQuota(server, random)
    await scene.pass(random.int(0, 10_000))
    const before = this.#checkers.committed
    const writes = (): boolean => scene.nodes.every(isServed) && this.#checkers.committed > before + 20
    if (!(await scene.until(TOGETHER_WITHIN + 30_000, writes)))
      throw new Violation('W11', `not served at the quota:${scene.states()}`)
    scene.count('served-when-full')
    scene.heal()
    await scene.pass(5000)
    await this.#demandTogether()
  }

  #makeServer(node: Node): NumberServer {
    const server = new SyncingServer()
    server.onApplied = (zxid) => {
      if (zxid > this.#applied) this.#applied = zxid
    }
    server.onSync = (tag) => {
      const then = this.#asked.get(tag) ?? 0
      if (server.applied < then)
        this.#scene.breaks(
          new Violation(
            'W2',
            `replica ${node.id} has ${formatZxid(server.applied)} after a sync, and ${formatZxid(then as Zxid)} was committed when it asked`,
          ),
        )
      this.#scene.count('synced')
    }
    return server
  }

  #sync({ replica }: Node): void {
    const tag = ++this.#syncs
    this.#asked.set(tag, this.#applied)
    replica?.endSession(BigInt(-tag) as SessionId)
  }

  #check(node: Node): void {
    const { replica, options } = node
    if (replica === null) return
    this.#checkers.afterEvent(replica.peer, options.disk)
    const witness = this.#scene.pages.get(node)?.witness.peer
    const { role } = replica.peer
    if (witness == null || role.kind !== 'leading') return
    const disk = this.#witnesses.disks.get(witness.options.id)
    const acked = role.learners.get(witness.options.id)?.acked ?? 0
    if (acked > 0 && (disk === undefined || !hasEntry(disk, acked as Zxid)))
      throw new Violation('W3', `replica ${node.id} counts ${formatZxid(acked as Zxid)}, which is not at the server`)
  }

  async #demandTogether(): Promise<void> {
    const scene = this.#scene
    scene.heal()
    const together = await scene.until(
      TOGETHER_WITHIN,
      () => scene.nodes.every(isServed) && scene.nodes.every(votesThere),
    )
    if (!together) throw new Violation('W4', `not together:${scene.states()}`)
    scene.count('together')
  }
}
