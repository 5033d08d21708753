import { hasCode } from '../../base/errors.ts'
import type { PreparedChange } from '../../base/prepared-change.ts'
import { warnOnce } from '../../client/known-options.ts'
import { nonce } from '../../recipes/context.ts'
import { sessionIsOver, untilConnected } from '../../recipes/retry.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { DispatcherContext, QueueContext } from '../queue-context.ts'
import { QueuePaths } from '../queue-paths.ts'
import type { Assign } from './assignment.ts'
import type { CheckedOptions } from './dispatcher.ts'
import { resign, TermOverError, tryElect } from './fencing.ts'
import type { Loads } from './loads.ts'
import { DispatcherState, type Orders } from './state.ts'
import { Term } from './term.ts'

/** The least time between two writes of the queue's statistics, in milliseconds. */
const PUBLISH_EVERY = 1000
/**
 * Milliseconds after which a candidate tries again although nothing has woken it, after which the
 * next term begins when one has failed, and after which a refused order is given again.
 */
const RETRY_AFTER = 5000

/**
 * Dispatches one queue. It takes part in the election of the queue's dispatcher. While it is in
 * charge, it keeps the state up to date and commits the orders that follow from it.
 */
export class QueueDispatcher {
  readonly #context: DispatcherContext
  readonly #paths: QueuePaths
  readonly #keep: number | null
  readonly #report: (problem: unknown) => void
  readonly #loads: Loads
  readonly #wakeSignal = new WakeSignal()
  /** The paths of schedules, and of the configuration, that have changed and must be read. */
  readonly #changed = new Set<string>()
  /** The zxid of the latest request for fresh statistics, which is a write of the node `poke`. */
  #poked = 0
  /**
   * Orders for which there was no room or no permission, by their subject; `at` (milliseconds,
   * monotonic clock) is when `again` gives them once more.
   */
  readonly #refused = new Map<string, { readonly at: number; readonly again: () => void | Promise<void> }>()
  #isInCharge = false
  /** Before the term is loaded: a worker may have nothing to do until then. */
  #isWanted: boolean
  /** The changes since the election began. Null: none are kept. */
  #preparedWhileLoading: PreparedChange[] | null = null
  /**
   * The loaded term. Its state has all changes. In the leader's process it assigns tasks within the
   * leader's turn.
   */
  #loaded: Term | null = null
  /**
   * The most by which the wall clock was ahead of the monotonic one in this term, in milliseconds.
   */
  #clockAhead = 0
  /** An error that ends the term, from a call that the main loop does not wait for. */
  #failure: { readonly error: unknown } | null = null
  /** Fires when the loaded term has timed orders. `at`: milliseconds on the leader's clock. */
  #timer: { readonly at: number; readonly stop: () => void } | null = null
  #depose: boolean
  readonly #stopped = new AbortController()
  #running: Promise<void> | null = null

  /** `loads`: shared by all queues of a dispatcher. */
  constructor(context: DispatcherContext, name: string, options: CheckedOptions, loads: Loads) {
    this.#loads = loads
    this.#context = context
    this.#paths = new QueuePaths(name)
    this.#keep = options.keep
    this.#depose = options.depose
    this.#report = options.onProblem
    this.#isWanted = this.#hasIdleWorker()
  }

  /**
   * Only in the leader's process: is there a worker without a lease? Elsewhere it would take long.
   */
  #hasIdleWorker(): boolean {
    const childrenOf = (path: string): readonly string[] => [...(this.#context.nodeAt?.(path)?.children ?? [])]
    return childrenOf(this.#paths.workers).some((wid) => childrenOf(this.#paths.mailbox(wid)).length === 0)
  }

  get #stopping(): boolean {
    return this.#stopped.signal.aborted
  }

  start(): void {
    this.#running ??= this.#run()
  }

  /** Takes in changes of this queue, in their order. True if tasks were assigned at once. */
  take(changes: readonly PreparedChange[]): boolean {
    const { lead, ctl, mailboxes } = this.#paths
    if (this.#loaded !== null) return this.#dispatchPrepared(this.#loaded, changes)
    this.#isWanted ||= changes.some(({ path }) => path.startsWith(mailboxes))
    if (this.#preparedWhileLoading !== null) for (const one of changes) this.#preparedWhileLoading.push(one)
    // No dispatcher is in charge any more, or the queue was deleted and is made anew. An attempt
    // after each change would cost a write each time.
    if (
      !this.#isInCharge &&
      changes.some(({ kind, path }) => (kind === 'delete' && path === lead) || (kind === 'create' && path === ctl))
    )
      this.#wakeSignal.wake()
    return false
  }

  /** Takes the changes into the term's state, and assigns tasks at once. True if it has. */
  #dispatchPrepared(term: Term, changes: readonly PreparedChange[]): boolean {
    const { state } = term
    const isClockSet = this.#isClockSet()
    // The forecast needs the time at which the changes arrive.
    if (!isClockSet) state.tick(term.now())
    for (const { path, version, zxid } of term.learn(changes)) {
      const place = this.#paths.parse(path).kind
      if (place === 'config') state.configChanged(version)
      if (place === 'poke') this.#poked = zxid
      else if (place === 'config' || place === 'schedule') this.#changed.add(path)
    }
    this.#wakeSignal.wake()
    // The main loop ends this term. The next one reads all times anew.
    if (isClockSet) return false
    state.tick(term.now())
    const batches = this.#assign(term, state.nextAssigns())
    for (const batch of batches) {
      batch.then((isDone) => {
        if (!isDone) this.#wakeSignal.wake()
      }, this.#fail)
    }
    return batches.length > 0
  }

  /**
   * Was the wall clock set since the term began? If it was set back, the state has times that lie
   * in the future. If it was set forward, runs seem to take too long. In both cases a new term
   * reads all times anew.
   */
  #isClockSet(): boolean {
    const offset = clockOffset(this.#context)
    if (Math.abs(offset - this.#clockAhead) > 1000) return true
    this.#clockAhead = Math.max(this.#clockAhead, offset)
    return false
  }

  readonly #fail = (error: unknown): void => {
    this.#failure ??= { error }
    this.#wakeSignal.wake()
  }

  /** Changes may be missing: the next term reads everything anew. */
  endTerm(): void {
    this.#fail(new TermOverError())
  }

  /**
   * Resolves when nothing more is written. Deletes its `lead` node if there is still a connection.
   */
  async stop(): Promise<void> {
    this.#stopped.abort()
    this.#wakeSignal.wake()
    await this.#running
  }

  async #run(): Promise<void> {
    const { client } = this.#context
    while (!this.#stopping) {
      try {
        await untilConnected(client, this.#stopped.signal)
        if (!(await this.#tryTerm())) await this.#waitAtMost(RETRY_AFTER)
      } catch (error) {
        if (sessionIsOver(error)) return
        if (this.#stopping) break
        // An error ends one term, but not the dispatching: the next term starts from what is
        // committed.
        this.#report(error)
        await this.#sleep(RETRY_AFTER)
      }
    }
    await this.#resign()
  }

  /** Dispatches for one term if it is elected. False: it was not. */
  async #tryTerm(): Promise<boolean> {
    try {
      const begin = (): Promise<Term | null> => this.#beginTerm()
      const loaded = await this.#loads.run(begin, () => this.#isWanted)
      if (loaded === null || this.#stopping) return this.#stopping
      // A client may have asked for statistics while no dispatcher was in charge, or before this
      // term began to follow changes. It still waits for the answer.
      this.#poked = await loaded.readPoke()
      this.#loaded = loaded
      this.#dispatchPrepared(loaded, this.#preparedWhileLoading ?? [])
      this.#preparedWhileLoading = null
      await this.#runLoop(loaded)
    } catch (error) {
      if (!(error instanceof TermOverError)) throw error
    } finally {
      this.#loaded = null
      this.#timer?.stop()
      this.#timer = null
      this.#preparedWhileLoading = null
      this.#isInCharge = false
    }
    return true
  }

  /** Is elected, and reads the queue. Null: it was not elected. */
  async #beginTerm(): Promise<Term | null> {
    if (this.#stopping) return null
    this.#changed.clear()
    this.#refused.clear()
    // In the leader's process all that was prepared before the election is applied when that is
    // answered. So the reads show it, and the rest is kept.
    this.#preparedWhileLoading = []
    const { client, random } = this.#context
    const number = await tryElect(client, this.#paths, nonce(random), this.#depose)
    if (number === null) return null
    this.#isInCharge = true
    this.#depose = false
    this.#failure = null
    this.#clockAhead = clockOffset(this.#context)
    const state = new DispatcherState(this.#keep, this.#context.nodeAt !== undefined)
    const term = new Term(this.#context, this.#paths, number, state, this.#fail)
    await term.load()
    return term
  }

  async #resign(): Promise<void> {
    try {
      if (this.#context.client.state === 'connected') await resign(this.#context.client, this.#paths)
    } catch (error) {
      if (!sessionIsOver(error)) this.#report(error)
    }
  }

  /** Waits until something wakes it, at most `ms` milliseconds. */
  async #waitAtMost(ms: number): Promise<void> {
    const cancel = this.#context.clock.after(Math.max(0, ms), () => this.#wakeSignal.wake())
    await this.#wakeSignal.wait()
    cancel()
  }

  /**
   * Waits `ms` milliseconds. Only `stop` ends this early, for on a busy queue there is always
   * something that wakes it.
   */
  async #sleep(ms: number): Promise<void> {
    const { clock } = this.#context
    const end = clock.now() + ms
    while (!this.#stopping && clock.now() < end) await this.#waitAtMost(end - clock.now())
  }

  /**
   * The main loop. Returns when it is stopped, or when the wall clock was set. Throws when the term
   * is over.
   */
  async #runLoop(term: Term): Promise<void> {
    let published = Number.NEGATIVE_INFINITY
    let upTo = this.#poked
    while (!this.#stopping) {
      if (this.#failure !== null) throw (this.#failure as { readonly error: unknown }).error
      if (this.#isClockSet()) return
      await this.#readChanged(term)
      await this.#repeatRefused()
      const orders = term.state.orders(term.now())
      for (const { id, name, unfit } of orders.stranded) {
        const why = unfit.at(-1)?.why ?? ''
        warnOnce(`task ${id} waits, because no worker that is open can do ${name}: ${why}`)
      }
      await term.readTasks(orders.reads)
      const hasOrders = await this.#commitOrders(term, orders)
      const isBusy = hasOrders || this.#changed.size > 0 || orders.reads.length > 0
      const now = this.#context.clock.now()
      // The answer to a request must count all that was there before the request. So it waits until
      // nothing is left to do here. The regular statistics are written on a busy queue, too.
      const mustAnswer = !isBusy && upTo !== this.#poked
      if (mustAnswer) upTo = this.#poked
      if (mustAnswer || now - published >= PUBLISH_EVERY) {
        published = now
        await term.publish(upTo)
      }
      if (isBusy || this.#changed.size > 0) continue
      const due = orders.wakeAt === null ? PUBLISH_EVERY : orders.wakeAt - term.now()
      await this.#waitAtMost(Math.min(Math.max(due, 1), PUBLISH_EVERY))
    }
  }

  /** Reads the configuration and the schedules that have changed. */
  async #readChanged(term: Term): Promise<void> {
    const places = [...this.#changed].map((path) => this.#paths.parse(path))
    this.#changed.clear()
    if (places.length > 0) await term.untilApplied()
    if (places.some(({ kind }) => kind === 'config')) await term.readConfig()
    await Promise.all(places.map((place) => place.kind === 'schedule' && term.schedules.read(place.sid)))
  }

  /** Commits the orders. True if there were any. */
  async #commitOrders(term: Term, first: Orders): Promise<boolean> {
    const { state } = term
    const { revokes, stops, emptyMailboxes, collects, endings, dueSchedules } = first
    const commits: Promise<unknown>[] = this.#assign(term, first.assigns)
    for (const lease of revokes) {
      commits.push(this.#orRepeatLater(`lease/${lease.id}`, term.revoke(lease), () => state.orderAgain(lease)))
    }
    for (const lease of stops) {
      commits.push(this.#orRepeatLater(`lease/${lease.id}`, term.stop(lease), () => state.orderAgain(lease)))
    }
    for (const ending of endings) {
      commits.push(this.#orRepeatLater(`${ending.kind}/${ending.id}`, term.end(ending), () => state.endLater(ending)))
    }
    for (const sid of dueSchedules) {
      commits.push(this.#orRepeatLater(`schedule/${sid}`, this.#fire(term, sid), () => term.schedules.read(sid)))
    }
    for (const wid of emptyMailboxes) commits.push(term.deleteMailbox(wid))
    if (collects.length > 0) commits.push(term.collect(collects))
    const outcomes = await Promise.allSettled(commits)
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
    return commits.length > 0
  }

  /**
   * Commits batches of assignments, each in its own transaction. A promise gives false if its batch
   * was refused.
   */
  #assign(term: Term, first: readonly Assign[]): Promise<boolean>[] {
    const batches: Promise<boolean>[] = []
    for (let assigns = first; assigns.length > 0; assigns = term.state.nextAssigns()) batches.push(term.assign(assigns))
    this.#commitTimed(term)
    return batches
  }

  /**
   * Commits the timed orders, and sets the timer for the next ones. The main loop cannot keep that
   * time, because it waits for commits.
   */
  #commitTimed(term: Term): void {
    const { recalls, speculations, aborts, nextAt } = term.state.timedOrders()
    const fail = (error: unknown): void => {
      if (this.#loaded === term) this.#fail(error)
    }
    for (const lease of recalls) term.recall(lease).catch(fail)
    for (const speculation of aborts) term.abort(speculation).catch(fail)
    for (const speculation of speculations) term.speculate(speculation).catch(fail)
    if (nextAt >= (this.#timer?.at ?? Number.POSITIVE_INFINITY)) return
    this.#timer?.stop()
    const stop = this.#context.clock.after(Math.max(1, nextAt - term.now()), () => {
      this.#timer = null
      if (!this.#stopping) this.#dispatchPrepared(term, [])
    })
    this.#timer = { at: nextAt, stop }
  }

  /**
   * If there is no room or no permission to write one record, the others must not wait for it: this
   * order alone is given again later.
   */
  async #orRepeatLater(subject: string, order: Promise<void>, again: () => void | Promise<void>): Promise<void> {
    try {
      await order
    } catch (error) {
      if (!hasCode(error, 'QuotaExceeded', 'NoAuth')) throw error
      this.#report(error)
      this.#refused.set(subject, { at: this.#context.clock.now() + RETRY_AFTER, again })
    }
  }

  async #repeatRefused(): Promise<void> {
    const now = this.#context.clock.now()
    for (const [subject, { at, again }] of this.#refused) {
      if (at > now) continue
      this.#refused.delete(subject)
      await again()
    }
  }

  /**
   * A schedule may name a time zone that this device does not know. That schedule must wait for
   * another dispatcher; the queue must not.
   */
  async #fire(term: Term, sid: string): Promise<void> {
    try {
      await term.schedules.fire(sid)
    } catch (error) {
      if (!hasCode(error, 'BadArguments')) throw error
      this.#report(error)
    }
  }
}

/**
 * The wall clock is read between two readings of the monotonic clock. If these are more than this
 * number of milliseconds apart, both clocks are read again.
 */
const READINGS_APART_MAX = 50
const READINGS_MAX = 5

/**
 * How far the wall clock is ahead of the monotonic one, in milliseconds. A thread may be held up
 * for seconds between two readings, which must not look like a clock that was set: then both are
 * read again.
 */
function clockOffset({ clock, wallTime }: Pick<QueueContext, 'clock' | 'wallTime'>): number {
  for (let left = READINGS_MAX; ; left--) {
    const before = clock.now()
    const wall = wallTime()
    if (clock.now() - before <= READINGS_APART_MAX || left === 0) return wall - before
  }
}
