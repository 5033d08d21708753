import { hasCode, KeeperError } from '../../base/errors.ts'
import { abortError } from '../abort.ts'
import type { CallOptions, ZnodeClient } from '../api.ts'
import { isClosedError, sessionError } from '../session-error.ts'

/**
 * True if the error means that the session has ended, so that no call of this client will succeed
 * again.
 */
export const sessionIsOver = (error: unknown): boolean =>
  hasCode(error, 'SessionExpired', 'AuthFailed') || isClosedError(error)

/**
 * Rethrows the error of a step that follows a write which may have been applied. If the session has
 * ended, the step's own outcome `not-applied` would be wrong for the whole call.
 */
export function rethrowAsUncertain(error: unknown): never {
  if (!(hasCode(error, 'SessionExpired') || isClosedError(error)) || error.outcome === 'unknown') throw error
  throw sessionError(error.code, error.message, { path: error.path, outcome: 'unknown', cause: error })
}

/** Returns the error for a client whose session has ended, or null while the session is alive. */
export function sessionEnd(
  client: Pick<ZnodeClient, 'state'> & { readonly endError?: KeeperError | null },
): KeeperError | null {
  const { state } = client
  if (state === 'lost') return new KeeperError('SessionExpired')
  return state === 'closed' ? (client.endError ?? new KeeperError('Closed')) : null
}

/**
 * Resolves when the client is connected. Rejects with SessionExpired or Closed when it never will
 * be again, or with the signal's error.
 */
export async function untilConnected(client: ZnodeClient, signal?: AbortSignal): Promise<void> {
  const unsubscribe = new AbortController()
  try {
    await new Promise<void>((resolve, reject) => {
      const look = (): void => {
        const end = sessionEnd(client)
        if (end !== null) reject(end)
        else if (client.state === 'connected') resolve()
      }
      if (signal?.aborted) return reject(abortError(signal))
      signal?.addEventListener('abort', () => reject(abortError(signal)), { signal: unsubscribe.signal })
      client.onState(look, { signal: unsubscribe.signal })
      look()
    })
  } finally {
    unsubscribe.abort()
  }
}

/**
 * Runs an idempotent step, and retries it after each ConnectionLoss once the client has
 * reconnected. The step must pass `options` to the client's calls, so that the signal can abort
 * them while there is no connection. An aborted write may still be applied.
 */
export async function untilAnswered<T>(
  client: ZnodeClient,
  step: (options: CallOptions) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const options = signal === undefined ? {} : { signal }
  for (;;) {
    try {
      return await step(options)
    } catch (error) {
      if (signal?.aborted && hasCode(error, 'Aborted')) throw abortError(signal)
      if (!hasCode(error, 'ConnectionLoss')) throw error
    }
    await untilConnected(client, signal)
  }
}

/**
 * Calls `sync`, with retries. Use it after a write with an unknown outcome, or before a read that
 * must not be stale. Afterwards, a read of this session shows whether the write was applied. If it
 * was not, it never will be: should the request still be in transit on the old connection, the
 * server refuses it, because the session has moved to the new one.
 */
export const settleOutcome = (client: ZnodeClient, path: string, signal?: AbortSignal): Promise<void> =>
  untilAnswered(client, (options) => client.sync(path, options), signal)
