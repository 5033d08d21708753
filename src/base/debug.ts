// The debug log of one thread. It is off until a host installs a sink, and it never affects what
// the caller does, so deterministic modules may write to it.

export type DebugTopic = 'role' | 'link' | 'session' | 'lease' | 'swallowed'

/**
 * Writes a line, or is null while the log is off. Callers use `debug?.(…)`, so that they do not
 * even build the message in that case.
 */
export let debug: ((topic: DebugTopic, message: string) => void) | null = null

/** Switches the log on, or off with null. */
export function setDebugSink(write: ((line: string) => void) | null): void {
  debug = write && ((topic, message) => write(`${topic}: ${message}`))
}

/**
 * Returns a handler for a rejection that the caller has a reason to ignore. The handler returns
 * `fallback`, and logs the error together with the place that has called this function.
 */
export function swallow<const T = undefined>(fallback?: T): (error: unknown) => NoInfer<T> {
  const site = debug && new Error()
  return (error) => {
    debug?.('swallowed', `${textOf(error)} ${callerIn(site)}`)
    return fallback as T
  }
}

/** An application can reject with any value, and `String` throws for some objects. */
const textOf = (error: unknown): string =>
  error instanceof Error || typeof error !== 'object' ? String(error) : 'an object'

/** V8 begins a stack with the error's name, and the other engines with the first frame. */
const callerIn = (site: Error | null): string =>
  site?.stack
    ?.replace(/^Error\n/, '')
    .split('\n')[1]
    ?.trim() ?? ''
