import { backoff } from '../base/backoff.ts'
import { KeeperError } from '../base/errors.ts'
import { abortError, onAbort } from '../client/abort.ts'
import { isAmount, refuse } from '../client/arguments.ts'
import type { Clock } from '../client/clock.ts'
import { type Random, type RecipeContext, randomFraction } from '../client/retrying/context.ts'
import { checkWait, WAIT } from './arguments.ts'

/** The options of a call that may wait. */
export interface WaitOptions {
  /** Aborts the wait, which then rejects with the code `Aborted`. */
  readonly signal?: AbortSignal | undefined
  /**
   * The longest wait, in milliseconds. After it, the call rejects with the code `Timeout`.
   *
   * @defaultValue No limit.
   */
  readonly timeout?: number | undefined
}

/**
 * The longest timer delay in browsers and Node, in milliseconds. A longer timer fires immediately.
 */
const TIMER_MAX = 2 ** 31 - 1

/**
 * Calls `then` after `ms` milliseconds, even if `ms` exceeds TIMER_MAX. Returns a function that
 * cancels the call.
 */
export function after(clock: Clock, ms: number, then: () => void): () => void {
  if (ms <= TIMER_MAX) return clock.after(ms, then)
  let stop = clock.after(TIMER_MAX, () => {
    stop = after(clock, ms - TIMER_MAX, then)
  })
  return () => stop()
}

/**
 * Combines the options `timeout` and `signal` into one signal, whose reason is the KeeperError to
 * reject with. Dispose of the result when the wait is over: `using wait = …`.
 */
export function waitSignal(
  clock: Clock,
  options: WaitOptions,
): { readonly signal: AbortSignal; [Symbol.dispose](): void } {
  const controller = new AbortController()
  const stop = limitWait(clock, options, (reason) => controller.abort(reason))
  return { signal: controller.signal, [Symbol.dispose]: stop }
}

/** The wait of a request for a lock or permits. See `requestSignal`. */
export interface RequestWait extends Disposable {
  readonly signal: AbortSignal
  readonly isImmediate: boolean
}

/**
 * Like `waitSignal`, for a request for a lock or permits. Even a free lock takes a round trip. So
 * with a connection, a timeout of 0 means that the request must not wait for other requests
 * (`isImmediate`). It then times out only if the connection breaks, or is silent for a session
 * timeout.
 */
export function requestSignal({ client, clock }: RecipeContext, { signal, timeout }: WaitOptions): RequestWait {
  const isImmediate = isAmount(timeout, 0, 0) && client.state === 'connected'
  const controller = new AbortController()
  const limit = isImmediate ? client.sessionTimeout : timeout
  const stop = limitWait(clock, { signal, timeout: limit }, (reason) => controller.abort(reason))
  if (!isImmediate) return { signal: controller.signal, isImmediate, [Symbol.dispose]: stop }
  const listening = new AbortController()
  client.onState(({ state }) => state === 'suspended' && controller.abort(timedOut(0)), { signal: listening.signal })
  const dispose = (): void => {
    stop()
    listening.abort()
  }
  return { signal: controller.signal, isImmediate, [Symbol.dispose]: dispose }
}

/** Returns the error of a wait that has reached its limit of `ms` milliseconds. */
export const timedOut = (ms: number): KeeperError => new KeeperError('Timeout', `the wait has timed out after ${ms} ms`)

/**
 * Calls `end` with the KeeperError to reject with, when the timeout expires or the caller's signal
 * aborts. If the signal has already aborted, `end` is called synchronously. Call the returned
 * function when the wait is over, even after `end`.
 *
 * Unlike `waitSignal`, this creates no AbortSignal, because there may be thousands of such waits.
 */
export function limitWait(clock: Clock, options: WaitOptions, end: (reason: KeeperError) => void): () => void {
  const { signal, timeout } = checkWait(options, WAIT)
  if (timeout !== undefined && !isAmount(timeout))
    throw refuse('timeout', 'must be a number of milliseconds, 0 or more')
  const stopTimer =
    timeout === undefined || timeout === Number.POSITIVE_INFINITY
      ? null
      : after(clock, Number(timeout), () => end(timedOut(timeout)))
  if (signal === undefined) return () => stopTimer?.()
  const abort = (): void => end(abortError(signal))
  if (signal.aborted) abort()
  else onAbort(signal, abort)
  return () => {
    stopTimer?.()
    signal.removeEventListener('abort', abort)
  }
}

/**
 * Waits before a retry, with exponential backoff and jitter, so that clients that conflicted do not
 * collide again. The delay is random, at most 5 milliseconds for `attempt` 0. That limit doubles
 * with each attempt, up to half a second.
 */
export function pause(clock: Clock, random: Random, attempt: number, signal?: AbortSignal): Promise<void> {
  const longest = backoff(5, attempt, 500)
  return sleep(clock, randomFraction(random) * longest, signal)
}

/** Resolves after `ms` milliseconds. Rejects with the signal's error as soon as it aborts. */
export function sleep(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(abortError(signal))
    const listening = new AbortController()
    const cancel = after(clock, ms, () => {
      listening.abort()
      resolve()
    })
    const abort = (): void => {
      cancel()
      reject(abortError(signal as AbortSignal))
    }
    signal?.addEventListener('abort', abort, { signal: listening.signal, once: true })
  })
}
