import { abortError } from '../abort.ts'
import type { ReadOptions, ZnodeClient } from '../api.ts'
import { scopeOf } from '../scope.ts'
import { dataOrNull } from './nodes.ts'
import { sessionEnd, untilAnswered } from './retry.ts'

/** A one-shot watch: the option `watch` of a read. */
export type Watch = NonNullable<ReadOptions['watch']>

/**
 * A reusable callback for one-shot watches. `onEvent` is the function that is registered as the
 * watch. Each wait that uses the callback sets `wake` to its own function.
 */
export class WatchCallback {
  /** Ends the wait that currently uses the callback. */
  wake: () => void = () => {}
  readonly onEvent = (): void => this.wake()
}

/**
 * The pool of unused callbacks of each session. A one-shot watch stays set until its node changes,
 * even after its wait has ended, so many short waits could pile up watches. Reusing callbacks
 * prevents that, because a client registers the same callback only once per node. An event for an
 * earlier wait may wake the current one, which only costs a read.
 */
const idleCallbacks = (): WatchCallback[] => []

/** Takes a callback from the pool for one wait. Return it with `returnCallback` afterwards. */
export const takeCallback = (client: ZnodeClient): WatchCallback =>
  scopeOf(client).part(idleCallbacks).pop() ?? new WatchCallback()

export function returnCallback(client: ZnodeClient, callback: WatchCallback): void {
  callback.wake = () => {}
  scopeOf(client).part(idleCallbacks).push(callback)
}

/**
 * Waits for a change. `arm` must read the relevant node with `watch`, and resolve with false if
 * there is nothing to wait for.
 *
 * This also resolves after a reconnect, and sometimes spuriously, so the caller must check its
 * condition again, as `untilTrue` does. Rejects with SessionExpired, Closed, the signal's error, or
 * the error of `arm`.
 */
export async function untilChange(
  client: ZnodeClient,
  arm: (watch: Watch) => Promise<boolean>,
  signal?: AbortSignal,
): Promise<void> {
  const unsubscribe = new AbortController()
  const callback = takeCallback(client)
  try {
    await new Promise<void>((resolve, reject) => {
      callback.wake = resolve
      if (signal?.aborted) return reject(abortError(signal))
      signal?.addEventListener('abort', () => reject(abortError(signal)), { signal: unsubscribe.signal })
      client.onState(
        ({ state }) => {
          const end = sessionEnd(client)
          if (end !== null) reject(end)
          else if (state === 'connected') resolve()
        },
        { signal: unsubscribe.signal },
      )
      // `untilAnswered` calls `arm` again if the connection is lost during its read.
      untilAnswered(client, () => arm(callback.onEvent), signal).then((wait) => {
        if (!wait) resolve()
      }, reject)
    })
  } finally {
    unsubscribe.abort()
    returnCallback(client, callback)
  }
}

/**
 * Resolves once `check` resolves with true. `check` is called now and after each change, and must
 * read the nodes that it depends on with `watch`. Rejects like `untilChange`.
 */
export async function untilTrue(
  client: ZnodeClient,
  check: (watch: Watch) => Promise<boolean>,
  signal?: AbortSignal,
): Promise<void> {
  let isTrue = false
  const arm = async (watch: Watch): Promise<boolean> => {
    isTrue = await check(watch)
    return !isTrue
  }
  while (!isTrue) await untilChange(client, arm, signal)
}

/** Resolves when the node does not exist. */
export const untilGone = (client: ZnodeClient, path: string, signal?: AbortSignal): Promise<void> =>
  // Use `getData`, because `exists` would leave a watch on the missing node.
  untilTrue(client, async (watch) => (await dataOrNull(client, path, { watch })) === null, signal)
