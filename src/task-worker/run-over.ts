// Lets the owner of a run's temporary files find out when they are no longer needed. The handler's
// signal is too early after a timeout, because a batch then still stores its earlier results.

/** The key is registered globally, because Node's bundle has its own copy of this file. */
const OVER = Symbol.for('tabkeeper:over')

/** Attaches the signal that `overSignalOf` returns. `over` is called only on demand. */
export function attachOverSignal(signal: AbortSignal, over: () => AbortSignal): void {
  Object.defineProperty(signal, OVER, { get: over })
}

/** Takes a handler's signal, and returns one that aborts when its run will store nothing more. */
export const overSignalOf = (signal: AbortSignal): AbortSignal => Reflect.get(signal, OVER) ?? signal
