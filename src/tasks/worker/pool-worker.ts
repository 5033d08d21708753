import { KeeperError } from '../../base/errors.ts'
import type { Clock } from '../../client/clock.ts'
import { warnOnce } from '../../client/known-options.ts'
import { errorOf, failureOf } from '../records/failure.ts'
import type { TaskFailure } from '../records/task-record.ts'
import { RunEndedError } from '../task-error.ts'
import type { TaskContext } from '../task-types.ts'
import { fromText } from '../values/value-text.ts'
import { type FromPool, type PoolJob, SHARED_KEPT, type ToPool } from './pool-message.ts'
import type { Items } from './run-items.ts'
import { breaksWorker, GivenBackError, UnfitError } from './unfit-error.ts'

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
/** Milliseconds after which the console names a module that still loads. */
const WARN_AFTER = 30_000
/**
 * Milliseconds without a message after which a run is taken for dead if its Web Worker does not
 * tell when it closes itself: it has the code of an earlier build.
 */
const SILENT_MAX: number = 30 * 60_000

type RunDone = Extract<FromPool, { readonly kind: 'done' }>

/** Throws if the Web Worker belongs to a later build that writes values in another way. */
export function decode(value: unknown, isText = false, files: readonly unknown[] = []): unknown {
  if (!isText) return value
  try {
    return fromText(String(value), files)
  } catch (error) {
    throw new UnfitError(`its Web Worker has the code of another release: ${failureOf(error).message}`)
  }
}

export const failed = (why: string): KeeperError =>
  new KeeperError('WorkerFailed', `a Worker with task handlers ${why}`)

/** A Web Worker with at most one run at a time. */
export class PoolWorker {
  readonly #worker: Worker
  readonly #clock: Clock
  readonly #terminate: () => void
  /** Rejects with WorkerFailed if the module does not load. */
  readonly names: Promise<readonly string[]>
  #onMessage: (message: FromPool) => void = () => {}
  #fail: (error: Error) => void = () => {}
  #tellsEnd = false
  #knowsJobs = false
  /** The keys of the `shared` values that it has. The one that was used last is the last. */
  readonly #shared = new Set<string>()
  isLoaded = false
  /** It has ended, or is about to. */
  isDead = false
  /** How many runs it has had. */
  runs = 0
  /** When its latest run ended, in milliseconds. */
  idleSince = 0

  constructor(module: HandlerModule, clock: Clock, loadTimeout: number) {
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
      const stopTimer = Number.isFinite(loadTimeout)
        ? clock.after(loadTimeout, () => this.end(failed(`did not call serveTasks within ${loadTimeout / 1000} s`)))
        : clock.after(WARN_AFTER, () =>
            warnOnce(`a Worker has not called serveTasks for ${WARN_AFTER / 1000} s: see loadTimeout`),
          )
      this.#fail = (error) => {
        stopTimer()
        reject(error)
      }
      this.#onMessage = (message) => {
        if (message.kind !== 'ready') return
        stopTimer()
        this.isLoaded = true
        this.#tellsEnd = message.tellsEnd === true
        this.#knowsJobs = message.knowsJobs === true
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

  #jobOf({ id, index, shared }: TaskContext, items: Items | undefined): PoolJob | undefined {
    if (index === undefined) return undefined
    if (!this.#knowsJobs) throw new UnfitError('its Web Worker runs the previous release, which has no jobs')
    const key = id.slice(0, id.lastIndexOf(':'))
    const isKnown = this.#shared.delete(key)
    const [forget] = this.#shared.add(key).size > SHARED_KEPT ? this.#shared : []
    this.#shared.delete(forget ?? '')
    return { key, index, items, forget, ...(isKnown ? {} : { shared: { value: shared } }) }
  }

  /** A wasm module that has trapped, or could not be loaded, often stays broken. */
  #endIfBroken(failure: TaskFailure | undefined): void {
    if (failure !== undefined && breaksWorker(failure)) this.end(failed(`was terminated after ${failure.name}`))
  }

  async run(name: string, input: unknown, context: TaskContext, items?: Items): Promise<RunDone> {
    const { id, attempt, worker, token, checkpoint, signal } = context
    const post = (message: ToPool): void => this.#worker.postMessage(message)
    if (this.isDead) throw new GivenBackError()
    const job = this.#jobOf(context, items)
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
          this.#endIfBroken((message.kind === 'done' ? message.failed : message)?.failure)
        }
        if (message.kind === 'done') resolve(message)
        else if (message.kind === 'failed') reject(errorOf(message.failure, message.isFinal))
        else if (message.kind === 'save')
          this.#answer(message.call, post, async () => context.saveCheckpoint(decode(message.state, message.isText)))
        else if (message.kind === 'after') this.#answer(message.call, post, context.after)
        else this.#report(message, context)
      }
      listen()
      post({
        kind: 'run',
        name,
        input,
        id,
        attempt,
        worker,
        token,
        checkpoint,
        job,
        takesFiles: true,
        knowsAfter: true,
      })
      if (signal.aborted) abort()
      else signal.addEventListener('abort', abort)
    })
  }

  /**
   * A value that cannot be stored fails the run. In the page the handler could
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

  #answer(call: number, post: (message: ToPool) => void, act: () => Promise<unknown>): void {
    act()
      .then((value) => post({ kind: 'saved', call, failure: null, value }))
      .catch((error: unknown) => post({ kind: 'saved', call, failure: failureOf(error) }))
  }
}
