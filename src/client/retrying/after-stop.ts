// The calls of recipes and queues in a page that has just woken, or has lost its connection. Such a
// page does not know yet whether its session has ended, and a recipe's steps must all run in one
// session. So each public call begins with one of these functions, before it reads
// `context.client`. They do nothing while the page knows its session, and nothing in a context that
// is pinned to a session.
//
// Waiting calls start in their order, except that reads and the keeper's own calls may overtake the
// writes of recipes and queues. A lock request with `timeout: 0` rejects with Timeout if the
// connection turns out to be broken.
//
// These calls are never refused because the old session excluded other pages: reads and waits;
// requests for locks, permits, terms and leases; `join`, `presence`, `offer` and `worker`; `map`
// and tasks with files; and a job's `pause`, `resume`, `cancel` and `delete`.

import type { ZnodeClient } from '../api.ts'
import { scopeOf } from '../scope.ts'
import { type CallKind, refusalOfWrite, type WaitingCalls } from '../waiting-calls.ts'
import type { RecipeContext } from './context.ts'

function busyCalls({ client, renewed }: RecipeContext): WaitingCalls | null {
  const calls = renewed === undefined ? undefined : scopeOf(client).keeper.waiting
  return calls === undefined || calls.isClear() ? null : calls
}

/**
 * Runs `work` once, as soon as the page knows its session: normally synchronously, and always in
 * the order of the calls. Rejects with the signal's error, or with SessionExpired if a `write` is
 * refused (see `CallKind`) or there is no connection for a session timeout. After a stop it may
 * wait for two timeouts, except with the option `offline`.
 */
export function inKnownSession<T>(
  context: RecipeContext,
  kind: CallKind,
  work: () => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  return (
    busyCalls(context)
      ?.untilKnown({ kind, signal, isPatient: context.readsOffline !== true })
      .then(work) ?? work()
  )
}

/**
 * Runs `work` without waiting for a connection, so that the page's replica can answer its reads.
 * If the session turns out to have ended, `work` runs again in the next one. It must be idempotent.
 */
export function repeatable<T>(context: RecipeContext, work: () => Promise<T>, kind: CallKind = 'other'): Promise<T> {
  return busyCalls(context)?.repeat(work, kind) ?? work()
}

/**
 * Wraps a write that waits behind others, and may get its turn only in the next session. It then
 * rejects if the session of this call has ended with a hold (see `CallKind`).
 */
export function unlessRefused<T>(
  { client }: RecipeContext,
  write: () => Promise<T>,
  kind: CallKind = 'write',
): () => Promise<T> {
  return () => {
    const refusal = refusalOfWrite(client, kind)
    return refusal === null ? write() : Promise.reject(refusal)
  }
}

/**
 * Records that the application has released the node, which then causes no refusal of writes. If
 * the session may already have ended, the node still counts, because earlier writes may be waiting.
 */
export function noteReleased(client: ZnodeClient, path: string): void {
  if (client.state === 'connected' && scopeOf(client).keeper.waiting?.isClear()) scopeOf(client).owned?.disclaim(path)
}
