import { formatZxid } from '../../../src/base/zxid.ts'
import { readEnd, readRecords } from '../../../src/replica/server-log/records.ts'
import { committedOf } from '../../../src/storage/txn-log.ts'
import { configOf, lastZxid } from '../../../src/zab/history.ts'
import { witnessOf } from '../../../src/zab/witness.ts'
import { copyOf } from '../disk.ts'
import type { Node } from '../node.ts'
import type { Random } from '../random.ts'
import { type Applied, readList, shared } from '../restored/list-server.ts'
import { Violation } from '../violation.ts'
import { ChainedServer, mixedAt, txnsOf } from './chained-server.ts'
import type { LogServer } from './log-server.ts'
import { Scene, type WitnessReport } from './scene.ts'
import type { Wire } from './server-path.ts'
import { isServed } from './states.ts'
import { type KeptState, NOTHING } from './stored-records.ts'

const ROUNDS = 3
/** Within so many milliseconds all pages have one history again. */
const TOGETHER_WITHIN = 60_000
/** Within so many milliseconds pages say that the server has lost the vote. */
const TOLD_WITHIN = 30_000

/**
 * The server with the only vote is restored to any earlier moment, emptied, run twice over copies
 * of one folder, or lies. What a page gets from it is always something that pages have written,
 * because they seal it. So all of this is one thing: some pages, or all, are answered from an
 * earlier state, and what they write is added to that.
 *
 * - W5: two histories are never mixed, at no page and no server.
 * - W6: what a page knows to be committed, and what a server had, is never cut without a copy.
 * - W7: once all pages are there, and the server tells all of them the same, one history goes on.
 * - W8: if the server has lost the vote, the pages that wait for it say so.
 *
 * Afterwards a page that is left alone writes, as with any server (W1).
 */
export class DoubtfulRun {
  readonly #scene: Scene
  /** What each page has applied in the process that runs, or in the one before. */
  readonly #had = new Map<Node, readonly Applied[]>()
  /** The second process that runs over a copy of the folder, and the pages that it answers. */
  #twin: { readonly url: string; readonly server: LogServer; readonly pages: ReadonlySet<Node> } | null = null

  constructor(seed: number, only: readonly string[] | null = null) {
    const scene = new Scene(seed, only, {
      checkers: null,
      makeServer: (node) => this.#makeServer(node),
      started: (node) => this.#started(node),
      crashed: (node) => this.#crashed(node),
      check: (node) => this.#had.set(node, listOf(node)),
      stored: (before, after, wire) => this.#stored(before, after, wire),
      written: (node) => listOf(node).length,
    })
    this.#scene = scene
    const { at } = scene
    scene.at = (node, url) =>
      this.#twin?.url === url && this.#twin.pages.has(node) ? this.#twin.server : at(node, url)
    scene.isDoubtful = true
    scene.causeFaults()
    const some = (random: Random): LogServer => scene.servers.get(random.pick(scene.urls)) as LogServer
    scene.fault('restored', 0.1, (_, random) => this.#goBack(some(random), random))
    scene.fault('emptied', 0.03, (_, random) => {
      scene.say('a server is emptied')
      scene.restart(some(random), NOTHING)
      scene.count('emptied')
    })
    scene.fault('copied', 0.1, (_, random) => this.#copy(some(random), random))
  }

  live(): Promise<WitnessReport> {
    return this.#scene.play(async () => {
      for (let round = 0; round < ROUNDS; round++) await this.#live(this.#scene.world.random('rounds'))
    })
  }

  async #live(rounds: Random): Promise<void> {
    const scene = this.#scene
    scene.calm = false
    await scene.pass(rounds.int(4000, 20_000))
    await this.#demandOneHistory(rounds)
    await scene.demandAlone(rounds.pick(scene.nodes), rounds)
    if (rounds.is(0.5)) return
    // The page that was alone may meet the others only after the server was restored.
    this.#goBack(scene.servers.get(rounds.pick(scene.urls)) as LogServer, rounds)
  }

  #goBack(server: LogServer, random: Random): void {
    const state = random.pick(server.past)
    this.#scene.say(`a server is restored to record ${state.last} of ${server.state.last}`)
    this.#scene.restart(server, state)
    this.#scene.count('restored')
  }

  /** Some pages are answered by another process, with the present state or an earlier one. */
  #copy(server: LogServer, random: Random): void {
    const scene = this.#scene
    if (this.#twin !== null) return
    const state = random.is(0.5) ? server.state : random.pick(server.past)
    const pages = new Set(scene.nodes.filter(() => random.is(0.5)))
    this.#twin = { url: server.url, server: server.again(state), pages }
    scene.say(`${[...pages].map(({ id }) => id)} are told that the log ends with record ${state.last}`)
    scene.count('copied')
    // A second process has connections of its own. A server that lies may go on with those it has.
    if (random.is(0.5)) scene.restart(server)
    scene.world.after(2000 + random.exp(5000), null, () => this.#join(random))
  }

  /** From now on all pages are told the same. */
  #join(random: Random): void {
    const twin = this.#twin
    if (twin === null) return
    this.#twin = null
    const server = this.#scene.servers.get(twin.url) as LogServer
    const isTwin = random.is(0.5)
    this.#scene.say(`all are told the same: the log ends with record ${(isTwin ? twin : { server }).server.state.last}`)
    twin.server.ended = true
    this.#scene.restart(server, isTwin ? twin.server.state : server.state, twin.server)
  }

  #makeServer(node: Node | null): ChainedServer {
    const who = node === null ? 'a copy' : `replica ${node.id}`
    return new ChainedServer(
      (had, has) => node !== null && this.#demandKept(node, had, withLog(has, node)),
      (zxid) => this.#scene.breaks(new Violation('W5', `${who} applies ${formatZxid(zxid)} after another txn`)),
    )
  }

  /** After a crash a page knows only what its disk says. */
  #crashed(node: Node): void {
    const { disk } = node.options
    const known = committedOf(disk.committed, disk)
    this.#had.set(
      node,
      (this.#had.get(node) ?? []).filter(({ zxid }) => zxid <= known),
    )
  }

  #started(node: Node): void {
    this.#demandKept(node, this.#had.get(node) ?? [], withLog(readList(node.options.disk.snapshot), node))
  }

  /** W6, for a page. */
  #demandKept(node: Node, had: readonly Applied[], has: readonly Applied[]): void {
    if (shared(had, has) === had.length || isCopied(node, had)) return
    const { zxid } = had[shared(had, has)] as Applied
    this.#scene.breaks(new Violation('W6', `replica ${node.id} lost ${formatZxid(zxid)}, without a copy`))
  }

  /** W5 and W6, for a server. */
  #stored(before: KeptState, { records }: KeptState, { node }: Wire): void {
    const record = records.at(-1)
    const cuts = record !== undefined && readEnd(record.end).after !== undefined
    if (record === undefined || !(record.snapshot || cuts)) return
    const now = readRecords(records, true)
    const mixed = mixedAt(readList(now.chunks), now.entries)
    if (mixed !== null) throw new Violation('W5', `replica ${node.id} stores ${mixed} after another txn`)
    if (before.records.length === 0) return
    const then = readRecords(before.records)
    const had = [...readList(then.chunks), ...txnsOf(then.entries)]
    const has = [...readList(now.chunks), ...txnsOf(now.entries)]
    if (shared(had, has) < had.length && !isCopied(node, had))
      throw new Violation(
        'W6',
        `replica ${node.id} replaces what a server had, without a copy:\n  ${before.records.at(-1)?.end}\n  ${record.end}`,
      )
  }

  /** W7 and W8. */
  async #demandOneHistory(random: Random): Promise<void> {
    const scene = this.#scene
    this.#join(random)
    scene.heal()
    if (!(await this.#areOne(TOGETHER_WITHIN))) {
      const needed = this.#lostVote()
      if (needed === null) throw new Violation('W7', `no common history:${scene.states()}`)
      const told = await scene.until(TOLD_WITHIN, () =>
        scene.nodes.some((node) => scene.pages.get(node)?.isLost === true),
      )
      if (!told) throw new Violation('W8', `no page says that the vote is lost:${scene.states()}`)
      scene.count('vote-lost')
      scene.say('a server is restored to a moment at which it had the vote')
      scene.restart(...needed)
      if (!(await this.#areOne(TOGETHER_WITHIN))) throw new Violation('W7', `no common history:${scene.states()}`)
    }
    scene.count('one-history')
  }

  /**
   * Does no server have the vote that the newest log needs? Then this is the last state in which
   * one had it.
   */
  #lostVote(): readonly [LogServer, KeptState] | null {
    const { nodes, servers } = this.#scene
    const [newest] = [...nodes].sort((a, b) => epochOf(b) - epochOf(a) || lastZxid(b.history) - lastZxid(a.history))
    const needed = newest === undefined ? null : witnessOf(configOf(newest.history))
    const has = ({ records }: KeptState): boolean => {
      const end = records.at(-1)?.end
      return end !== undefined && readEnd(end).witness?.replica === needed
    }
    const all = [...servers.values()]
    if (needed === null || all.some(({ state }) => has(state))) return null
    for (const server of all) {
      const state = server.past.findLast(has)
      if (state !== undefined) return [server, state]
    }
    return null
  }

  /** Have all pages one history, which goes on with what each of them writes? */
  #areOne(within: number): Promise<boolean> {
    const scene = this.#scene
    const { nodes, world } = scene
    let askedAt = Number.NEGATIVE_INFINITY
    let before = 0
    return scene.until(within, () => {
      if (!nodes.every(isServed)) return false
      const lists = nodes.map(listOf)
      const [first = []] = lists
      if (world.now - askedAt > 3000) {
        askedAt = world.now
        before = first.length
        for (const node of nodes) scene.request(node)
        return false
      }
      return (
        first.length >= before + nodes.length &&
        lists.every((list) => list.length === first.length && shared(first, list) === first.length)
      )
    })
  }
}

const epochOf = ({ options }: Node): number => options.disk.currentEpoch

const listOf = ({ server }: Node): readonly Applied[] => (server as ChainedServer | null)?.list ?? []

/** A snapshot, and what follows it on the page's disk. */
function withLog(snapshot: readonly Applied[], { options }: Node): readonly Applied[] {
  const last = snapshot.at(-1)?.zxid ?? 0
  return [...snapshot, ...txnsOf(copyOf(options.disk).entries.filter(({ zxid }) => zxid > last))]
}

/** Has the page a copy of all this on its disk? */
const isCopied = ({ options }: Node, had: readonly Applied[]): boolean =>
  options.disk.copies.some(({ chunks }) => shared(had, readList(chunks)) === had.length)
