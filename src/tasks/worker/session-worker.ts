import { hasCode } from '../../base/errors.ts'
import { ZXID_NONE, type Zxid } from '../../base/zxid.ts'
import type { WatchNotice, ZnodeClient } from '../../client/api.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { broughtBy } from '../../client/watch-node.ts'
import { nonce } from '../../recipes/context.ts'
import { after } from '../../recipes/deadline.ts'
import { childrenOf } from '../../recipes/nodes.ts'
import { sessionIsOver, untilAnswered, untilConnected } from '../../recipes/retry.ts'
import { checkNumber } from '../names.ts'
import { ensureQueue, REPAIRS_MAX, readNode } from '../nodes.ts'
import type { PageLifecycle, QueueContext } from '../queue-context.ts'
import { leaseName, parseLease, type QueuePaths, type TaskLease } from '../queue-paths.ts'
import { encodeWorker, type WorkerRecord } from '../records/worker-record.ts'
import * as transitions from '../transitions.ts'
import { OwnRuns, type OwnRunsPlan } from './own-runs.ts'
import { type RunPlan, TaskRun } from './task-run.ts'
import type { CloseOptions } from './task-worker.ts'

const CLOSE: WrongNames<CloseOptions> = { timeout: 'grace wait ms' }

interface LeavingPage {
  /**
   * Watches the page until the signal aborts, because a browser may end the page's requests long
   * before the page goes. The returned function returns null, or, since a navigation has begun, a
   * promise that resolves when the page has stayed all the same.
   */
  watchLeaving?(signal: AbortSignal): () => Promise<void> | null
}

type WhenHidden = 'keep' | 'pause' | 'return'

export interface WorkerPlan
  extends Omit<RunPlan, 'lease' | 'leaseZxid' | 'task' | 'begun' | 'isClosing' | 'isOffered' | 'leaving'>,
    Omit<OwnRunsPlan, 'isFree'> {
  readonly whenHidden: WhenHidden
}

/**
 * A worker within one session. When that ends, the signals of its runs abort, and `ended` rejects.
 * See TaskWorker.
 */
export class SessionWorker implements AsyncDisposable {
  readonly id: string
  /**
   * Resolves after `close`. Rejects with what has made the worker stop, such as SessionExpired or
   * Closed.
   */
  readonly ended: Promise<void>
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #record: WorkerRecord
  readonly #plan: WorkerPlan
  #offeredSlots: number
  #offeredEdition: number
  #writingOffer: Promise<void> = Promise.resolve()
  /** Runs of tasks that this page adds. */
  readonly own: OwnRuns
  readonly #runs = new Map<string, { readonly run: TaskRun; readonly finished: Promise<void> }>()
  readonly #stop = new AbortController()
  #resolve: () => void = () => {}
  #reject: (error: unknown) => void = () => {}
  #closing: Promise<void> | null = null
  #leaving: (() => Promise<void> | null) | undefined
  /**
   * Runs that begin now are given back immediately: the page is frozen, the page is hidden and
   * `whenHidden` is `return`, or the worker has no more time to close.
   */
  #givesBack = false

  private constructor(context: QueueContext, paths: QueuePaths, wid: string, record: WorkerRecord, plan: WorkerPlan) {
    this.id = wid
    this.#context = context
    this.#paths = paths
    this.#record = record
    this.#plan = plan
    this.#offeredSlots = record.slots
    this.#offeredEdition = record.edition ?? 0
    const isFree = (): boolean =>
      this.#offeredSlots > this.#runs.size + this.own.size && !this.#givesBack && this.#leaving?.() == null
    this.own = new OwnRuns(context, paths, wid, { ...plan, isFree })
    this.ended = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    // TaskWorker awaits it later; until then it must not be an unhandled rejection.
    this.ended.catch(() => {})
  }

  /** Resolves when the worker is registered and gets tasks. */
  static async open(
    context: QueueContext,
    paths: QueuePaths,
    record: WorkerRecord,
    plan: WorkerPlan,
  ): Promise<SessionWorker> {
    const { slots, edition } = plan.offer
    const offered = { ...record, slots, edition }
    const { wid, notices, stop } = await registerWorker(context, paths, offered)
    const worker = new SessionWorker(context, paths, wid, offered, plan)
    worker.#stop.signal.addEventListener('abort', stop)
    void worker.#followMailbox(notices)
    await worker.#compareWithMailbox()
    const { signal } = worker.#stop
    context.page?.onChange(() => worker.#update(), { signal })
    plan.offer.onChange(() => worker.#update(), { signal })
    const page = context.page as (PageLifecycle & LeavingPage) | undefined
    worker.#leaving = page?.watchLeaving?.(signal)
    worker.#update()
    return worker
  }

  /** How many tasks run now. */
  get running(): number {
    return this.#runs.size
  }

  /** How many tasks it offers to run now: 0 once it closes, or if the page's state allows none. */
  get slots(): number {
    return this.#offeredSlots
  }

  /** The page's state has changed, or what the worker can do. */
  #update(): void {
    const state = this.#context.page?.state ?? 'visible'
    const { whenHidden } = this.#plan
    const mustGiveBack = state === 'frozen' || (state === 'hidden' && whenHidden === 'return')
    if (mustGiveBack) for (const { run } of this.#runs.values()) run.end('Closing')
    if (this.#closing !== null) {
      // The worker offers nothing any more, but may still get a lease that was given before.
      this.#givesBack ||= mustGiveBack
      return
    }
    const { slots: most, edition } = this.#plan.offer
    const slots = state === 'visible' || (state === 'hidden' && whenHidden === 'keep') ? most : 0
    this.#givesBack = mustGiveBack
    const isSame = this.#offeredSlots === slots && this.#offeredEdition === edition
    this.#offeredSlots = slots
    this.#offeredEdition = edition
    if (!isSame) void this.#writeOffer()
  }

  /** Writes what the worker offers. One write follows the other, so that the last one counts. */
  #writeOffer(): Promise<void> {
    this.#writingOffer = this.#writingOffer.then(async () => {
      const { client } = this.#context
      const data = encodeWorker({ ...this.#record, slots: this.#offeredSlots, edition: this.#offeredEdition })
      try {
        await untilAnswered(client, () => client.setData(this.#paths.worker(this.id), data))
      } catch (error) {
        if (!sessionIsOver(error) && !hasCode(error, 'NoNode')) this.#fail(error)
      }
    })
    return this.#writingOffer
  }

  /** See TaskWorker. */
  async close(options: CloseOptions = {}): Promise<void> {
    const { timeout } = checkOptions(options, CLOSE)
    if (timeout !== undefined) checkNumber('timeout', timeout, 0, Number.POSITIVE_INFINITY)
    if (timeout !== undefined && timeout !== Number.POSITIVE_INFINITY && !this.#stop.signal.aborted) {
      const endRuns = (): void => {
        this.#givesBack = true
        for (const { run } of this.#runs.values()) run.end('Closing')
      }
      const cancel = after(this.#context.clock, timeout, endRuns)
      this.#stop.signal.addEventListener('abort', cancel)
    }
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    const { client } = this.#context
    try {
      // Once this is written, no assignment to this worker can commit: each checks the version of
      // its node.
      this.#offeredSlots = 0
      await this.#writeOffer()
      await this.own.end()
      await this.#compareWithMailbox()
      while (this.#runs.size > 0) await Promise.all([...this.#runs.values()].map(({ finished }) => finished))
      await unregisterWorker(client, this.#paths, this.id)
    } catch (error) {
      if (!sessionIsOver(error) && !hasCode(error, 'NoNode')) {
        this.#fail(error)
        throw error
      }
    }
    this.#stop.abort()
    this.#resolve()
  }

  /**
   * The worker has failed, or its session is over. It deletes its node, so that the dispatcher
   * assigns its tasks to other workers.
   */
  #fail(error: unknown): void {
    for (const { run } of this.#runs.values()) run.end('LeaseLost')
    this.#stop.abort()
    this.#offeredSlots = 0
    this.#reject(error)
    // `ended` has the reason. If this fails, the node goes with the session.
    this.own
      .end()
      .then(() => unregisterWorker(this.#context.client, this.#paths, this.id))
      .catch(() => {})
  }

  async #followMailbox(notices: AsyncIterable<WatchNotice>): Promise<void> {
    try {
      for await (const notice of notices) {
        if (notice.type === 'resync') {
          await this.#compareWithMailbox()
          // A lease may have been given and taken away meanwhile, without an answer from this
          // worker. The dispatcher then assigns it no tasks until it writes its node.
          if (!this.#stop.signal.aborted) void this.#writeOffer()
        } else if (notice.type !== 'lost' && notice.type !== 'resumed') this.#onNotice(notice)
      }
    } catch (error) {
      if (!this.#stop.signal.aborted) this.#fail(error)
    }
  }

  #onNotice(notice: WatchNotice): void {
    const { type, path, zxid } = notice
    const place = this.#paths.parse(path)
    if (place.kind !== 'lease' || place.wid !== this.id) return
    const known = this.#runs.get(leaseName(place.id, place.attempt))
    if (type === 'NodeCreated' && known === undefined) this.#startRun(place, zxid, broughtBy(notice))
    else if (type === 'NodeDeleted') {
      if (known?.run.isSettling === false) known.run.end('LeaseLost')
    } else if (type === 'NodeDataChanged') known?.run.end('Cancelled')
  }

  /**
   * Compares the runs with the leases in the mailbox, so that it does not matter if the watch has
   * missed a change.
   */
  async #compareWithMailbox(): Promise<void> {
    const { client } = this.#context
    // The list of leases says nothing about runs that begin after the request for it.
    const before = [...this.#runs]
    const names = new Set(await childrenOf(client, this.#paths.mailbox(this.id)))
    for (const [name, { run }] of before) if (!names.has(name)) run.end('LeaseLost')
    for (const name of names) {
      const lease = parseLease(name)
      const known = this.#runs.get(name)
      if (lease !== null && known === undefined) this.#startRun({ wid: this.id, ...lease }, ZXID_NONE)
      const path = `${this.#paths.mailbox(this.id)}/${name}`
      const node = await readNode(client, path)
      if (node?.data?.length) this.#runs.get(name)?.run.end('Cancelled')
    }
  }

  #startRun(lease: TaskLease, leaseZxid: Zxid, task?: RunPlan['task']): void {
    const { wid, id, attempt } = lease
    const name = leaseName(id, attempt)
    const isClosing = (): boolean => this.#closing !== null
    const run = new TaskRun(this.#context, this.#paths, {
      ...this.#plan,
      lease: { wid, id, attempt },
      leaseZxid,
      task,
      begun: this.own.take(id),
      isClosing,
      isOffered: () => this.#writingOffer,
      leaving: () => this.#leaving?.() ?? null,
    })
    if (this.#givesBack) run.end('Closing')
    const finished = run.run().then(
      () => {
        this.#runs.delete(name)
        // The dispatcher assigns no tasks to a worker whose run it has ended, until the worker
        // writes its node.
        if (run.wasLeaseTaken && !this.#stop.signal.aborted) void this.#writeOffer()
      },
      (error: unknown) => {
        this.#runs.delete(name)
        if (!this.#stop.signal.aborted) this.#fail(error)
      },
    )
    this.#runs.set(name, { run, finished })
  }
}

interface Registration {
  readonly wid: string
  /** Every change in its mailbox, from before the first lease on. */
  readonly notices: AsyncIterable<WatchNotice>
  readonly stop: () => void
}

/**
 * Registers a worker with a new id. The mailbox is watched before it exists, so that no lease is
 * missed.
 */
async function registerWorker(context: QueueContext, paths: QueuePaths, record: WorkerRecord): Promise<Registration> {
  const { client } = context
  for (;;) {
    const wid = nonce(context.random)
    const stop = new AbortController()
    const notices = await untilAnswered(client, () =>
      client.watch(paths.mailbox(wid), { recursive: true, signal: stop.signal }),
    )
    try {
      if (await register(context, paths, wid, record)) return { wid, notices, stop: () => stop.abort() }
    } catch (error) {
      stop.abort()
      throw error
    }
    stop.abort()
  }
}

/** False: the worker's node is not, or no longer, one of this session. */
async function register(context: QueueContext, paths: QueuePaths, wid: string, record: WorkerRecord): Promise<boolean> {
  const { client } = context
  for (let repairs = 0; ; ) {
    try {
      await client.multi(transitions.register(paths, wid, record))
      return true
    } catch (error) {
      if (hasCode(error, 'NoNode') && ++repairs <= REPAIRS_MAX) await ensureQueue(client, paths)
      else if (hasCode(error, 'ConnectionLoss')) await untilConnected(client)
      else if (hasCode(error, 'NodeExists')) {
        const stat = await untilAnswered(client, () => client.exists(paths.worker(wid)))
        return stat?.ephemeralOwner === client.sessionId
      } else throw error
    }
  }
}

/**
 * Deletes the worker and its mailbox. If there still is a lease, only the worker's node is deleted,
 * and the dispatcher does the rest.
 */
async function unregisterWorker(client: ZnodeClient, paths: QueuePaths, wid: string): Promise<void> {
  try {
    await untilAnswered(client, () => client.multi(transitions.unregister(paths, wid)))
  } catch (error) {
    if (hasCode(error, 'NotEmpty')) await untilAnswered(client, () => client.delete(paths.worker(wid)))
    else if (!hasCode(error, 'NoNode')) throw error
  }
}
