import { microtask } from './microtask.ts'

const RESOLVED = Promise.resolve()

/**
 * Calls `then` after a chain of `count` microtasks. Promises that settle together resume their
 * callers a few microtasks apart, so this lets the session batch the next requests of all those
 * callers without the delay of a timer.
 */
export function afterMicrotasks(count: number, then: () => void): void {
  // In a browser, a promise callback is much cheaper than `queueMicrotask`. Only the last step uses
  // `queueMicrotask`, so that an error in `then` is an uncaught error and not a rejection.
  const step = (): void => (--count > 0 ? void RESOLVED.then(step) : microtask(then))
  step()
}
