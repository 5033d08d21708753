/**
 * Reports a broken invariant of this library. It stops the replica as a crash would, which Zab
 * tolerates. The replica recovers from its log when its page is reloaded or its gateway restarts.
 */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'
}

/** Throws an AssertionError if the condition does not hold, in production, too. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message)
}

/**
 * Throws for a case that the types rule out, which makes the compiler check that a switch is
 * exhaustive.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${String((value as { kind?: string })?.kind ?? value)}`)
}
