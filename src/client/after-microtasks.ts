import { microtask } from './microtask.ts'

const RESOLVED = Promise.resolve()

/**
 * Calls `then` after this number of microtasks, each of which begins the next. Promises that settle
 * together wake their callers a few microtasks apart. So `then` finds what all of them have asked
 * for, without a timer's delay.
 */
export function afterMicrotasks(count: number, then: () => void): void {
  // A promise's microtask takes a fraction of the time of `queueMicrotask` in a browser. The last
  // one is not a promise's, so that an error of `then` is an uncaught one and no rejection.
  const step = (): void => (--count > 0 ? void RESOLVED.then(step) : microtask(then))
  step()
}
