/*
 * Runs tasks of a queue in this page.
 *
 * Begin here. A TaskWorker lives until it is closed, and has a SessionWorker in each session
 * (session-worker.ts). That watches its mailbox, and starts a TaskRun for each lease that it gets
 * there (task-run.ts), whose handler attempt.ts calls. Prefetched leases wait in slots.ts. Handlers
 * run in the page, or in Web Workers: worker-pool.ts starts these, and serve-tasks.ts offers the
 * handlers there.
 */

import { hasCode } from '../../base/errors.ts'
import { Opaque } from '../../base/opaque.ts'
import { unlessAborted } from '../../client/abort.ts'
import { acrossSessions, pinSession } from '../../recipes/across-sessions.ts'
import { sessionIsOver } from '../../recipes/retry.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import type { WorkerRecord } from '../records/worker-record.ts'
import { Offer } from './offer.ts'
import { SessionWorker, type WorkerPlan } from './session-worker.ts'

export interface CloseOptions {
  /**
   * Milliseconds that running handlers may still take. After that they are aborted, and their tasks
   * are given back. Default: no limit.
   */
  readonly timeout?: number
}

/**
 * Runs tasks of a queue in this page until `close`. If the session ends, the signals of the running
 * handlers abort, other workers get their tasks, and this worker continues in the next session.
 */
export class TaskWorker extends Opaque implements AsyncDisposable {
  /**
   * Resolves after `close`. Rejects with the reason if a task could not be given back (see
   * `close`), or if the worker has stopped permanently by itself: SessionExpired or Closed if there
   * is no further session.
   */
  readonly ended: Promise<void>
  #worker: SessionWorker
  readonly #offer: Offer
  readonly #stop = new AbortController()

  private constructor(
    context: QueueContext,
    opened: QueueContext,
    first: SessionWorker,
    offer: Offer,
    open: (session: QueueContext) => Promise<SessionWorker>,
  ) {
    super()
    this.#worker = first
    this.#offer = offer
    const runInSession = async (session: QueueContext): Promise<void> => {
      if (session.client !== opened.client) this.#worker = await open(session)
      if (this.#stop.signal.aborted) await this.#worker.close({ timeout: 0 })
      await this.#worker.ended
    }
    this.ended = acrossSessions(context, runInSession, this.#stop.signal).catch((error: unknown) => {
      if (!this.#stop.signal.aborted || !(hasCode(error, 'Aborted') || sessionIsOver(error))) throw error
    })
    // A page that does not use `ended` must not get an unhandled rejection.
    this.ended.catch(() => {})
  }

  /**
   * Resolves when the worker is registered and gets tasks.
   * @internal
   */
  static async open(
    context: QueueContext,
    paths: QueuePaths,
    record: WorkerRecord,
    plan: Omit<WorkerPlan, 'offer'>,
  ): Promise<TaskWorker> {
    const offer = new Offer(context.clock, plan.sharesCores ? 1 : record.slots, plan.pool)
    if (plan.guest !== undefined) plan.guest.onresize = (slots) => offer.resize(slots)
    const open = (session: QueueContext): Promise<SessionWorker> =>
      SessionWorker.open(session, paths, record, { ...plan, offer })
    const session = pinSession(context)
    const worker = new TaskWorker(context, session, await open(session), offer, open)
    const close = (): void => offer.close()
    worker.ended.then(close, close)
    return worker
  }

  /** The worker's id. It has another one in each session. */
  get id(): string {
    return this.#worker.id
  }

  /** How many tasks run now. Prefetched tasks do not count until they start. */
  get running(): number {
    return this.#worker.running
  }

  /**
   * How many tasks it runs at a time; 0 from `close` on, while it is paused, and while the page is
   * frozen, or hidden and `whenHidden` does not allow more. A handler that ignores its signal keeps
   * its slot for a while, and a Web Worker that cannot be loaded has none.
   */
  get slots(): number {
    return this.#worker.slots
  }

  /** True from `pause` until `resume`. */
  get paused(): boolean {
    return this.#offer.isPaused
  }

  /**
   * Starts no further task until `resume`, also in later sessions. Running tasks continue, and
   * prefetched ones go to other workers. Its share of the cores goes to other tabs. Idempotent.
   */
  pause(): void {
    this.#offer.isPaused = true
  }

  /** Takes tasks again after `pause`. Idempotent. */
  resume(): void {
    this.#offer.isPaused = false
  }

  /**
   * Takes no more tasks, and resolves when the running ones have ended. Idempotent; a later call
   * with a shorter timeout counts, too. If there is no room or no permission to give back a task,
   * the dispatcher takes it, which counts as a lost worker, and `ended` rejects (QuotaExceeded,
   * NoAuth).
   */
  async close(options: CloseOptions = {}): Promise<void> {
    const closing = this.#worker.close(options)
    this.#stop.abort()
    await closing
    await this.ended.catch(() => undefined)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/**
 * Waits until the worker is open. If the signal aborts, this rejects, and the worker is closed as
 * soon as it is open.
 */
export async function openedUnlessAborted(opening: Promise<TaskWorker>, signal?: AbortSignal): Promise<TaskWorker> {
  try {
    return await unlessAborted(opening, signal)
  } catch (error) {
    opening.then((worker) => worker.close({ timeout: 0 })).catch(() => {})
    throw error
  }
}
