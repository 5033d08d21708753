// Helpers for recipes (locks, elections and so on) that outlive a session. When a session expires,
// the page opens a new one with a new client. A recipe's context has the current `client`, and
// `renewed`, which waits for the next session. These helpers run each attempt in one session, and
// restart it in the next.
import type { Zxid } from '../../base/zxid.ts'
import type { ZnodeClient } from '../api.ts'
import { inKnownSession } from './after-stop.ts'
import type { RecipeContext } from './context.ts'
import { untilChange, type Watch } from './node-change.ts'
import { sessionEnd, sessionIsOver } from './retry.ts'

/**
 * Returns a copy of the context that is pinned to the current session. A recipe that uses the copy
 * rejects when that session ends, instead of continuing in the next one.
 */
export const pinSession = <C extends RecipeContext>(context: C): C => ({ ...context, renewed: undefined })

/**
 * Returns the context for work that only reads and watches. With the option `offline`, it restarts
 * as soon as the next client exists, and does not wait for that client's session.
 */
export function forReads<C extends RecipeContext>(context: C): C {
  const { renewed, readsOffline, clock } = context
  if (renewed === undefined || !readsOffline) return context
  return {
    ...context,
    get client() {
      return context.client
    },
    renewed: async (signal) => {
      await new Promise<void>((resolve) => clock.after(0, resolve))
      if (context.client.state !== 'connecting') await renewed(signal)
    },
  }
}

/**
 * Runs `work` with a context that is pinned to the current session, and runs it again in the next
 * session whenever it fails because its session has ended. Otherwise this settles like `work`. If
 * no session follows, it rejects with the reason. `signal` aborts only the wait for the next
 * session, not `work`.
 */
export async function acrossSessions<C extends RecipeContext, T>(
  context: C,
  work: (session: C) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  for (;;) {
    const session = pinSession(context)
    try {
      return await work(session)
    } catch (error) {
      await untilNextSession(context, session, error, signal)
    }
  }
}

/**
 * Like `acrossSessions`, for an idempotent write that the application awaits. With the option
 * `offline`, such a write rejects with its session, because the next one may be days away.
 */
export function writeAcrossSessions<C extends RecipeContext, T>(
  context: C,
  work: (session: C) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  if (!context.readsOffline) return acrossSessions(context, work, signal)
  return inKnownSession(context, 'other', () => work(pinSession(context)), signal)
}

/**
 * Like `acrossSessions`, for a stream of events. `events` is called once for each session, and must
 * start with the current state, because changes may have been missed. The stream ends without an
 * error when the signal aborts.
 */
export async function* eventsAcrossSessions<C extends RecipeContext, T>(
  context: C,
  events: (session: C) => AsyncIterable<T>,
  signal?: AbortSignal,
): AsyncGenerator<T, void, undefined> {
  while (signal?.aborted !== true) {
    const session = pinSession(context)
    try {
      yield* events(session)
      return
    } catch (error) {
      await untilNextSession(context, session, error, signal).catch((reason: unknown) => {
        if (signal?.aborted !== true) throw reason
      })
    }
  }
}

/** A watched value, and the zxid of its last change. `zxid` is null if the value does not exist. */
export interface WatchedState<T> {
  readonly value: T
  readonly zxid: Zxid | null
}

/**
 * Yields a value now and after each change, across sessions. A slow consumer skips values and gets
 * only the newest. Ends without an error when the signal aborts.
 *
 * `read` reads the state. `isCurrent` must set `watch` so that it fires on the next change, and
 * resolve with false if the state has already changed since `read`.
 */
export async function* valuesAcrossSessions<T>(
  context: RecipeContext,
  read: (client: ZnodeClient) => Promise<WatchedState<T>>,
  isCurrent: (client: ZnodeClient, state: WatchedState<T>, watch: Watch) => Promise<boolean>,
  signal?: AbortSignal,
): AsyncGenerator<T, void, undefined> {
  // The zxid of the last value that was yielded, so that no value repeats, even in a new session.
  let reported: Zxid | null | undefined
  const values = async function* ({ client }: RecipeContext): AsyncGenerator<T, void, undefined> {
    while (signal?.aborted !== true) {
      const state = await read(client)
      if (state.zxid !== reported) yield state.value
      reported = state.zxid
      await untilChange(client, (watch) => isCurrent(client, state, watch), signal)
    }
  }
  yield* eventsAcrossSessions(context, values, signal)
}

/**
 * Call this after a step in `session` has failed with `error`. If the cause was the end of the
 * session, this resolves when there is a new session, and rejects if none follows or the signal
 * aborts. Any other error is rethrown.
 */
export async function untilNextSession(
  context: RecipeContext,
  session: RecipeContext,
  error: unknown,
  signal?: AbortSignal,
): Promise<void> {
  const isOver = sessionEnd(session.client) !== null && sessionIsOver(error)
  if (!isOver || context.renewed === undefined) throw error
  await context.renewed(signal)
}

/**
 * Rejects with SessionExpired or Closed when the session is over. Resolves when the signal aborts.
 */
export const untilSessionEnds = (client: ZnodeClient, signal: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    const look = (): void => {
      const end = sessionEnd(client)
      if (end !== null) reject(end)
    }
    client.onState(look, { signal })
    look()
    if (signal.aborted) resolve()
    signal.addEventListener('abort', () => resolve(), { once: true })
  })
