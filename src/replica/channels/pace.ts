import type { Platform } from '../api.ts'

/** `every`: null where there are no timers, as in the tests of applications. */
export interface RelayPlatform extends Pick<Platform, 'now'> {
  readonly every: Platform['every'] | null
}

export interface Pace<P> {
  /** May shared values leave now? */
  isTime(): boolean
  /** Values for this neighbour leave now (`leave`), or wait until it is time. */
  shows(peer: P, leave: boolean): void
}

/**
 * Lets shared values leave at most every `ms` milliseconds, over all links at the same time. So
 * what came from several pages meanwhile is one frame for each link. Without timers, nothing waits.
 * `ready`: gets the neighbours for which values wait, and `send` is called, as soon as it is time.
 * A timer runs only while values wait, because waking the worker costs as much as a message.
 */
export function createPace<P>(platform: RelayPlatform, ms: number, ready: Set<P>, send: () => void): Pace<P> {
  const waiting = new Set<P>()
  let stop: (() => void) | undefined
  let nextAt = 0
  return {
    isTime: () => platform.every === null || (stop === undefined && platform.now() >= nextAt),
    shows: (peer, leave) => {
      if (leave) {
        nextAt = platform.now() + ms
        return
      }
      waiting.add(peer)
      stop ??= platform.every?.(Math.max(1, nextAt - platform.now()), () => {
        stop?.()
        stop = undefined
        nextAt = 0
        for (const one of waiting) ready.add(one)
        waiting.clear()
        send()
      })
    },
  }
}
