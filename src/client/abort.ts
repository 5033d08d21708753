import { KeeperError } from '../base/errors.ts'

/**
 * Returns the error for a wait that `signal` has aborted. That is the signal's reason if it is a
 * KeeperError, such as the `Timeout` of a deadline. Otherwise it is `Aborted`, with the reason as
 * its cause.
 */
export const abortError = (signal: AbortSignal): KeeperError =>
  signal.reason instanceof KeeperError
    ? signal.reason
    : new KeeperError('Aborted', 'the wait was aborted', { cause: signal.reason })

/** Yields the values of an endless stream, and ends without an error once the signal has aborted. */
export async function* endingOnAbort<T>(
  stream: AsyncIterable<T>,
  signal: AbortSignal | undefined,
): AsyncGenerator<T, void, undefined> {
  try {
    yield* stream
  } catch (error) {
    if (!signal?.aborted) throw error
  }
}

/** Calls `listener` when the signal aborts, unless it has aborted already. */
export function onAbort(signal: AbortSignal, listener: () => void): void {
  signal.addEventListener('abort', listener)
}

/**
 * Settles like `promise`, but rejects immediately with `error(signal)` if the signal aborts first.
 * This only ends the wait: the work behind the promise continues.
 */
export function unlessAborted<T>(
  promise: Promise<T>,
  signal: AbortSignal | undefined,
  error: (signal: AbortSignal) => KeeperError = abortError,
): Promise<T> {
  if (signal === undefined) return promise
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(error(signal))
    if (signal.aborted) abort()
    onAbort(signal, abort)
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort))
  })
}
