// The profile `pauses` checks the rule for abandoned sessions. Pages with session timeouts of 2 to
// 20 s compete for a lock, some with `lossPolicy: 'suspended'`, while a server has the vote. Five
// times in a run, all of them close, crash, sleep or are cut off for up to 41 s. Then some return,
// or are opened again. The server may restart meanwhile, be three processes, or lack the feature.
// The new leader may die midway, or stall while the former one resumes.
import { hasCode } from '../../../src/base/errors.ts'
import type { SessionId } from '../../../src/base/ids.ts'
import { sleep } from '../../../src/recipes/deadline.ts'
import type { LossPolicy } from '../../../src/recipes/hold.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { Server } from '../../../src/sessions/server.ts'
import { decodeLeaderRequest } from '../../../src/tree/request.ts'
import { MemberPage } from '../holds/member-page.ts'
import type { Node } from '../node.ts'
import type { Random } from '../random.ts'
import { Violation } from '../violation.ts'
import type { LogServer } from './log-server.ts'
import { Scene, type WitnessReport } from './scene.ts'
import { isServed, votesAlone, votesThere } from './states.ts'

const PAUSES = 5
const TIMEOUTS = [2000, 5000, 6000, 10_000, 10_000, 20_000]
/** After a pause of this many milliseconds, a session with any of these timeouts is abandoned. */
const LONG_PAUSE = 41_000
/** The server notes a use when the request arrives, and the check when the reply leaves. */
const DISK_MS = 100
const ABSENCES = ['crash', 'leave', 'sleep', 'cut off'] as const
type Absence = (typeof ABSENCES)[number]

interface Page {
  readonly member: MemberPage
  readonly lossPolicy: LossPolicy | undefined
  /** The signal of its latest hold. */
  signal: AbortSignal | null
  /** False while it sleeps, and after its end. */
  runs: boolean
}

/**
 * Pages with different session timeouts compete for a lock, while a signaling server has the only
 * vote. Again and again all of them close, crash, sleep or are cut off, and then some come back.
 *
 * - P1: a lock is not granted, and no session ends early, while a running holder's signal is live.
 * - P2: a session ends early only if one server process, alone on its store, has confirmed nothing
 *   to another connection for twice that session's timeout, and has confirmed something before.
 * - P3: no session ends early if the new leader, or a page linked to it, still has its own.
 * - P4: after a long pause at such a server, a lone visitor finds none of the earlier sessions.
 * - P5: a page that wakes alone after a long pause keeps its session.
 */
export class PausesRun {
  readonly #scene: Scene
  readonly #pages = new Map<Node, Page>()
  /** The sessions that existed when the latest pause began. */
  #before = new Set<SessionId>()
  /** When the timers of all partitions so far have fired. Each would also end a later partition. */
  #partedUntil = 0

  constructor(seed: number) {
    const scene = new Scene(seed, null, {
      checkers: null,
      makeServer: (node) => (node === null ? new Server() : this.#checkedServer(node)),
      started: (node) => this.#open(node),
      crashed: (node) => this.#stop(node),
      check: () => undefined,
      stored: () => undefined,
      written: () => 0,
    })
    this.#scene = scene
    scene.asks = () => undefined
  }

  live(): Promise<WitnessReport> {
    const scene = this.#scene
    return scene.play(async () => {
      for (let n = 0; n < PAUSES; n++) {
        const random = scene.world.random('pauses')
        await this.#gather(random)
        const kind = random.real()
        if (kind < 0.15) await this.#resumeDuringElection(random)
        else if (kind < 0.3) await this.#returnAlone(random)
        else await this.#pause(random)
      }
    })
  }

  async #gather(random: Random): Promise<void> {
    const scene = this.#scene
    for (const node of scene.nodes) this.#wake(node)
    scene.heal()
    await scene.pass(Math.max(0, this.#partedUntil - scene.world.now))
    const isReady = (node: Node): boolean =>
      isServed(node) && votesThere(node) && this.#pages.get(node)?.member.sessions.state === 'connected'
    if (!(await scene.until(60_000, () => scene.nodes.every(isReady))))
      throw new Violation('W4', `not together:${scene.states()}`)
    // An idle leader writes nothing meanwhile, so the last write may be much older than the pause.
    await scene.pass(random.pick([1000, 3000, 25_000]))
    this.#before = new Set(scene.nodes.flatMap(sessionsAt))
  }

  async #pause(random: Random): Promise<void> {
    const scene = this.#scene
    const ms = random.pick([random.int(0, 8000), random.int(8000, 25_000), LONG_PAUSE, LONG_PAUSE])
    const absences = new Map(scene.nodes.map((node) => [node, random.pick(ABSENCES)]))
    const first = random.pick(scene.nodes)
    if (random.is(0.5)) absences.set(first, 'leave')
    const coming = scene.nodes.filter((node) => node === first || random.is(0.25))
    if (first.lull > 0) scene.count('pause-in-a-lull')
    for (const [node, how] of absences) this.#leave(node, how, coming.includes(node) ? ms : ms + 30_000, random)
    const restartAt = random.is(0.25) ? random.int(0, ms) : null
    await scene.pass(restartAt ?? 0)
    if (restartAt !== null) for (const server of scene.servers.values()) scene.restart(server)
    await scene.pass(ms - (restartAt ?? 0) + 30)

    const isShared = [...scene.servers.values()].some(({ site }) => site.processes > 1)
    const server = restartAt !== null ? 'restarted' : isShared ? 'shared' : 'knowing'
    const visits = coming.every((node) => !node.alive)
    if (ms === LONG_PAUSE) scene.count(`long-pause-${server}-server-${visits ? 'visitor' : 'return'}`)
    for (const node of coming) this.#wake(node)
    if (random.is(0.2)) {
      // The new leader dies at any point of its election, or of ending the sessions.
      await scene.until(5000, () => this.#witnessRuns(first))
      await scene.pass(random.exp(20 * scene.path.latency()))
      scene.end(first, random, 'crash', 100)
      scene.count('new-leader-dies')
    } else if (ms === LONG_PAUSE && server === 'knowing' && visits && coming.length === 1)
      await this.#demandEnded(first)
    await scene.pass(random.int(3000, 12_000))
  }

  /** P4. A visitor whose first connection fails has used the lease itself, which ends the pause. */
  async #demandEnded(visitor: Node): Promise<void> {
    const scene = this.#scene
    const connects = (): boolean => this.#pages.get(visitor)?.member.sessions.state === 'connected'
    const server = this.#votingServer
    const uses = server?.uses.length ?? 0
    if (!(await scene.until(20_000, connects))) throw new Violation('W1', `not served:${scene.states()}`)
    if (server?.uses.length !== uses + 1) return scene.count('visitor-needs-a-second-connection')
    if (sessionsAt(visitor).some((id) => this.#before.has(id)))
      throw new Violation('P4', `visitor ${visitor.id} finds sessions from before the pause`)
    scene.count('visitor-finds-nobody')
  }

  /** P5. A short timeout may pass before the page is elected, so such a session may be lost. */
  async #returnAlone(random: Random): Promise<void> {
    const scene = this.#scene
    const sleeper = scene.nodes.find(({ replica }) => replica?.peer.role.kind === 'following')
    if (sleeper === undefined) return
    const { client } = (this.#pages.get(sleeper) as Page).member
    for (const node of scene.nodes) this.#leave(node, node === sleeper ? 'sleep' : 'crash', 0, random)
    await scene.pass(LONG_PAUSE)
    this.#wake(sleeper)
    await scene.pass(15_000)
    if (client.state === 'connected') scene.count('woke-alone-with-its-session')
    else if (client.sessionTimeout >= 10_000)
      throw new Violation('P5', `${sleeper.id} wakes alone, and loses its session`)
  }

  /**
   * The leader sleeps for long, and a visitor takes the lease but stalls before it writes. The
   * leader wakes, and renews the lease without a write. It is cut off, and the visitor continues.
   */
  async #resumeDuringElection(random: Random): Promise<void> {
    const scene = this.#scene
    const leader = scene.nodes.find(({ replica }) => replica?.peer.role.kind === 'leading')
    const visitor = scene.nodes.find((node) => node !== leader)
    const server = this.#votingServer
    if (leader === undefined || visitor === undefined || server === undefined) return
    for (const node of scene.nodes) this.#leave(node, node === leader ? 'sleep' : 'crash', 0, random)
    await scene.pass(LONG_PAUSE)
    const uses = server.uses.length
    this.#wake(visitor)
    if (!(await scene.until(10_000, () => server.uses.length > uses))) return
    scene.freeze(visitor, null)
    scene.part(leader, visitor, 16_000)
    await scene.pass(2100)
    // Only its worker runs at first, because the page would release its lock, which is a write.
    const { end } = server
    scene.thaw(leader)
    await scene.pass(1000)
    if (server.uses.length > uses + 1 && server.end === end) scene.count('former-leader-resumes')
    this.#leave(leader, 'cut off', 13_000, random)
    this.#wake(leader)
    await scene.pass(2100)
    scene.thaw(visitor)
    await scene.pass(10_000)
  }

  #leave(node: Node, how: Absence, ms: number, random: Random): void {
    const scene = this.#scene
    if (how === 'cut off') {
      if (this.#pages.get(node)?.signal?.aborted === false) scene.count('holder-cut-off')
      scene.cutOff(node, ms)
      this.#partedUntil = Math.max(this.#partedUntil, scene.world.now + ms)
    } else if (how === 'sleep') {
      this.#stop(node)
      scene.freeze(node, null)
    } else scene.end(node, random, how, null)
  }

  #stop(node: Node): void {
    const page = this.#pages.get(node) as Page
    page.runs = false
    page.member.block()
  }

  #wake(node: Node): void {
    const scene = this.#scene
    const page = this.#pages.get(node) as Page
    if (!node.alive) return scene.start(node)
    if (page.runs) return
    scene.thaw(node)
    page.member.unblock()
    // A page that was asleep learns too late that it has lost its lock, as the manual says.
    page.signal = null
    page.runs = true
  }

  #open(node: Node): void {
    const random = this.#scene.world.random('sessions')
    if (this.#pages.has(node)) this.#stop(node)
    const timeout = random.pick(TIMEOUTS)
    // With `suspended`, a hold has no confirmations, like that of a client without a replica. Its
    // timeout must then outlast the 4.5 s for which a leader that is cut off may keep serving.
    const lossPolicy = timeout >= 5000 && random.is(0.4) ? 'suspended' : undefined
    const page: Page = { member: new MemberPage(node, timeout), lossPolicy, signal: null, runs: true }
    this.#pages.set(node, page)
    this.#compete(page, random).catch((cause: unknown) => this.#scene.breaks(cause))
  }

  async #compete(page: Page, random: Random): Promise<never> {
    const { member, lossPolicy } = page
    const hold = (signal: AbortSignal): Promise<void> =>
      new Promise((resolve) => {
        const other = [...this.#pages.values()].find(holds)
        if (other !== undefined)
          this.#scene.breaks(new Violation('P1', `${member.node.id} gets the lock of ${other.member.node.id}`))
        page.signal = signal
        signal.addEventListener('abort', () => resolve())
        member.clock.after(random.exp(30_000), resolve)
      })
    for (;;) {
      try {
        await member.sessions.connected()
        await new Locks(member).request('lock', lossPolicy === undefined ? {} : { lossPolicy }, ({ signal }) =>
          hold(signal),
        )
      } catch (error) {
        const isLost = error instanceof DOMException && error.name === 'AbortError'
        if (!isLost && !hasCode(error, 'SessionExpired', 'NoNode', 'ConnectionLoss')) throw error
      }
      await sleep(member.clock, 100)
    }
  }

  #checkedServer(node: Node): Server {
    const server = new Server()
    const endAbandoned = server.endAbandoned.bind(server)
    server.endAbandoned = (...args) => {
      const orders = endAbandoned(...args)
      const requests = orders.flatMap((order) => (order.kind === 'requested' ? order.requests : []))
      const ended = requests.map((request) => (decodeLeaderRequest(request) as { session: SessionId }).session)
      const isBack = this.#isAnybodyBack(node)
      if (isBack && args[0] >= LONG_PAUSE / 2) this.#scene.count('kept-for-a-returning-page')
      for (const { id, timeout } of server.status().sessions) {
        if (!ended.includes(id)) continue
        this.#scene.count('ended-early')
        const violation = this.#violationOfEnding(id, timeout, isBack)
        if (violation !== null) this.#scene.breaks(violation)
      }
      return orders
    }
    return server
  }

  /** True if this leader, or a page that is linked to it, has an earlier session. */
  #isAnybodyBack(leader: Node): boolean {
    const existing = sessionsAt(leader)
    return [...this.#pages].some(([node, { member, runs }]) => {
      const { state, sessionId } = member.client
      const isLinked = leader.replica?.peer.links.has(node.id) === true
      const isOpen = runs && (state === 'connected' || state === 'suspended')
      return (node === leader || isLinked) && isOpen && this.#before.has(sessionId) && existing.includes(sessionId)
    })
  }

  #violationOfEnding(session: SessionId, timeout: number, isAnybodyBack: boolean): Violation | null {
    const owner = [...this.#pages.values()].find(({ member }) => member.client.sessionId === session)
    if (owner !== undefined && holds(owner))
      return new Violation('P1', `the session of ${owner.member.node.id} ends while its signal is live`)
    const server = this.#votingServer
    const [former, current] = server?.uses.slice(-2) ?? []
    if (server?.site.processes !== 1 || former === undefined || current === undefined)
      return new Violation('P2', 'a session ends early, although no process knows when the lease was last used')
    const idle = current.from - former.until
    if (idle + DISK_MS < 2 * timeout)
      return new Violation('P2', `a session with a timeout of ${timeout} ms ends after a pause of ${idle} ms`)
    return isAnybodyBack ? new Violation('P3', 'a session ends early, although a page has returned with its own') : null
  }

  get #votingServer(): LogServer | undefined {
    return [...this.#scene.servers.values()].find(votesAlone)
  }

  #witnessRuns(node: Node): boolean {
    return this.#scene.pages.get(node)?.witness.peer != null
  }
}

const holds = ({ signal, runs }: Page): boolean => runs && signal?.aborted === false

const sessionsAt = ({ server }: Node): SessionId[] => server?.status().sessions.map(({ id }) => id) ?? []
