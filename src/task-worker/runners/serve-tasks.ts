import { VERSION } from '../../base/build.ts'
import { swallow } from '../../base/debug.ts'
import { PendingCalls } from '../../base/pending-calls.ts'
import type { Op } from '../../client/api.ts'
import type { Clock } from '../../client/clock.ts'
import { copyArgument } from '../../client/copy.ts'
import { warnOnce } from '../../client/known-options.ts'
import { errorOf, failureOf, isInstance, textOf } from '../../task-model/records/failure.ts'
import { NonRetryable, RunEndedError } from '../../task-model/task-error.ts'
import type { AnyTasks, Handlers, TaskMap } from '../../task-model/task-types.ts'
import { copyBinary, isBlob, pathsIn, restorePaths } from '../../task-model/values/binary.ts'
import { SentFile, type TakeBinary } from '../../task-model/values/copier.ts'
import { notForGuests, packResults } from '../../task-model/values/guest-result.ts'
import { decodeItem } from '../../task-model/values/item.ts'
import { toPageText } from '../../task-model/values/page-text.ts'
import { handlersOf } from '../handlers.ts'
import { type ItemOutput, type ItemSink, runItems } from '../run-items.ts'
import { isTrap, SetupError } from '../unfit-error.ts'
import type { CallContext } from './executor.ts'
import { versionError } from './other-version.ts'
import {
  type FromPool,
  LOG_LINE,
  type PoolFailure,
  type PoolScope,
  PROCESS_SCOPE,
  PROGRESS_DROPPED,
  type ToPool,
} from './pool-message.ts'
import { ReportLimiter } from './report-limiter.ts'
import { RunningItem } from './running-item.ts'
import { Setups } from './setups.ts'

/** Binary values smaller than this are embedded in the encoded text. */
const SEPARATE_BYTES_MIN = 1024
/** An encoded progress value longer than this is certainly too large, so it is not sent at all. */
const PROGRESS_TEXT_MAX: number = 32 * 1024
/**
 * After an unhandled rejection, a run has this many milliseconds to end or to report something
 * (progress, a log line or a checkpoint). Otherwise it fails, because its handler is probably
 * waiting for the operation that failed.
 */
const STUCK_AFTER = 5000

const NOT_SERVED =
  'serveTasks has no effect in this process, which is fine in a test. To serve tasks, run its module with `tabkeeper work` or processes(url)'

const poolFailure = (error: unknown): PoolFailure =>
  isInstance(error, SetupError)
    ? { failure: failureOf(error.cause), setup: error.key }
    : { failure: failureOf(error), isFinal: isInstance(error, NonRetryable), isTrap: isTrap(error) }

/**
 * Returns a callback for the encoder, which moves Blobs and copies of large binary values into
 * `files`, and leaves a numbered placeholder in the text. postMessage can carry them without
 * encoding.
 */
const collectBinary =
  (files: unknown[]): TakeBinary =>
  (content) => {
    const isSmall = !isBlob(content) && content.byteLength < SEPARATE_BYTES_MIN
    const own = isBlob(content) ? content : isSmall ? null : copyBinary(content)
    return own === null ? undefined : new SentFile(files.push(own))
  }

/** Throws the error that a guest's page would throw for a single task, and discards `also`. */
function checkForGuest(result: ItemOutput, also: Op[]): void {
  if (also.splice(0).length > 0) throw notForGuests('alsoCommit')
  packResults([decodeItem(result)])
}

/**
 * Registers task handlers inside a module Web Worker. Call it once, in the module that the page
 * passes to `queue.worker`. The handlers are written like those that run in a page. In Node, the
 * same module runs in child processes: see `processes` in `tabkeeper/node`.
 *
 * Each Web Worker runs one task at a time. If a handler does not end within 250 ms after its signal
 * aborts, the Web Worker is terminated. It is also replaced after a handler has thrown, unless the
 * error is `NonRetryable`, `RetryAfter` or `NotOnThisDevice`, because an engine may stay broken.
 *
 * Anywhere else, the call only validates the handlers, so a unit test can import the module. In Node
 * it then logs a warning, unless `NODE_ENV` is `test`, as it is in Vitest and Jest.
 *
 * @param handlers - The handler functions, by task name.
 * @throws `KeeperError` with `BadArguments` if a handler is not a function or a task name is
 * invalid.
 */
export function serveTasks<M extends TaskMap<M> = AnyTasks>(handlers: Handlers<NoInfer<M>>): void {
  serveTasksIn(Reflect.get(globalThis, PROCESS_SCOPE) ?? globalThis, handlers)
}

/** Implements `serveTasks` for the given global scope. */
export function serveTasksIn(scope: PoolScope, handlers: unknown): void {
  const byName = handlersOf(handlers)
  // A window has `postMessage` too. Some Web Workers define a `document` for their libraries.
  if ('document' in scope && !('WorkerGlobalScope' in scope)) return
  if (scope.postMessage === undefined) {
    if (scope.process?.env?.NODE_ENV !== 'test') warnOnce(NOT_SERVED)
    return
  }
  let abort = new AbortController()
  const clock: Clock = {
    now: () => scope.performance.now(),
    after: (ms, then) => {
      const timer = scope.setTimeout(then, ms)
      return () => scope.clearTimeout(timer)
    },
  }
  const requests = new PendingCalls<unknown, { readonly isSave: boolean }>()
  const setups = new Setups(clock)
  let setupWaits = 0
  // The common input of each recent job (`queue.map`). The page decides what to add and evict.
  const sharedValues = new Map<string, unknown>()
  const forget = (job: string): void => {
    sharedValues.delete(job)
    setups.forget(job)
  }
  let onRejection = (_: unknown): void => undefined
  // After an uncaught error the page replaces this Web Worker, so a batch starts no further item.
  let hasUncaughtError = false
  // Sends a request to the page and waits for the answer. It either saves a checkpoint (`isSave`)
  // or asks for the results of the task's dependencies.
  const ask = <T>(isSave: boolean, send: (call: number) => void): Promise<T> => {
    const answered = requests.start({ isSave }, send) as Promise<T>
    // A handler that does not await the promise must not cause an unhandled rejection.
    answered.catch(swallow())
    return answered
  }
  const run = async (request: Extract<ToPool, { readonly kind: 'run' }>): Promise<void> => {
    const { name, input, id, attempt, worker, token, checkpoint, meta, job } = request
    abort = new AbortController()
    const { signal } = abort
    const also: Op[] = []
    const reports = new ReportLimiter(scope)
    let isOver = false
    const post = (message: FromPool): void => {
      if (isOver) return
      reports.flush()
      scope.postMessage(message)
    }
    const beginSetup = (limit: number, key: string): (() => void) => {
      const wait = ++setupWaits
      post({ kind: 'setupBegins', wait, limit, key })
      return () => post({ kind: 'setupEnds', wait })
    }
    const call = { name, job: job?.key, beginSetup, failedSetups: request.failedSetups }
    // The page knows the running item if the items are timed, because it then has all results.
    const isUntold = job?.items !== undefined && !job.items.isTimed && !job.items.isAtGuest
    const running = isUntold ? new RunningItem(clock, (at) => post({ kind: 'running', at })) : undefined
    // The results of a batch that the page does not have yet.
    const results: ItemOutput[] = []
    const sink: ItemSink = {
      next: () => {
        // The message must leave first, because the next item may block this thread.
        if (!job?.items?.isTimed) return running?.next() ? scope.flushMessages?.() : undefined
        post({ kind: 'items', results: results.splice(0) })
        return scope.flushMessages?.()
      },
      add: (result) => {
        if (job?.items?.isAtGuest) checkForGuest(result, also)
        results.push(result)
        return !hasUncaughtError
      },
    }
    const finish = (message: FromPool): void => {
      if (isOver) return
      running?.end()
      reports.close()
      scope.postMessage(message)
      isOver = true
    }
    const checkRunning = (): void => {
      if (isOver) throw signal.reason ?? new RunEndedError('LeaseLost', 'this attempt has ended')
    }
    onRejection = (reason) => {
      const { count } = reports
      const failure = { name: 'UnhandledRejection', message: failureOf(reason).message, cause: failureOf(reason) }
      const stuck: FromPool = { kind: 'failed', failure, isTrap: isTrap(reason) }
      scope.setTimeout(() => reports.count === count && finish(stuck), STUCK_AFTER)
    }
    if (job?.shared) sharedValues.set(job.key, job.shared.value)
    // The page decides when a failed setup is loaded again, through `failedSetups`.
    setups.tryAgain()
    const context: CallContext = {
      id,
      attempt,
      worker,
      token,
      checkpoint,
      meta,
      signal,
      index: job?.index,
      shared: sharedValues.get(job?.key ?? ''),
      after: () =>
        ask(false, (call) => {
          checkRunning()
          scope.postMessage({ kind: 'after', call })
        }),
      guard: () => ({ op: 'check', path: token.path, version: -1 }),
      alsoCommit: (ops) => {
        also.push(...ops.map((op) => copyArgument({ ...op })))
      },
      progress: (given) => {
        const value = toPageText('progress', given)
        if (String(value).length > PROGRESS_TEXT_MAX) warnOnce(PROGRESS_DROPPED)
        else reports.report({ kind: 'progress', value })
      },
      log: (line) => reports.report({ kind: 'log', line: textOf(line).slice(0, LOG_LINE) }),
      saveCheckpoint: (state) =>
        ask(true, (call) => {
          checkRunning()
          reports.report({ kind: 'save', call, state: toPageText('checkpoint', state) })
        }),
    }
    try {
      const handler = byName.get(name)
      if (handler === undefined) throw new Error(`this Worker has no handler for ${name}`)
      const runOne = (one: unknown, own: CallContext): Promise<unknown> => setups.run(handler, call, one, own)
      const item = job?.items && (await runItems(runOne, job.items, context, sink, { clock }))
      // The last result and its operations share a message, so that neither arrives alone.
      const last = results.splice(0)
      const output = job?.items ? [] : await runOne(input, context)
      const failed = item && { failed: { ...poolFailure(item.error), checkpoint: item.checkpoint, log: item.log } }
      const files: unknown[] = []
      finish({
        kind: 'done',
        output: toPageText('result', output, collectBinary(files)),
        files,
        paths: pathsIn(files),
        results: last,
        also,
        ...failed,
      })
    } catch (error) {
      finish({ kind: 'failed', ...poolFailure(error) })
    }
  }
  scope.addEventListener('message', ({ data }) => {
    const message = data as ToPool
    if ('paths' in message) restorePaths(message.paths)
    if (message.kind === 'forget') return forget(message.job)
    if (message.kind === 'run' && message.version !== VERSION) {
      // The page would misread the result. Closing makes it give the task to another worker.
      warnOnce(versionError(message.version, 'this module with task handlers', 'its page').message)
      return scope.close()
    }
    if (message.kind === 'run') return void run(message)
    if (message.kind === 'abort') return abort.abort(new RunEndedError(message.code, message.message))
    message.partial?.forEach((results, at) => {
      if (results !== undefined) Object.assign((message.value as readonly object[])[at] as object, { results })
    })
    // The message answers a request. The answer for a checkpoint also settles all earlier
    // checkpoints, because the ReportLimiter may have dropped those without sending them.
    const isSave = requests.all.get(message.call)?.isSave
    for (const [call, one] of requests.all) {
      if (call > message.call) break
      if (call < message.call && !(isSave && one.isSave)) continue
      requests.take(call)
      if (message.failure) one.reject(errorOf(message.failure))
      else one.resolve(message.value)
    }
  })
  scope.addEventListener('unhandledrejection', ({ reason }) => onRejection(reason))
  scope.addEventListener('error', () => {
    hasUncaughtError = true
  })
  // The page gets no event when a Web Worker closes itself, so announce it.
  const { close } = scope
  scope.close = () => {
    scope.postMessage({ kind: 'closes' })
    close.call(scope)
  }
  scope.postMessage({ kind: 'ready', names: [...byName.keys()], version: VERSION })
}
