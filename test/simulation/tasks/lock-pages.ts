import { KeeperError } from '../../../src/base/errors.ts'
import type { Op } from '../../../src/client/api.ts'
import { ensureNode } from '../../../src/client/retrying/nodes.ts'
import { Counter } from '../../../src/recipes/counter.ts'
import { sleep } from '../../../src/recipes/deadline.ts'
import { Election } from '../../../src/recipes/election.ts'
import { type FencingToken, LockLostError } from '../../../src/recipes/hold.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { Semaphore } from '../../../src/recipes/semaphore.ts'
import type { Scene } from '../fault-injector.ts'
import type { Random } from '../random.ts'
import { Violation } from '../violation.ts'
import type { World } from '../world.ts'
import { ACTS, auditLocks, SEMAPHORE, VOTES, writeAct } from './lock-audit.ts'
import { openPage, type SimulatedPage } from './simulated-page.ts'

/**
 * Errors that a request may end with when connections fail, its time is up, or its lock is stolen
 * or revoked.
 */
const EXPECTED = ['SessionExpired', 'Closed', 'NoNode', 'ConnectionLoss', 'Timeout', 'Aborted'] as const
const isExpected = (error: unknown): boolean =>
  error instanceof KeeperError
    ? EXPECTED.some((code) => code === error.code)
    : error instanceof DOMException && error.name === 'AbortError'

/** A lock, a permit or the lead. */
interface Held {
  readonly token: FencingToken
  readonly signal: AbortSignal
  guard(): Op
}

const NAMES = ['a', 'b'] as const

/**
 * Pages that ask for locks, permits and the lead, and write while they hold them. Half of them do
 * not stop when the signal says that they have lost them.
 */
export class LockPages {
  readonly #scene: Scene
  readonly #world: World
  readonly #random: Random
  /** The pages, with promises that resolve when they have finished. */
  readonly #pages = new Map<SimulatedPage, Promise<unknown>>()
  #isCalm = false
  #votes = 0
  #votesTried = 0
  violation: Violation | null = null
  readonly #seen = { held: 0, acts: 0, refused: 0, stolen: 0, revoked: 0 }

  constructor(scene: Scene) {
    this.#scene = scene
    this.#world = scene.world
    this.#random = scene.world.random('locks')
  }

  get done(): Readonly<Record<string, number>> {
    const { held, acts, refused, stolen, revoked } = this.#seen
    return { held, acts, 'acts-refused': refused, stolen, revoked, votes: this.#votes }
  }

  start(pages: number): void {
    for (let i = 0; i < pages + 1; i++) this.#openPage()
    this.#causeFaults()
  }

  #broken(error: unknown): void {
    if (isExpected(error)) return
    this.violation ??=
      error instanceof Violation ? error : new Violation('T9', String((error as Error)?.stack ?? error))
  }

  /**
   * A page that asks until its session is over. Then another page follows. It has two requests at a
   * time, which may wait for the same lock.
   */
  #openPage(): void {
    if (this.#isCalm) return
    const page = openPage(this.#scene, this.#random, this.#random.pick(this.#scene.timeouts))
    const life = Promise.all([this.#ask(page), this.#ask(page)]).catch((error: unknown) => this.#broken(error))
    this.#pages.set(page, life)
    void life.then(() => {
      if (!this.#pages.delete(page)) return
      page.client.close().catch(() => undefined)
      this.#world.after(this.#random.int(10, 500), null, () => this.#openPage())
    })
  }

  async #ask(page: SimulatedPage): Promise<void> {
    const { client, clock } = page
    for (const name of [...NAMES, 'boss', SEMAPHORE.name]) await ensureNode(client, `${ACTS}/${name}`)
    while (!this.#isCalm && client.state !== 'lost') {
      await sleep(clock, this.#random.exp(150))
      // Connections mostly fail while there are requests, so that replies get lost.
      if (this.#random.is(0.15)) this.#world.after(this.#random.exp(2 * this.#scene.latency()), null, () => page.drop())
      try {
        await this.#request(page)
      } catch (error) {
        this.#broken(error)
      }
    }
  }

  async #request(page: SimulatedPage): Promise<void> {
    const is = (p: number): boolean => this.#random.is(p)
    const locks = new Locks(page)
    const name = this.#random.pick(NAMES)
    const lossPolicy = this.#random.pick(['suspended', 'lost'] as const)
    const limits = { lossPolicy, ...(is(0.3) ? { timeout: this.#random.int(0, 2000) } : {}) }
    const kind = this.#random.int(0, 9)
    if (kind === 0) {
      this.#votesTried++
      try {
        await new Counter(page, VOTES).add(1)
        this.#votes++
      } catch (error) {
        if (!(error instanceof LockLostError)) throw error
        // The page's other request has lost its hold. A refused vote must not be counted.
        this.#votesTried--
      }
    } else if (kind === 1) {
      this.#seen.revoked++
      await locks.revoke(name, { grace: this.#random.pick([0, 100]) })
    } else if (kind === 2) {
      this.#seen.stolen++
      await locks.request(name, { steal: true, ...limits }, (hold) => this.#writeWhileHeld(page, name, false, hold))
    } else if (kind === 3) {
      const { permits } = SEMAPHORE
      const most = this.#random.pick([1, 1, permits])
      await using hold = await new Semaphore(page, SEMAPHORE.name, permits).acquire({ ...limits, permits: most })
      await this.#writeWhileHeld(page, SEMAPHORE.name, true, hold)
    } else if (kind === 4) {
      await new Election(page, 'boss', 'me').lead((term) => this.#writeWhileHeld(page, 'boss', false, term), {
        lossPolicy,
      })
    } else if (kind === 5) {
      await using all = await locks.acquireAll(NAMES, limits)
      for (const hold of all.holds) await this.#writeWhileHeld(page, hold.name, false, hold)
    } else {
      const mode = this.#random.pick(['exclusive', 'shared'] as const)
      await using hold = await locks.acquire(name, { mode, ...limits })
      await this.#writeWhileHeld(page, name, mode === 'shared', hold)
    }
  }

  async #writeWhileHeld(
    page: SimulatedPage,
    what: string,
    shared: boolean,
    { token, signal, guard }: Held,
  ): Promise<void> {
    this.#seen.held++
    const ignoresSignal = this.#random.is(0.5)
    const data = writeAct({ path: token.path, shared, fence: token.zxid })
    for (let i = this.#random.int(1, 4); i > 0 && (ignoresSignal || !signal.aborted); i--) {
      try {
        await page.client.multi([guard(), { op: 'setData', path: `${ACTS}/${what}`, data }])
        this.#seen.acts++
      } catch (error) {
        if (!isExpected(error)) throw error
        this.#seen.refused++
        if (page.client.state === 'lost') return
      }
      await sleep(page.clock, this.#random.exp(60))
    }
  }

  #causeFaults(): void {
    if (this.#isCalm) return
    const page = this.#pages.size > 0 ? this.#random.pick([...this.#pages.keys()]) : null
    const draw = this.#random.real()
    if (page !== null && draw < 0.35) {
      page.freeze()
      this.#world.after(this.#random.exp(4000), null, () => page.thaw())
    } else if (page !== null && draw < 0.5) {
      this.#pages.delete(page)
      page.crash()
      this.#world.after(this.#random.int(10, 500), null, () => this.#openPage())
    } else page?.drop()
    this.#world.after(this.#random.exp(1500), null, () => this.#causeFaults())
  }

  /**
   * The faults end, and there are no further requests: an observer with slow links to a leader with
   * a short log needs a pause.
   */
  calm(): void {
    this.#isCalm = true
    for (const page of this.#pages.keys()) page.thaw()
  }

  /** Resolves when every wait has ended. */
  async stop(): Promise<void> {
    await Promise.all(this.#pages.values())
  }

  /** How many pages still wait, for the message if not all waits end. */
  get late(): string {
    return this.#pages.size > 0 ? `(${this.#pages.size} pages wait for locks)` : ''
  }

  async check(): Promise<void> {
    if (this.violation !== null) throw this.violation
    const { votes } = auditLocks(this.#scene.recordedLog.log)
    if (votes < this.#votes || votes > this.#votesTried) {
      throw new Violation('T14', `${votes} votes are counted; ${this.#votes} to ${this.#votesTried} were given`)
    }
  }
}
