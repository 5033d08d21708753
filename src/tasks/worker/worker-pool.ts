import { KeeperError } from '../../base/errors.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { Clock } from '../../client/clock.ts'
import { sleep } from '../../recipes/deadline.ts'
import { errorOf, failureOf } from '../records/failure.ts'
import { RunEndedError } from '../task-error.ts'
import type { Handler, TaskContext } from '../task-types.ts'
import { fromText } from '../values/value-text.ts'
import type { FromPool, ToPool } from './pool-message.ts'
import { GivenBackError, UnfitError } from './unfit-error.ts'

/**
 * The URL of a module that calls `serveTasks`, or a function that starts a Worker with it, so that
 * bundlers find the module.
 */
export type HandlerModule = URL | (() => Worker)

/**
 * Milliseconds that a handler has to end after its signal has aborted. Then its Web Worker is
 * terminated. A Web Worker that closes itself has as long to send its result.
 */
const ABORT_GRACE = 250
/** Milliseconds that a Web Worker has to load its module. */
const START_MAX = 30_000
/**
 * Milliseconds for which an attempt waits for a new Web Worker: with a timeout, and without. The
 * dispatcher counts them for the attempt, and ends it 2000 ms after its timeout.
 */
const LOAD_WAIT_TIMED = 1000
const LOAD_WAIT = 10_000
/** Milliseconds after which an idle Web Worker ends, unless it is the only idle one. */
const IDLE_MAX = 60_000
/**
 * Milliseconds without a message after which a run is taken for dead if its Web Worker does not
 * tell when it closes itself: it has the code of an earlier build.
 */
const SILENT_MAX: number = 30 * 60_000

type RunDone = Extract<FromPool, { readonly kind: 'done' }>

/** Throws if the Web Worker belongs to a later build that writes values in another way. */
function decode(value: unknown, isText = false, files: readonly unknown[] = []): unknown {
  if (!isText) return value
  try {
    return fromText(String(value), files)
  } catch (error) {
    throw new UnfitError(`its Web Worker has the code of another release: ${failureOf(error).message}`)
  }
}

const failed = (why: string): KeeperError => new KeeperError('WorkerFailed', `a Worker with task handlers ${why}`)

/** A Web Worker with at most one run at a time. */
class PoolWorker {
  readonly #worker: Worker
  readonly #clock: Clock
  readonly #terminate: () => void
  /** Rejects with WorkerFailed if the module does not load. */
  readonly names: Promise<readonly string[]>
  #onMessage: (message: FromPool) => void = () => {}
  #fail: (error: Error) => void = () => {}
  #tellsEnd = false
  isLoaded = false
  /** It has ended, or is about to. */
  isDead = false
  /** How many runs it has had. */
  runs = 0
  /** When its latest run ended, in milliseconds. */
  idleSince = 0

  constructor(module: HandlerModule, clock: Clock) {
    const worker = module instanceof URL ? new Worker(module, { type: 'module' }) : module()
    this.#worker = worker
    this.#clock = clock
    this.#terminate = worker.terminate.bind(worker)
    // The application may end the Worker that it has started. No event tells that.
    worker.terminate = () => {
      this.#terminate()
      this.#closed('was terminated by the page')
    }
    this.names = new Promise((resolve, reject) => {
      const late = `did not call serveTasks within ${START_MAX / 1000} s`
      const stopTimer = clock.after(START_MAX, () => this.end(failed(late)))
      this.#fail = (error) => {
        stopTimer()
        reject(error)
      }
      this.#onMessage = (message) => {
        if (message.kind !== 'ready') return
        stopTimer()
        this.isLoaded = true
        this.#tellsEnd = message.tellsEnd === true
        resolve(message.names)
      }
    })
    this.names.catch(() => {})
    worker.addEventListener('message', ({ data }) => {
      const message = data as FromPool
      if (message.kind !== 'closes') return this.#onMessage(message)
      // It may still send the result of the code that has closed it.
      this.isDead = true
      clock.after(ABORT_GRACE, () => this.#closed('has closed itself'))
    })
    worker.addEventListener('messageerror', () => this.end(failed('sent a message that this page cannot read')))
    worker.addEventListener('error', (event) => {
      event.preventDefault()
      const error = failed(`failed: ${event.message ?? 'its module could not be loaded'}`)
      this.end(this.runs > 1 ? new GivenBackError(error.message) : error)
    })
  }

  /**
   * It has ended without an error. If it had other runs before, something that they have left
   * behind may have closed it.
   */
  #closed(why: string): void {
    const { message } = failed(why)
    this.end(this.runs > 1 ? new GivenBackError(message) : this.isLoaded ? new UnfitError(message) : failed(why))
  }

  /** Ends it. Its run, if there is one, or the wait for its module rejects with the error. */
  end(error: Error): void {
    this.isDead = true
    this.#terminate()
    this.#fail(error)
    this.#fail = () => {}
  }

  async run(name: string, input: unknown, context: TaskContext): Promise<RunDone> {
    const { id, attempt, worker, token, checkpoint, signal } = context
    const post = (message: ToPool): void => this.#worker.postMessage(message)
    if (this.isDead) throw new GivenBackError()
    this.runs++
    return new Promise<RunDone>((resolve, reject) => {
      let grace = (): void => {}
      let silence = (): void => {}
      const abort = (): void => {
        const reason: unknown = signal.reason
        const code = reason instanceof RunEndedError ? reason.code : 'LeaseLost'
        post({ kind: 'abort', code, message: String((reason as Error).message) })
        grace = this.#clock.after(ABORT_GRACE, () =>
          this.end(failed('was terminated: its run did not end after its signal had aborted')),
        )
      }
      const listen = (): void => {
        silence()
        if (!this.#tellsEnd) silence = this.#clock.after(SILENT_MAX, () => this.#closed('does not answer'))
      }
      const cleanUp = (): void => {
        grace()
        silence()
        signal.removeEventListener('abort', abort)
      }
      this.#fail = (error) => {
        cleanUp()
        reject(error)
      }
      this.#onMessage = (message) => {
        listen()
        if (message.kind === 'done' || message.kind === 'failed') {
          cleanUp()
          this.#fail = () => {}
        }
        if (message.kind === 'done') resolve(message)
        else if (message.kind === 'failed') reject(errorOf(message.failure, message.isFinal))
        else if (message.kind === 'save') this.#save(message, context, post)
        else this.#report(message, context)
      }
      listen()
      post({ kind: 'run', name, input, id, attempt, worker, token, checkpoint, takesFiles: true })
      if (signal.aborted) abort()
      else signal.addEventListener('abort', abort)
    })
  }

  /**
   * A value that is too large, or cannot be sent, fails the run. In the page the handler could
   * catch the error; here its Web Worker is terminated.
   */
  #report(message: FromPool, context: TaskContext): void {
    try {
      if (message.kind === 'progress') context.progress(decode(message.value, message.isText))
      else if (message.kind === 'log') context.log(message.line)
    } catch (error) {
      const why = `reported a value that cannot be stored: ${failureOf(error).message}`
      this.end(error instanceof UnfitError ? error : failed(why))
    }
  }

  #save(
    { call, state, isText }: Extract<FromPool, { readonly kind: 'save' }>,
    context: TaskContext,
    post: (message: ToPool) => void,
  ): void {
    const save = async (): Promise<void> => context.saveCheckpoint(decode(state, isText))
    save().then(
      () => post({ kind: 'saved', call, failure: null }),
      (error: unknown) => post({ kind: 'saved', call, failure: failureOf(error) }),
    )
  }
}

/**
 * Web Workers that run the handlers of a module. Each has one run at a time, and is used again. A
 * run that does not stop is stopped by terminating its Web Worker.
 */
export class WorkerPool {
  readonly names: readonly string[]
  readonly #module: HandlerModule
  readonly #clock: Clock
  /** The one that was used last is the last. */
  readonly #idle: PoolWorker[]
  readonly #all: Set<PoolWorker>
  /** Those that run an attempt, by the name of its lease. */
  readonly #taken = new Map<string, PoolWorker>()
  /** Those that an attempt no longer waits for, although they still load. */
  readonly #loading = new Set<PoolWorker>()
  /** How many may load at a time: one after a failure, so that a broken module costs little. */
  #loadsMax = Number.POSITIVE_INFINITY
  /**
   * Tasks whose Web Worker has ended during their run. Code that earlier tasks had left behind may
   * have ended it, so each of them gets a new one next time.
   */
  readonly #suspects = new Set<string>()
  #stopSweep: (() => void) | null = null
  /** Called when `capacity` may have changed. */
  onChange: () => void = () => {}
  /** Called when a Web Worker could not be loaded. No other one is started before `tryAgain`. */
  onFailure: () => void = () => {}

  private constructor(module: HandlerModule, clock: Clock, first: PoolWorker, names: readonly string[]) {
    this.#module = module
    this.#clock = clock
    this.names = names
    this.#idle = [first]
    this.#all = new Set([first])
  }

  /**
   * Starts one Web Worker, to learn the names of its handlers. Rejects with WorkerFailed or
   * Aborted.
   */
  static async open(module: HandlerModule, clock: Clock, signal?: AbortSignal): Promise<WorkerPool> {
    const first = new PoolWorker(module, clock)
    try {
      return new WorkerPool(module, clock, first, await unlessAborted(first.names, signal))
    } catch (error) {
      first.end(failed('was terminated: it is not needed any more'))
      throw error
    }
  }

  /** How many runs it can have at a time now. */
  get capacity(): number {
    const more = this.#loading.size > 0 ? 0 : this.#loadsMax
    if (more === Number.POSITIVE_INFINITY) return more
    let loaded = 0
    for (const { isLoaded, isDead } of this.#all) if (isLoaded && !isDead) loaded++
    return loaded + more
  }

  tryAgain(): void {
    this.#loadsMax = Math.max(this.#loadsMax, 1)
  }

  /**
   * Has a Web Worker ready for an attempt, until the returned function is called. Rejects with
   * UnfitError if none can be loaded, and with GivenBackError if that takes long: loading is no
   * part of the attempt, so the task is given back, and this worker offers fewer slots until it is
   * done.
   */
  async take({ id, token }: Pick<TaskContext, 'id' | 'token'>, hasTimeout: boolean): Promise<() => void> {
    const poolWorker = this.#free(this.#suspects.has(id)) ?? this.#start()
    if (!poolWorker.isLoaded) await this.#untilLoaded(poolWorker, hasTimeout)
    const lease = token.path
    this.#taken.set(lease, poolWorker)
    return () => {
      this.#taken.delete(lease)
      this.#release(poolWorker)
    }
  }

  /** For attempts that `take` has made ready. */
  handler(name: string): Handler<unknown, unknown> {
    return async (input, context) => {
      const { id, token } = context
      const poolWorker = this.#taken.get(token.path) as PoolWorker
      // A module that is loaded after a deployment may have other handlers.
      if (!(await poolWorker.names).includes(name)) throw new UnfitError(`its Web Worker has no handler for ${name}`)
      this.#suspects.delete(id)
      try {
        const { output, isText, files, also } = await poolWorker.run(name, input, context)
        context.alsoCommit(also)
        return decode(output, isText, files)
      } catch (error) {
        if (error instanceof GivenBackError) this.#suspects.add(id)
        throw error
      }
    }
  }

  /**
   * An idle one. One may have died after its last run, by code that the handler has left running.
   * `isNew`: only one that has had no run.
   */
  #free(isNew: boolean): PoolWorker | undefined {
    for (let at = this.#idle.length - 1; at >= 0; at--) {
      const poolWorker = this.#idle[at] as PoolWorker
      if (isNew && poolWorker.runs > 0) continue
      this.#idle.splice(at, 1)
      if (!poolWorker.isDead) return poolWorker
      this.#all.delete(poolWorker)
    }
    return undefined
  }

  #start(): PoolWorker {
    try {
      const poolWorker = new PoolWorker(this.#module, this.#clock)
      this.#all.add(poolWorker)
      return poolWorker
    } catch (error) {
      throw this.#notLoaded(error)
    }
  }

  #notLoaded(error: unknown): UnfitError {
    this.#loadsMax = 0
    this.onFailure()
    this.onChange()
    return new UnfitError(failureOf(error).message, true)
  }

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
    loading.then(use, () => {})
    throw new GivenBackError()
  }

  #release(poolWorker: PoolWorker): void {
    if (poolWorker.isDead) {
      this.#all.delete(poolWorker)
      if (this.capacity < Number.POSITIVE_INFINITY) this.onChange()
      return
    }
    poolWorker.idleSince = this.#clock.now()
    this.#idle.push(poolWorker)
    this.#sweepLater()
  }

  /** Ends Web Workers that were idle for long, but for the one that was used last. */
  #sweepLater(): void {
    const [first, second] = this.#idle
    if (first === undefined || second === undefined || this.#stopSweep !== null) return
    this.#stopSweep = this.#clock.after(first.idleSince + IDLE_MAX - this.#clock.now(), () => {
      this.#stopSweep = null
      const old = this.#clock.now() - IDLE_MAX
      while (this.#idle.length > 1 && (this.#idle[0] as PoolWorker).idleSince <= old) {
        const poolWorker = this.#idle.shift() as PoolWorker
        this.#all.delete(poolWorker)
        poolWorker.end(failed('was terminated: it was idle'))
      }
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
