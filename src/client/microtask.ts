/**
 * Runs `act` in a microtask. `queueMicrotask` is captured when the library loads, because Jest's
 * fake timers replace the global later, and their version waits until the test advances the time.
 */
export const microtask: (act: () => void) => void = queueMicrotask
