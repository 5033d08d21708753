// Keeps one keeper's calls on one node in order, whichever objects they were made on, and across its
// sessions. A session orders its requests, but a call that takes several of them can be overtaken.
import { abortError, unlessAborted } from '../abort.ts'
import type { ZnodeClient } from '../api.ts'
import { scopeOf } from '../scope.ts'
import type { CallKind } from '../waiting-calls.ts'
import { inKnownSession, unlessRefused } from './after-stop.ts'
import { AsyncMutex } from './async-mutex.ts'
import type { RecipeContext } from './context.ts'

/** For each path with pending calls, their mutex and their number. */
const turnsByPath = (): Map<string, { readonly mutex: AsyncMutex; calls: number }> => new Map()

/** Runs one keeper's steps on one path one at a time, like `AsyncMutex.run`. */
export async function inTurn<T>(
  { client, readsOffline }: Pick<RecipeContext, 'client' | 'readsOffline'>,
  path: string,
  step: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const paths = scopeOf(client).keeper.part(turnsByPath)
  const turns = paths.get(path) ?? { mutex: new AsyncMutex(readsOffline), calls: 0 }
  paths.set(path, turns)
  turns.calls++
  // A call that is aborted rejects immediately, but keeps its turn until its step has ended.
  const start = (): Promise<T> => (signal?.aborted ? Promise.reject(abortError(signal)) : step())
  const done = turns.mutex.run(start).finally(() => --turns.calls === 0 && paths.delete(path))
  return unlessAborted(done, signal)
}

/**
 * Like `inTurn`, but starts the step synchronously if no other is pending. Its first request then
 * precedes whatever the program calls next, such as `keeper.close()`.
 */
export function startInTurn<T>(
  context: RecipeContext,
  path: string,
  step: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  if (signal?.aborted || scopeOf(context.client).keeper.part(turnsByPath).has(path))
    return inTurn(context, path, step, signal)
  const started = step()
  return unlessAborted(
    inTurn(context, path, () => started),
    signal,
  )
}

/**
 * Runs a write of the application that takes several requests, after the keeper's earlier writes to
 * `path`. Call this synchronously, with arguments that are already copied. It rejects like
 * `inKnownSession`.
 */
export function writeInOrder<T>(
  context: RecipeContext,
  path: string,
  write: () => Promise<T>,
  { kind = 'write', signal }: { readonly kind?: CallKind; readonly signal?: AbortSignal | undefined } = {},
): Promise<T> {
  return inKnownSession(
    context,
    kind,
    () => startInTurn(context, path, unlessRefused(context, write, kind), signal),
    signal,
  )
}

/** The place of a request among its session's requests for a shared lock or permits. */
export interface PlaceInLine extends Disposable {
  /**
   * Resolves when the earlier requests have left. It is null if they already have, so that requests
   * which are granted together continue together, and no other request gets between them.
   */
  readonly earlier: Promise<void> | null
}

/** For each lock queue, the functions that tell its pending requests that they are first. */
const requestsByQueue = (): Map<string, Set<() => void>> => new Map()

/** Registers a request. Dispose of the result when it has been granted or has failed. */
export function placeInLine(client: ZnodeClient, queue: string): PlaceInLine {
  const queues = scopeOf(client).part(requestsByQueue)
  const requests = queues.get(queue) ?? new Set()
  queues.set(queue, requests)
  let isFirst = requests.size === 0
  let resolve = (): void => undefined
  const turn = new Promise<void>((settle) => {
    resolve = settle
  })
  const becomeFirst = (): void => {
    isFirst = true
    resolve()
  }
  requests.add(becomeFirst)
  return {
    get earlier() {
      return isFirst ? null : turn
    },
    [Symbol.dispose]() {
      if (!requests.delete(becomeFirst)) return
      const [next] = requests
      if (next === undefined) queues.delete(queue)
      else next()
    },
  }
}
