// Keeps one session's calls on one node in order, whichever recipe objects they were made on. A
// session already orders its requests, but a call that takes several of them can be overtaken.
import type { ZnodeClient } from '../client/api.ts'
import { AsyncMutex } from './async-mutex.ts'
import type { RecipeContext } from './context.ts'

/** For each session and path with pending calls, their mutex and their number. */
const pending = new WeakMap<ZnodeClient, Map<string, { readonly mutex: AsyncMutex; calls: number }>>()

/** Runs one session's steps on one path one at a time, like `AsyncMutex.run`. */
export async function inTurn<T>(
  { client, readsOffline }: Pick<RecipeContext, 'client' | 'readsOffline'>,
  path: string,
  step: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const paths = pending.get(client) ?? new Map()
  pending.set(client, paths)
  const turns = paths.get(path) ?? { mutex: new AsyncMutex(readsOffline), calls: 0 }
  paths.set(path, turns)
  turns.calls++
  try {
    return await turns.mutex.run(step, signal)
  } finally {
    if (--turns.calls === 0) paths.delete(path)
  }
}

/**
 * Like `inTurn`, but starts the step synchronously if no other is pending. Its first request then
 * precedes whatever the program calls next, such as `keeper.close()`.
 */
export function startInTurn<T>(context: RecipeContext, path: string, step: () => Promise<T>): Promise<T> {
  const started = pending.get(context.client)?.has(path) === true ? null : step()
  return inTurn(context, path, () => started ?? step())
}

/**
 * For each session and lock queue with pending requests: resolves when all of them have settled.
 */
const requested = new WeakMap<ZnodeClient, Map<string, Promise<unknown>>>()

/**
 * Registers a request for a shared lock or permits. `earlier` resolves when the session's earlier
 * ones in that queue have been granted or have failed. Dispose of the result when this one has.
 */
export function placeInLine(
  client: ZnodeClient,
  queue: string,
): { readonly earlier: Promise<unknown> | undefined } & Disposable {
  const queues = requested.get(client) ?? new Map<string, Promise<unknown>>()
  const earlier = queues.get(queue)
  let settle = (): void => undefined
  const settled = new Promise<void>((resolve) => {
    settle = () => resolve(earlier?.then(() => undefined))
  })
  requested.set(client, queues.set(queue, settled))
  void settled.then(() => queues.get(queue) === settled && queues.delete(queue))
  return { earlier, [Symbol.dispose]: settle }
}
