import type { Op } from '../../client/api.ts'
import { errorOf, failureOf, isInstance, textOf } from '../records/failure.ts'
import { NonRetryable, RunEndedError } from '../task-error.ts'
import type { AnyTasks, Handlers, TaskContext, TaskMap } from '../task-types.ts'
import { copyBinary, isBlob } from '../values/binary.ts'
import { SentFile, type TakeBinary } from '../values/copier.ts'
import { toPageText } from '../values/value-text.ts'
import { handlersOf } from './handlers.ts'
import type { FromPool, PoolScope, ToPool } from './pool-message.ts'

/** Fewer bytes are sent within the text. */
const SEPARATE_BYTES_MIN = 1024

/**
 * Puts Blobs, and copies of bytes, into the list, because browsers pass these on without making
 * text of them.
 */
const collectBinary =
  (files: unknown[]): TakeBinary =>
  (content) => {
    const isSmall = !isBlob(content) && content.byteLength < SEPARATE_BYTES_MIN
    const own = isBlob(content) ? content : isSmall ? null : copyBinary(content)
    return own === null ? undefined : new SentFile(files.push(own))
  }

/**
 * Offers these handlers to the page that has started this module Worker by `queue.worker`. They are
 * written like those of a page. Each Worker has one run at a time. If that does not end within
 * 250 ms after its signal has aborted, the Worker is terminated.
 */
export function serveTasks<M extends TaskMap<M> = AnyTasks>(handlers: Handlers<NoInfer<M>>): void {
  const scope = globalThis as unknown as PoolScope
  const byName = handlersOf(handlers)
  let abort = new AbortController()
  let calls = 0
  const saving = new Map<number, { readonly resolve: () => void; readonly reject: (error: Error) => void }>()
  const run = async (request: Extract<ToPool, { readonly kind: 'run' }>): Promise<void> => {
    const { name, input, id, attempt, worker = '', token, checkpoint } = request
    abort = new AbortController()
    const { signal } = abort
    const also: Op[] = []
    // Something that the handler has started may still report after its end. The page would take
    // that for reports of the next run.
    let isOver = false
    const report = (message: FromPool): void => {
      if (!isOver) scope.postMessage(message)
    }
    const finish = (message: FromPool): void => {
      scope.postMessage(message)
      isOver = true
    }
    const isText = request.worker !== undefined
    const encode = (argument: string, value: unknown, take?: TakeBinary): unknown =>
      isText ? toPageText(argument, value, take) : value
    const context: TaskContext = {
      id,
      attempt,
      worker,
      token,
      checkpoint,
      signal,
      guard: () => ({ op: 'check', path: token.path, version: -1 }),
      alsoCommit: (ops) => {
        also.push(...ops.map((op) => ({ ...op })))
      },
      progress: (value) => report({ kind: 'progress', value: encode('progress', value), isText }),
      log: (line) => report({ kind: 'log', line: textOf(line) }),
      saveCheckpoint: (state) => {
        const saved = new Promise<void>((resolve, reject) => {
          if (isOver) return reject(signal.reason ?? new RunEndedError('LeaseLost', 'this attempt has ended'))
          const call = calls++
          scope.postMessage({ kind: 'save', call, state: encode('checkpoint', state), isText })
          saving.set(call, { resolve, reject })
        })
        // A handler that does not wait for this must not cause an unhandled rejection.
        saved.catch(() => {})
        return saved
      },
    }
    try {
      const handler = byName.get(name)
      if (handler === undefined) throw new Error(`this Worker has no handler for ${name}`)
      const output = await handler(input, context)
      const files: unknown[] = []
      const take = request.takesFiles === true ? collectBinary(files) : undefined
      finish({ kind: 'done', output: encode('result', output, take), isText, files, also })
    } catch (error) {
      finish({ kind: 'failed', failure: failureOf(error), isFinal: isInstance(error, NonRetryable) })
    }
  }
  scope.addEventListener('message', ({ data }) => {
    const message = data as ToPool
    if (message.kind === 'run') void run(message)
    else if (message.kind === 'abort') abort.abort(new RunEndedError(message.code, message.message))
    else {
      const call = saving.get(message.call)
      saving.delete(message.call)
      if (message.failure === null) call?.resolve()
      else call?.reject(errorOf(message.failure))
    }
  })
  const { close } = scope
  scope.close = () => {
    scope.postMessage({ kind: 'closes' })
    close.call(globalThis)
  }
  scope.postMessage({ kind: 'ready', names: [...byName.keys()], tellsEnd: true })
}
