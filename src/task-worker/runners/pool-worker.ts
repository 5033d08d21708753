import { VERSION } from '../../base/build.ts'
import { swallow } from '../../base/debug.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'
import { refuse } from '../../client/arguments.ts'
import type { Clock } from '../../client/clock.ts'
import { warnOnce } from '../../client/known-options.ts'
import { errorOf, failureOf } from '../../task-model/records/failure.ts'
import { RunEndedError } from '../../task-model/task-error.ts'
import { pathsIn, restorePaths } from '../../task-model/values/binary.ts'
import { fromText } from '../../task-model/values/value-text.ts'
import type { FailedItem, ItemOutput, ItemSink, Items } from '../run-items.ts'
import { GivenBackError, RunAgainError, SetupError, UnfitError } from '../unfit-error.ts'
import type { Call, CallContext } from './executor.ts'
import { versionError } from './other-version.ts'
import type { FailedSetup, FromPool, PoolFailure, PoolJob, ToPool } from './pool-message.ts'
import { verdictOn } from './runner-health.ts'

/**
 * A module that calls {@link serveTasks}, so that its handlers run in Web Workers. Pass either the
 * module's URL, or a function that starts a new `Worker` with it, which lets bundlers find the
 * module. In Node, pass the result of `processes` from `tabkeeper/node`.
 */
export type HandlerModule = URL | (() => HandlerWorker)

/** The part of a Web Worker that a queue uses. In Node, a child process provides it. */
export interface HandlerWorker extends Pick<EventTarget, 'addEventListener'> {
  /** Sends a message to the module. */
  postMessage(message: unknown): void
  /** Stops the module immediately. */
  terminate(): void
  /**
   * Announces a run. Its signal aborts at the latest when its outcome has been stored.
   * @internal
   */
  beginRun?(signal: AbortSignal): void
}

/**
 * Milliseconds that a handler has to end after its signal has aborted. Then its Web Worker is
 * terminated. A Web Worker that closes itself has the same time to send its result.
 */
const ABORT_GRACE = 250
/** Milliseconds that a run has to end after an uncaught error in its Web Worker. */
const UNCAUGHT_GRACE = 5000
/** Milliseconds after which a warning is logged if the module is still loading. */
const WARN_AFTER = 10_000

type PoolCall = Call & { readonly failedSetups?: readonly FailedSetup[] }

/** The message `done`, in which the failure of an item has become an error. */
type RunDone = Omit<Extract<FromPool, { readonly kind: 'done' }>, 'failed'> & {
  readonly failed: FailedItem | undefined
}

/** Decodes a value from a Web Worker. `files` are the files that it refers to. */
export const decode = (value: unknown, files: readonly unknown[] = []): unknown => fromText(String(value), files)

/** Creates the WorkerFailed error. `why` continues its sentence. */
export const failed = (why: string): KeeperError =>
  new KeeperError('WorkerFailed', `a Worker with task handlers ${why}`)

/**
 * Calls the function that should start a Web Worker. Throws BadArguments if it is a handler
 * instead. A parameter does not prove that, because the constructors that bundlers generate have one.
 */
function startWorker(start: () => HandlerWorker): HandlerWorker {
  let thrown = ''
  try {
    const worker = start()
    if (typeof worker?.terminate === 'function') return worker
    // An asynchronous handler rejects when it reads its missing input.
    Promise.resolve(worker).catch(swallow())
  } catch (error) {
    if (start.length === 0 || !(error instanceof TypeError)) throw error
    thrown = ` (${error})`
  }
  throw refuse('handlers', `must be functions by name, as in { name: handler }, or return a Worker${thrown}`)
}

/**
 * The page's handle of one Web Worker in a WorkerPool. It runs at most one task at a time.
 *
 * If the Web Worker breaks and the task may not be the cause, the run rejects with one of two
 * errors that do not count as failures of the task. GivenBackError requeues the task, and
 * UnfitError requeues it for other workers only.
 */
export class PoolWorker {
  readonly #worker: HandlerWorker
  readonly #clock: Clock
  readonly #terminate: () => void
  /**
   * The task names that the module has handlers for. Rejects with WorkerFailed if it does not load,
   * and with UpdateNeeded or Incompatible if it has another version.
   */
  readonly names: Promise<readonly string[]>
  /** Handles the Web Worker's messages: first while it loads, then for the current run. */
  #onMessage: (message: FromPool) => void = () => {}
  /** Rejects what is pending: `names` while it loads, then the current run. */
  #fail: (error: Error) => void = () => {}
  /** Cancels the timer for UNCAUGHT_GRACE. It is set after an uncaught error. */
  #stopGrace: (() => void) | undefined
  /** The jobs whose `shared` value the Web Worker has. */
  readonly #jobs = new Set<string>()
  isLoaded = false
  /** True if the Web Worker has ended or is about to. */
  isDead = false
  /** True if code or a model has failed to load in it. */
  hasFailedLoad = false
  #isRunning = false
  /** The number of tasks and items that it has started. */
  runs = 0
  /** When its latest run ended, in milliseconds. */
  idleSince = 0

  constructor(module: HandlerModule, clock: Clock, loadTimeout: number) {
    if (module instanceof URL && typeof Worker === 'undefined')
      throw new KeeperError('Unsupported', 'There are no Web Workers here: pass processes(url) from tabkeeper/node.')
    const worker: HandlerWorker = module instanceof URL ? new Worker(module, { type: 'module' }) : startWorker(module)
    this.#worker = worker
    this.#clock = clock
    this.#terminate = worker.terminate.bind(worker)
    // Intercept `terminate`, because the application may call it on its own Worker, and no event
    // reports that.
    worker.terminate = () => {
      this.#terminate()
      this.#closed('was terminated by the page')
    }
    this.names = new Promise((resolve, reject) => {
      const stopTimer = Number.isFinite(loadTimeout)
        ? clock.after(loadTimeout, () => this.end(failed(`did not call serveTasks within ${loadTimeout / 1000} s`)))
        : clock.after(WARN_AFTER, () =>
            warnOnce(
              `a Worker has not called serveTasks for ${WARN_AFTER / 1000} s, so it gets no tasks: its module must call serveTasks({ name: handler }). If it is still loading, set loadTimeout`,
            ),
          )
      this.#fail = (error) => {
        stopTimer()
        reject(error)
      }
      this.#onMessage = (message) => {
        if (message.kind !== 'ready') return
        if (message.version !== VERSION)
          return this.end(versionError(message.version, 'this page', 'the module with the task handlers'))
        stopTimer()
        this.isLoaded = true
        resolve(message.names)
      }
    })
    this.names.catch(swallow())
    worker.addEventListener('message', (event) => {
      const message = (event as MessageEvent<FromPool>).data
      if (message.kind === 'done') restorePaths(message.paths)
      if (message.kind !== 'closes') return this.#onMessage(message)
      // Wait briefly, because the handler that closed the Web Worker may still send its result.
      this.isDead = true
      clock.after(ABORT_GRACE, () => this.#closed('has closed itself'))
    })
    worker.addEventListener('messageerror', () => this.end(failed('sent a message that this page cannot read')))
    worker.addEventListener('error', (event) => {
      event.preventDefault()
      // A child process sets `isFatal` if it cannot continue. Any other error is an uncaught one.
      const { message, isFatal } = event as ErrorEvent & { readonly isFatal?: boolean }
      const error = failed(`failed: ${message ?? 'its module could not be loaded'}`)
      // After the first run, code left behind by an earlier run may be the cause. Then the current
      // task is requeued instead of failed.
      const end = (): void => this.end(this.runs > 1 ? new RunAgainError(error.message) : error)
      if (isFatal || !this.#isRunning) return end()
      // Some engines throw an error that they also report to the handler, which may deal with it.
      this.isDead = true
      this.#stopGrace ??= clock.after(UNCAUGHT_GRACE, end)
    })
  }

  /**
   * Handles a Web Worker that ended without an error. If it had earlier runs, code that they left
   * behind may have closed it, so the task is simply requeued. During its first run, the task goes
   * to other workers. If it had not loaded yet, loading fails.
   */
  #closed(why: string): void {
    const { message } = failed(why)
    this.end(this.runs > 1 ? new RunAgainError(message) : this.isLoaded ? new UnfitError(message) : failed(why))
  }

  /**
   * Terminates the Web Worker. The current run, or `names` if it is still loading, rejects with the
   * error.
   */
  end(error: Error): void {
    this.isDead = true
    this.#stopGrace?.()
    this.#terminate()
    this.#fail(error)
    this.#fail = () => {}
  }

  forget(job: string): void {
    if (this.#jobs.delete(job)) this.#post({ kind: 'forget', job })
  }

  #post(message: ToPool): void {
    this.#worker.postMessage(message)
  }

  /** Returns the job data for a `run` message, or undefined if the task is not part of a job. */
  #jobOf(key: string | undefined, { index = 0, shared }: CallContext, items: Items | undefined): PoolJob | undefined {
    if (key === undefined) return undefined
    const isKnown = this.#jobs.has(key)
    this.#jobs.add(key)
    return { key, index, items, ...(isKnown ? {} : { shared: { value: shared } }) }
  }

  /** Returns the error for a handler's failure, and ends the Web Worker if it may be broken. */
  #judge(call: Call, isAborted: boolean, thrown: PoolFailure): Error {
    const { failure, isFinal, setup } = thrown
    const mayBeWorn = this.runs > 1 && call.requeuesAfterTrap === true
    const verdict = verdictOn({ ...thrown, mayBeWorn, isAborted, wasOffline: call.wasOffline?.() === true })
    this.hasFailedLoad ||= verdict === 'keepUntilNextLoad'
    if (verdict === 'replace' || verdict === 'requeue') this.end(failed(`was terminated after ${failure.name}`))
    if (verdict === 'requeue') return new RunAgainError(failure.message)
    const error = errorOf(failure, isFinal)
    return setup === undefined ? error : new SetupError(error, setup)
  }

  /**
   * Runs a task, or a batch of a job's `items`, in the Web Worker. Resolves with its `done`
   * message, and rejects with the handler's error or if the Web Worker ends. Meanwhile it forwards
   * the abort signal, and serves the handler's calls on `context`.
   */
  async run(call: PoolCall, input: unknown, context: CallContext, items?: Items, sink?: ItemSink): Promise<RunDone> {
    const { id, attempt, worker, token, checkpoint, meta, signal } = context
    if (this.isDead) throw new GivenBackError()
    const job = this.#jobOf(call.job, context, items)
    this.runs++
    this.#isRunning = true
    this.#worker.beginRun?.(signal)
    const setupWaits = new Map<number, { readonly key: string; readonly end: () => void }>()
    // `hasNext` is true if another item has begun after these. The first of them is already counted.
    const takeResults = (results: readonly ItemOutput[], hasNext: boolean): void => {
      this.runs += Math.max(0, results.length - 1 + Number(hasNext))
      for (const result of results) sink?.add(result)
    }
    return new Promise<RunDone>((resolve, reject) => {
      let grace = (): void => {}
      const abort = (): void => {
        const reason: unknown = signal.reason
        const code = reason instanceof RunEndedError ? reason.code : 'LeaseLost'
        this.#post({ kind: 'abort', code, message: String((reason as Error).message) })
        grace = this.#clock.after(ABORT_GRACE, () =>
          this.end(failed('was terminated: its run did not end after its signal had aborted')),
        )
      }
      const cleanUp = (): void => {
        this.#isRunning = false
        grace()
        for (const { end } of setupWaits.values()) end()
        signal.removeEventListener('abort', abort)
      }
      this.#fail = (error) => {
        cleanUp()
        // A load that has blocked this Web Worker until its limit, or has crashed it, has failed.
        const [wait] = setupWaits.values()
        const cause: Error = signal.aborted ? signal.reason : error
        const isLoad = signal.aborted ? signal.reason.code === 'Timeout' : hasCode(error, 'WorkerFailed')
        reject(wait && isLoad ? new SetupError(cause, wait.key) : error)
      }
      this.#onMessage = (message) => {
        if (message.kind === 'done' || message.kind === 'failed') {
          cleanUp()
          this.#fail = () => {}
          if (this.#stopGrace) this.end(failed('was terminated after an uncaught error'))
        }
        if (message.kind === 'done') {
          const item = message.failed
          takeResults(message.results ?? [], item !== undefined)
          const error = item && this.#judge(call, signal.aborted, item)
          resolve({ ...message, failed: item && { error, checkpoint: item.checkpoint, log: item.log } })
        } else if (message.kind === 'items') {
          takeResults(message.results, true)
          void sink?.next()
        } else if (message.kind === 'running') {
          sink?.running?.(message.at)
        } else if (message.kind === 'setupBegins') {
          const { wait, limit, key = '' } = message
          setupWaits.set(wait, { key, end: call.beginSetup(limit, key) })
        } else if (message.kind === 'setupEnds') {
          setupWaits.get(message.wait)?.end()
          setupWaits.delete(message.wait)
        } else if (message.kind === 'failed') reject(this.#judge(call, signal.aborted, message))
        else if (message.kind === 'save')
          this.#answer(message.call, async () => context.saveCheckpoint(decode(message.state)))
        else if (message.kind === 'after') this.#answer(message.call, context.after)
        else this.#report(message, context)
      }
      sink?.running?.(0)
      this.#post({
        kind: 'run',
        version: VERSION,
        name: call.name,
        input,
        id,
        attempt,
        worker,
        token,
        checkpoint,
        meta,
        job,
        failedSetups: call.failedSetups,
        paths: pathsIn([input, job?.shared, items?.isEncoded || items?.inputs]),
      })
      if (signal.aborted) abort()
      else signal.addEventListener('abort', abort)
    })
  }

  /**
   * Forwards progress and log lines. A value that cannot be stored terminates the Web Worker and
   * fails the run. (A handler that runs in the page could catch that error instead.)
   */
  #report(message: FromPool, context: CallContext): void {
    try {
      if (message.kind === 'progress') context.progress(decode(message.value))
      else if (message.kind === 'log') context.log(message.line)
    } catch (error) {
      const why = `reported a value that cannot be stored: ${failureOf(error).message}`
      this.end(error instanceof UnfitError ? error : failed(why))
    }
  }

  /**
   * Performs a request of the Web Worker, and posts its result or error under the `call` number.
   */
  #answer(call: number, act: () => Promise<unknown>): void {
    act()
      .then((value) => {
        const partial = (value as readonly unknown[] | undefined)?.map((one) =>
          one instanceof Error ? Reflect.get(one, 'results') : undefined,
        )
        this.#post({ kind: 'saved', call, failure: null, value, partial, paths: pathsIn([value, partial]) })
      })
      .catch((error: unknown) => this.#post({ kind: 'saved', call, failure: failureOf(error) }))
  }
}
