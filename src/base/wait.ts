declare function setTimeout(then: () => void, ms: number): unknown

/**
 * Resolves after `ms` milliseconds on the platform's timer. Deterministic modules must not import
 * this: they use the clock that their caller passes.
 */
export const wait = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))
