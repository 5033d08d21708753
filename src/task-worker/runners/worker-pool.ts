import { swallow } from '../../base/debug.ts'
import { hasCode } from '../../base/errors.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { Clock } from '../../client/clock.ts'
import { warnOnce } from '../../client/known-options.ts'
import { sleep } from '../../recipes/deadline.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import { failureOf } from '../../task-model/records/failure.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import type { TaskContext } from '../../task-model/task-types.ts'
import { GivenBackError, SetupError, UnfitError } from '../unfit-error.ts'
import type { Call, Executor, Runner } from './executor.ts'
import type { FailedSetup } from './pool-message.ts'
import { decode, failed, type HandlerModule, PoolWorker } from './pool-worker.ts'

/**
 * How long an attempt waits for a new Web Worker to load, in milliseconds. LOAD_WAIT_TIMED applies
 * if the task has a timeout. It is shorter because the dispatcher counts the wait as part of the
 * attempt, and allows an attempt only 2000 ms more than its timeout.
 */
const LOAD_WAIT_TIMED = 1000
const LOAD_WAIT = 10_000
/** Milliseconds after which an idle Web Worker ends, unless it is the only idle one. */
const IDLE_MAX = 60_000

/**
 * A Web Worker is replaced after `renewAfter` tasks, and must load within `loadTimeout`
 * milliseconds. Infinity means no limit.
 */
export interface PoolLimits {
  readonly renewAfter: number
  readonly loadTimeout: number
}

const NO_LIMITS: PoolLimits = { renewAfter: Number.POSITIVE_INFINITY, loadTimeout: Number.POSITIVE_INFINITY }

/**
 * A pool of Web Workers that run the task handlers of one module. Each runs one task at a time and
 * is reused. A handler that ignores its abort signal is stopped by terminating its Web Worker.
 *
 * The pool belongs to one *task worker*, to which the queue's dispatcher assigns tasks. Problems of
 * the pool do not count as failures of a task: GivenBackError returns the task to the queue, and
 * UnfitError also keeps it away from this task worker.
 */
export class WorkerPool implements Executor {
  readonly isTrusted = true
  readonly isInPage = false
  /** The task names that the module has handlers for. */
  readonly names: readonly string[]
  readonly #module: HandlerModule
  readonly #limits: PoolLimits
  /** Set while a task that crashed a page before runs alone, or waits to do so. */
  #alone: WakeSignal | null = null
  /** How many attempts have a Web Worker, or wait for one to load. */
  #running = 0
  #runningMax = 0
  readonly #clock: Clock
  /** The idle Web Workers, the most recently used last. */
  readonly #idle: PoolWorker[]
  readonly #all: Set<PoolWorker>
  /** Web Workers that are still loading although their attempt has stopped waiting. */
  readonly #loading = new Set<PoolWorker>()
  /**
   * How many more Web Workers `capacity` allows to be loaded. Normally there is no limit. So that a
   * broken module costs little, a load failure sets this to 0, and `tryAgain` raises it to 1. A
   * successful load removes the limit.
   */
  #loadsMax = Number.POSITIVE_INFINITY
  /** The busy Web Workers that `tryAgain` has asked to be replaced. */
  readonly #outdated = new WeakSet<PoolWorker>()
  /** The setups that have failed since `tryAgain`, by job, handler and key. */
  #failedSetups = new Map<string, FailedSetup & Pick<Call, 'job' | 'name'>>()
  #stopSweep: (() => void) | null = null
  /** Called when `capacity` may have changed. */
  onChange: () => void = () => {}
  /** Called when a Web Worker could not be loaded. No other one is started before `tryAgain`. */
  onFailure: () => void = () => {}

  private constructor(
    module: HandlerModule,
    clock: Clock,
    limits: PoolLimits,
    first: PoolWorker,
    names: readonly string[],
  ) {
    this.#limits = limits
    this.#module = module
    this.#clock = clock
    this.names = names
    this.#idle = [first]
    this.#all = new Set([first])
  }

  /**
   * Starts one Web Worker, to learn the names of its handlers. Rejects as `PoolWorker.names` does,
   * or with Aborted.
   */
  static async open(
    module: HandlerModule,
    clock: Clock,
    signal?: AbortSignal,
    limits = NO_LIMITS,
  ): Promise<WorkerPool> {
    const first = new PoolWorker(module, clock, limits.loadTimeout)
    try {
      return new WorkerPool(module, clock, limits, first, await unlessAborted(first.names, signal))
    } catch (error) {
      first.end(failed('was terminated: it is not needed any more'))
      throw error
    }
  }

  /**
   * How many tasks the pool can currently run concurrently. Normally Infinity. While loading is
   * slow or has failed, it is the loaded Web Workers plus those that may still be started.
   */
  get capacity(): number {
    if (this.#alone !== null) return 1
    const more = this.#loading.size > 0 ? 0 : this.#loadsMax
    if (more === Number.POSITIVE_INFINITY) return more
    let loaded = 0
    for (const { isLoaded, isDead } of this.#all) if (isLoaded && !isDead) loaded++
    return loaded + more
  }

  slots(configured: number): number {
    return Math.min(configured, this.capacity)
  }

  forget(job: string): void {
    for (const poolWorker of this.#all) poolWorker.forget(job)
    for (const [id, one] of this.#failedSetups) if (one.job === job) this.#failedSetups.delete(id)
  }

  /**
   * Allows one more load after a failure, and replaces the Web Workers in which code or a model has
   * failed to load. The task worker calls this after a backoff.
   */
  tryAgain(): void {
    this.#loadsMax = Math.max(this.#loadsMax, 1)
    this.#failedSetups = new Map()
    for (const poolWorker of this.#all) {
      if (!poolWorker.hasFailedLoad) continue
      if (this.#idle.includes(poolWorker)) this.#discard(poolWorker)
      else this.#outdated.add(poolWorker)
    }
  }

  /**
   * Reserves a loaded Web Worker for an attempt. Rejects with UnfitError if none can be loaded.
   *
   * Rejects with GivenBackError if loading is slow, because the wait should not count as part of
   * the attempt. The task then returns to the queue, and the task worker offers fewer slots until
   * loading is done.
   *
   * If a page died during an earlier attempt of this task, the task runs alone, and other tasks are
   * given back meanwhile.
   */
  async take(
    run: Pick<TaskContext, 'id' | 'signal'>,
    record: Pick<TaskRecord, 'timeout' | 'crashes' | 'needsNewRunner'>,
    pause?: Call['pause'],
  ): Promise<Runner> {
    if (this.#alone !== null) throw new GivenBackError()
    const hasTimeout = record.timeout > 0
    const hasCrashed = record.crashes > 0
    const leave = (): void => {
      this.#running--
      this.#alone?.wake()
      if (!hasCrashed) return
      this.#alone = null
      this.onChange()
    }
    this.#runningMax = Math.max(this.#runningMax, ++this.#running)
    try {
      if (hasCrashed) await this.#untilAlone(run.signal, hasTimeout)
      const poolWorker = this.#free(record.needsNewRunner === true) ?? this.#start()
      if (!poolWorker.isLoaded) await this.#untilLoaded(poolWorker, hasTimeout).finally(pause?.())
      // A new Web Worker displaces an idle one, so that each slot holds its model only once.
      const [oldest] = this.#idle
      if (record.needsNewRunner && oldest && this.#all.size > this.#runningMax) this.#discard(oldest)
      return this.#runnerOf(poolWorker, leave)
    } catch (error) {
      leave()
      throw error
    }
  }

  /**
   * Waits until no other task runs in the pool. A task that runs out of memory crashes its whole
   * page, so it runs alone after a crash. It then has all the memory, and if it crashes again, that
   * does not count towards the `maxCrashes` of any other task. Throws GivenBackError if the wait is
   * aborted, or takes too long for a task with a timeout.
   */
  async #untilAlone(signal: AbortSignal, hasTimeout: boolean): Promise<void> {
    const alone = new WakeSignal()
    this.#alone = alone
    this.onChange()
    const untilOthersEnd = async (): Promise<void> => {
      while (this.#running > 1 && this.#alone === alone) await alone.wait()
    }
    if (this.#running === 1) return
    // The dispatcher would count a longer wait towards the timeout.
    const limit = hasTimeout ? [sleep(this.#clock, LOAD_WAIT_TIMED / 2)] : []
    await unlessAborted(Promise.race([untilOthersEnd(), ...limit]), signal).catch(swallow())
    if (this.#running > 1) throw new GivenBackError()
  }

  #runnerOf(poolWorker: PoolWorker, leave: () => void): Runner {
    let isReleased = false
    const runItems: Runner['runItems'] = async (call, items, context, sink) =>
      (await this.#run(poolWorker, call, undefined, context, items, sink)).failed
    return {
      itemsMax: this.#limits.renewAfter - poolWorker.runs,
      run: async (call, input, context) => (await this.#run(poolWorker, call, input, context)).value,
      runItems,
      release: () => {
        if (isReleased) return
        isReleased = true
        this.#release(poolWorker)
        leave()
      },
    }
  }

  async #run(poolWorker: PoolWorker, ...[call, input, context, items, sink]: Parameters<PoolWorker['run']>) {
    const { name, job } = call
    // A module that is loaded after a deployment may have other handlers.
    if (!(await poolWorker.names).includes(name)) throw new UnfitError(`its Web Worker has no handler for ${name}`)
    // A run that outlasts `tryAgain` must not bring an old error back.
    const known = this.#failedSetups
    const remember = (error: unknown): void => {
      if (!(error instanceof SetupError)) return
      const { key, cause } = error
      known.set(JSON.stringify([job, name, key]), { job, name, key, failure: failureOf(cause) })
    }
    const failedSetups = call.loadsItself
      ? []
      : [...known.values()].filter((one) => one.job === job && one.name === name)
    const running = poolWorker.run({ ...call, failedSetups }, input, context, items, sink)
    running.then((done) => remember(done.failed?.error), remember)
    const { output, files, also, failed } = await running
    // The handler's extra operations are committed with the result.
    context.alsoCommit(also)
    return { value: decode(output, files), failed }
  }

  /**
   * Takes an idle Web Worker; with `isNew`, only an unused one. Other tasks leave the unused ones
   * for last. Discards those that died after their last run, which code left running by a handler
   * can cause.
   */
  #free(isNew: boolean): PoolWorker | undefined {
    for (;;) {
      const found = this.#idle.findLast(({ runs }) => (runs === 0) === isNew)
      const poolWorker = isNew ? found : (found ?? this.#idle.at(-1))
      if (poolWorker === undefined) return undefined
      this.#idle.splice(this.#idle.lastIndexOf(poolWorker), 1)
      if (!poolWorker.isDead) return poolWorker
      this.#all.delete(poolWorker)
    }
  }

  /** Ends an idle Web Worker. */
  #discard(poolWorker: PoolWorker): void {
    this.#idle.splice(this.#idle.indexOf(poolWorker), 1)
    this.#all.delete(poolWorker)
    poolWorker.end(failed('was terminated: it was idle'))
  }

  #start(): PoolWorker {
    try {
      const poolWorker = new PoolWorker(this.#module, this.#clock, this.#limits.loadTimeout)
      this.#all.add(poolWorker)
      return poolWorker
    } catch (error) {
      throw this.#notLoaded(error)
    }
  }

  /** Records a load failure, and returns a temporary UnfitError for the attempt. */
  #notLoaded(error: unknown): UnfitError {
    if (hasCode(error, 'UpdateNeeded', 'Incompatible')) warnOnce(error.message)
    this.#loadsMax = 0
    this.onFailure()
    this.onChange()
    return new UnfitError(failureOf(error).message, true)
  }

  /**
   * Waits a limited time for the Web Worker to load. If that takes longer, throws GivenBackError,
   * and the Web Worker joins the idle ones once it has loaded.
   */
  async #untilLoaded(poolWorker: PoolWorker, hasTimeout: boolean): Promise<void> {
    const loading = poolWorker.names.then(
      () => {
        const isNews = this.#loadsMax < Number.POSITIVE_INFINITY
        this.#loadsMax = Number.POSITIVE_INFINITY
        if (isNews) this.onChange()
      },
      (error: unknown) => {
        this.#all.delete(poolWorker)
        this.#loading.delete(poolWorker)
        throw this.#notLoaded(error)
      },
    )
    await Promise.race([loading, sleep(this.#clock, hasTimeout ? LOAD_WAIT_TIMED : LOAD_WAIT)])
    if (poolWorker.isLoaded) return
    this.#loading.add(poolWorker)
    this.onChange()
    const use = (): void => {
      this.#loading.delete(poolWorker)
      this.#release(poolWorker)
      this.onChange()
    }
    loading.then(use, swallow())
    throw new GivenBackError()
  }

  /** Makes a Web Worker idle, or discards it if it has died or is due for renewal. */
  #release(poolWorker: PoolWorker): void {
    const isDue = poolWorker.runs >= this.#limits.renewAfter || this.#outdated.has(poolWorker)
    if (isDue) poolWorker.end(failed('was terminated: it is renewed'))
    if (poolWorker.isDead) {
      this.#all.delete(poolWorker)
      if (this.capacity < Number.POSITIVE_INFINITY) this.onChange()
      return
    }
    poolWorker.idleSince = this.#clock.now()
    this.#idle.push(poolWorker)
    this.#sweepLater()
  }

  /** Schedules the termination of long-idle Web Workers, except for the most recently used one. */
  #sweepLater(): void {
    const [first, second] = this.#idle
    if (first === undefined || second === undefined || this.#stopSweep !== null) return
    this.#stopSweep = this.#clock.after(first.idleSince + IDLE_MAX - this.#clock.now(), () => {
      this.#stopSweep = null
      const old = this.#clock.now() - IDLE_MAX
      while (this.#idle.length > 1 && (this.#idle[0] as PoolWorker).idleSince <= old)
        this.#discard(this.#idle[0] as PoolWorker)
      this.#sweepLater()
    })
  }

  close(): void {
    this.#stopSweep?.()
    for (const poolWorker of this.#all) poolWorker.end(failed('was terminated: its queue worker has closed'))
    this.#all.clear()
    this.#idle.length = 0
  }
}
