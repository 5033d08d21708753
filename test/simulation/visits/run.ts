// In the profile `visits`, two or three browsers open pages (also two with one invitation),
// navigate, hide and close them. In half of the runs, pages also crash. Finally all pages end in
// any order, and one browser opens alone. The general rules hold, and these:
//
// - V1: without crashes, the browser that closed last, by more than 100 ms, is served alone. Of
//   three browsers, the first two must have closed as far apart.
// - V2: a page that is not served is told which replicas it waits for, and is served once they are
//   open.
// - V3: when all browsers are open, all pages are served.
//
// V1 is slightly stricter than docs/protocol.md, "The only vote". A rare seed fails it because a
// message is slow during a closing page's last 100 ms, or because the heir is in the same browser.
// Look for these causes first.
import { PAGEHIDE_HOLD_MS } from '../../../src/base/closing-timeouts.ts'
import type { EnsembleId, ReplicaId, SessionId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import { lastZxid } from '../../../src/zab/history.ts'
import { heirElsewhere } from '../../../src/zab/leaving.ts'
import { bootstrapEntries } from '../../../src/zab/membership.ts'
import type { Peer } from '../../../src/zab/peer.ts'
import { Checkers } from '../checkers.ts'
import { emptyDisk } from '../disk.ts'
import { Network } from '../network.ts'
import { Node } from '../node.ts'
import { NumberServer } from '../number-server.ts'
import type { Random } from '../random.ts'
import { RandomFaults } from '../random-faults.ts'
import { Violation } from '../violation.ts'
import { World } from '../world.ts'
import { Browser, isServed } from './browser.ts'

const ENSEMBLE = '0123456789abcdef0123456789abcdef' as EnsembleId

export interface VisitsReport {
  readonly seed: number
  readonly failure: string | null
  readonly virtualMs: number
  readonly events: number
  readonly committed: number
  readonly marks: ReadonlyMap<string, number>
  readonly log: readonly string[]
  readonly faults: readonly string[]
}

const DAYS = 3
/**
 * A browser that was closed last by more than this many milliseconds opens alone. Of three, the
 * first two were closed as far apart.
 */
const LAST_BY = 100
/** Within so many milliseconds it is served. */
const ALONE_WITHIN = 6000
/** Within so many milliseconds a page that has to wait is told for whom. */
const TOLD_WITHIN = 6000
/** Within so many milliseconds pages are served when all that they need is there. */
const TOGETHER_WITHIN = 20_000

/** The end of a page that had been served. */
interface End {
  readonly browser: Browser
  readonly servedSince: number
  readonly at: number
}

/**
 * Two or three people share an ensemble for some days. They open pages, also a second one of their
 * browser, go from page to page, hide pages and close them; in half of the lives pages also crash.
 * In the evening all pages end, in any order. Then one browser is opened alone:
 *
 * - V1: if pages were only closed, the browser that was closed last by more than LAST_BY is served.
 * - V2: a page that is not served is told for which replicas it waits, and is served as soon as
 *   their browsers are open.
 * - V3: when all browsers are open, all pages are served.
 *
 * The rules of all lives hold, too.
 */
export class VisitsRun {
  readonly #seed: number
  readonly #world: World
  readonly #network: Network
  readonly #nodes: Node[] = []
  readonly #browsers: readonly Browser[]
  readonly #checkers = new Checkers(
    () => this.#nodes.map(({ options }) => options.disk),
    () => this.#nodes.flatMap(({ replica }) => replica?.peer ?? []),
  )
  /** What each running page was told last. */
  readonly #told = new Map<Node, string>()
  readonly #openedAt = new Map<Node, number>()
  /** When each page was first served since it was opened. */
  readonly #servedSince = new Map<Node, number>()
  readonly #marks = new Map<string, number>()
  readonly #lines: string[] = []
  readonly #faults: RandomFaults
  readonly #crashes: boolean
  readonly #voters: 1 | 3
  readonly #diskLatency: number
  #isDay = false
  /** Whether a page has crashed since all browsers were last open together. */
  #crashed = false
  #ends: End[] = []
  /** Pages that ended before they were served. One may have got the vote all the same. */
  #unservedEnds: { readonly openedAt: number; readonly at: number }[] = []
  #broken: unknown = null
  #requests = 0n

  constructor(seed: number, only: readonly string[] | null = null) {
    this.#seed = seed
    const world = new World(seed, seed % 2 === 1)
    this.#world = world
    const shape = world.random('shape')
    this.#voters = shape.pick([1, 3, 3])
    this.#crashes = shape.is(0.5)
    this.#diskLatency = shape.pick([1, 3, 8])
    this.#browsers = ['ann', 'bob', 'cem'].slice(0, shape.pick([2, 2, 3])).map((name) => new Browser(name))
    this.#network = new Network(world, 1, shape.pick([1, 3, 10]))
    this.#faults = new RandomFaults(world, only === null ? null : new Set(only), () => false)
  }

  async live(): Promise<VisitsReport> {
    const [world, seed] = [this.#world, this.#seed]
    let failure: string | null = null
    this.#dial()
    this.#write()
    this.#adopt()
    this.#causeVisits()
    try {
      const days = world.random('days')
      for (let day = 0; day < DAYS; day++) await this.#live(days)
    } catch (error) {
      failure = error instanceof Violation ? error.message : String((error as Error)?.stack ?? error)
    }
    for (const { replica } of this.#nodes)
      for (const [name, n] of Object.entries((await replica?.inspect())?.marks ?? {})) this.#count(name, n)
    const { committed } = this.#checkers
    const [log, faults, marks] = [this.#lines, this.#faults.happened, this.#marks]
    return { seed, failure, virtualMs: world.now, events: world.events, committed, marks, log, faults }
  }

  async #live(days: Random): Promise<void> {
    for (const browser of shuffled(this.#browsers, days)) {
      if (browser.pages.length === 0) this.#open(browser)
      await this.#pass(days.pick([0, 0, 30, 1000]))
    }
    await this.#demandServed(this.#browsers, 'V3')
    this.#crashed = false
    this.#ends = []
    this.#unservedEnds = []
    this.#isDay = true
    await this.#pass(days.int(0, 8000))
    this.#isDay = false
    this.#say('evening')
    const together = days.is(0.3)
    for (const browser of shuffled(this.#browsers, days)) {
      for (const page of shuffled(browser.pages, days)) {
        this.#end(browser, page, days)
        if (!together) await this.#pass(days.pick([0, 3, 20, 60, 110, 110, 150, 300, 1000, 3000]))
      }
      if (together) await this.#pass(days.pick([0, 3, 20, 60, 110, 110, 150, 300, 1000, 3000]))
    }
    // The processes end.
    await this.#pass(500)
    const last = this.#ends.reduce<End | null>((a, b) => (a === null || b.at >= a.at ? b : a), null)
    const alone = last !== null && days.is(0.6) ? last.browser : days.pick(this.#browsers)
    await this.#comeBack(alone, last)
  }

  /** One browser is opened alone. */
  async #comeBack(alone: Browser, last: End | null): Promise<void> {
    const isLast = last?.browser === alone && this.#wereClosedApart()
    const page = this.#open(alone)
    if (isLast && !this.#crashed) {
      this.#count('closed-last')
      return this.#demandServed([alone], 'V1', ALONE_WITHIN)
    }
    if (lastZxid(page.history) === 0) return this.#count('came-back-without-data')
    await this.#world.run(this.#world.now + TOLD_WITHIN, () => this.#watch() || isServed(page) || this.#told.has(page))
    if (isServed(page)) return this.#count('came-back-alone')
    if (!this.#told.has(page)) throw new Violation('V2', `${stateOf(page)} waits, and is not told for whom`)
    this.#count('told-for-whom')
    await this.#openNamed(page)
  }

  /**
   * Whether the browser that was closed last is to open alone: pages of two browsers never ended at
   * the same moment, and the last two had been together for a moment.
   */
  #wereClosedApart(): boolean {
    const ends = this.#ends.toSorted((a, b) => b.at - a.at)
    const last = ends[0]?.at ?? 0
    if (this.#unservedEnds.some(({ openedAt, at }) => openedAt <= last + LAST_BY && at >= last - LAST_BY)) return false
    for (const [i, end] of ends.entries()) {
      const next = ends[i - 1]
      if (next === undefined || next.browser === end.browser) continue
      if (next.at - end.at <= LAST_BY || end.at - next.servedSince <= LAST_BY) return false
    }
    return true
  }

  /**
   * Opens the browsers for which the waiting pages are told to wait, until the first page is
   * served. What that one knows may be old; then the page that it waits for knows more. A browser
   * with several replicas may open another one first: then it takes a second page.
   */
  async #openNamed(page: Node): Promise<void> {
    const world = this.#world
    const named = (): Browser[] => {
      const ids = [...this.#told.values()]
        .flatMap((message) => [...message.matchAll(/replicas? (\d+(?:, \d+)*)/g)])
        .flatMap(([, list = '']) => list.split(', ').map(Number))
      return this.#browsers.filter(({ replicas }) => replicas.some(({ id, alive }) => !alive && ids.includes(id)))
    }
    for (let next = named(); next.length > 0 && !isServed(page); next = named()) {
      for (const browser of next) this.#open(browser)
      await world.run(world.now + TOGETHER_WITHIN, () => this.#watch() || isServed(page) || named().length > 0)
    }
    if (!isServed(page)) throw new Violation('V2', `not served although all that was named is open:${this.#states()}`)
  }

  async #demandServed(browsers: readonly Browser[], rule: string, within = TOGETHER_WITHIN): Promise<void> {
    const world = this.#world
    const served = (): boolean => browsers.every(({ pages }) => pages.every(isServed))
    await world.run(world.now + within, () => this.#watch() || served())
    if (!served()) throw new Violation(rule, `not served within ${within / 1000} s:${this.#states()}`)
  }

  #states = (): string => this.#nodes.map((node) => `\n  ${stateOf(node)}`).join('')

  #pass = (ms: number): Promise<void> => this.#world.run(this.#world.now + ms, this.#watch)

  #say(line: string): void {
    this.#lines.push(`${String(this.#world.now).padStart(6)} ${line}`)
  }

  #count(name: string, times = 1): void {
    this.#marks.set(name, (this.#marks.get(name) ?? 0) + times)
  }

  #causeVisits(): void {
    const faults = this.#faults
    const visit = (name: string, perSecond: number, what: (browser: Browser, random: Random) => void): void =>
      faults.every(name, perSecond, (random) => {
        if (this.#isDay) what(random.pick(this.#browsers), random)
      })
    visit('open', 0.4, (browser) => browser.pages.length === 0 && this.#open(browser))
    visit('second', 0.1, (browser) => browser.pages.length === 1 && this.#open(browser))
    visit('close', 0.2, ({ pages }, random) => pages.length > 0 && this.#leave(random.pick(pages), random))
    visit(
      'crash',
      this.#crashes ? 0.1 : 0,
      ({ pages }, random) => pages.length > 0 && this.#crash(random.pick(pages), random),
    )
    visit('hide', 0.2, ({ pages }, random) => {
      const page = pages.length > 0 ? random.pick(pages) : undefined
      page?.hide(!page.hidden)
    })
    visit('move', 0.4, (browser, random) => {
      if (browser.pages.length === 0) return
      this.#leave(random.pick(browser.pages), random)
      this.#world.after(
        random.int(120, 900),
        null,
        () => this.#isDay && browser.pages.length < 2 && this.#open(browser),
      )
    })
  }

  #end(browser: Browser, page: Node, random: Random): void {
    if (!browser.pages.includes(page)) return
    if (this.#crashes && random.is(0.4)) this.#crash(page, random)
    else this.#leave(page, random)
  }

  #browserOf = (page: Node): Browser => this.#browsers.find(({ replicas }) => replicas.includes(page)) as Browser

  #open(browser: Browser): Node {
    const page = browser.choose() ?? this.#make(browser)
    this.#say(`${browser.name} opens ${page.id}`)
    page.adopted = false
    browser.adopted.delete(page)
    page.hidden = false
    this.#told.delete(page)
    this.#servedSince.delete(page)
    this.#openedAt.set(page, this.#world.now)
    browser.pages.push(page)
    page.start()
    return page
  }

  #make(browser: Browser): Node {
    const world = this.#world
    const id = (this.#nodes.length + 1) as ReplicaId
    const founding = id === 1 ? bootstrapEntries(ENSEMBLE, id, [makeZxid(0, 1), makeZxid(0, 2)]) : []
    const node: Node = new Node({
      world,
      disk: emptyDisk(ENSEMBLE, id, founding),
      diskFaults: { latency: this.#diskLatency, stall: 0, failure: 0 },
      checkers: this.#checkers,
      recordedLog: null,
      browser: browser.name,
      voters: this.#voters,
      snapshotEvery: world.random('snapshots').pick([5, 50, 5000]),
      historyEntriesMax: 20_000,
      observersMax: 8,
      deployedAt: null,
      lasting: false,
      phone: false,
      handoverAfterHidden: 10_000,
      lies: false,
      onWrite: () => undefined,
      makeServer: () => new NumberServer(),
      truth: null,
      marks: this.#marks,
      onBroken: (cause) => {
        this.#broken ??= cause
      },
      onNotice: (message) => {
        this.#say(`${browser.name} reads at ${id}: ${message}`)
        this.#told.set(node, message)
      },
    })
    this.#nodes.push(node)
    browser.replicas.push(node)
    return node
  }

  /** The page is closed, and cannot wait for anything. */
  #leave(page: Node, random: Random): void {
    const { replica, boot } = page
    if (replica === null) return
    this.#say(`${this.#browserOf(page).name} closes ${page.id}${isServed(page) ? '' : ', which waits'}`)
    this.#noteEnd(page)
    const isHeld = heirElsewhere(replica.peer as Peer) !== null
    replica.leave()
    for (const other of this.#nodes) {
      this.#world.after(this.#network.latency() + random.int(1, 10), other, () => {
        if (page.boot === boot || !page.alive) other.replica?.peerGone(page.id, 'closed')
      })
    }
    this.#world.after(isHeld ? PAGEHIDE_HOLD_MS : random.int(1, 20), null, () => {
      if (page.boot === boot) this.#die(page, random, () => 20)
    })
  }

  #crash(page: Node, random: Random): void {
    this.#say(`${this.#browserOf(page).name}: ${page.id} crashes`)
    this.#crashed = true
    this.#noteEnd(page)
    this.#die(page, random, () => random.pick([20, 500, 3000]))
  }

  #noteEnd(page: Node): void {
    const browser = this.#browserOf(page)
    browser.pages.splice(browser.pages.indexOf(page), 1)
    const servedSince = this.#servedSince.get(page)
    if (servedSince !== undefined) this.#ends.push({ browser, servedSince, at: this.#world.now })
    else this.#unservedEnds.push({ openedAt: this.#openedAt.get(page) ?? 0, at: this.#world.now })
    // Its worker also runs the replicas that it has adopted.
    if (browser.pages.length > 0) return
    for (const node of browser.adopted.keys()) if (node.alive) this.#die(node, this.#world.random('adopted'), () => 20)
  }

  #die(node: Node, random: Random, noticed: () => number): void {
    this.#network.crashed(node.id, noticed, true)
    node.crash(random)
    const { replicas, pages } = this.#browserOf(node)
    for (const other of replicas.filter((one) => pages.includes(one)))
      this.#world.after(random.int(20, 100), other, () => {
        if (!node.alive) other.replica?.peerGone(node.id, 'died')
      })
  }

  #dial(): void {
    const there = this.#browsers.flatMap(({ pages }) => pages).filter((page) => page.alive)
    for (const [i, a] of there.entries())
      for (const b of there.slice(i + 1))
        if (!this.#network.connected(a.id, b.id))
          this.#network.connect(a, b, (station, link) => (station as Node).linkOpened(link))
    this.#world.after(this.#world.random('mesh').int(50, 300), null, () => this.#dial())
  }

  #adopt(): void {
    const { now } = this.#world
    for (const browser of this.#browsers)
      browser.adopt(now, this.#network, (node) => {
        this.#say(`${browser.name} adopts ${node.id}`)
        this.#count('adopted')
        node.start()
      })
    this.#world.after(100, null, () => this.#adopt())
  }

  #write(): void {
    const writes = this.#world.random('writes')
    const pages = this.#browsers.flatMap(({ pages }) => pages)
    if (pages.length > 0) writes.pick(pages).replica?.endSession(++this.#requests as SessionId)
    this.#world.after(1 + writes.exp(100), null, () => this.#write())
  }

  readonly #watch = (): boolean => {
    if (this.#broken !== null) throw this.#broken
    for (const node of this.#nodes) {
      if (node.replica !== null) this.#checkers.afterEvent(node.replica.peer, node.options.disk)
      if (isServed(node) && !this.#servedSince.has(node)) this.#servedSince.set(node, this.#world.now)
    }
    return false
  }
}

function shuffled<T>(values: readonly T[], random: Random): T[] {
  const left = [...values]
  return values.map(() => left.splice(random.int(0, left.length - 1), 1)[0] as T)
}

function stateOf(node: Node): string {
  const { history, replica } = node
  const config = history.configs.at(-1)?.config
  const voters = `voters ${config?.voters}${config?.oldVoters == null ? '' : ` joint ${config.oldVoters}`}`
  const doing = replica === null ? 'down' : `${node.adopted ? 'adopted, ' : ''}${replica.peer.role.kind}`
  return `${node.id} (${node.options.browser}) ${doing}; epochs ${node.options.disk.acceptedEpoch}/${node.options.disk.currentEpoch}, last ${lastZxid(history)}, ${voters}`
}
