import type { Platform } from '../api.ts'

/**
 * The clock and the interval timer. `every` is null where there are no timers, as in the tests of
 * applications.
 */
export interface RelayPlatform extends Pick<Platform, 'now'> {
  readonly every: Platform['every'] | null
}

export interface Pace<P> {
  /** True if shared values may be sent now. */
  isTime(): boolean
  /**
   * Reports that there are values for `peer`. If `leave` is true, they are being sent now, and a
   * new interval starts. Otherwise the peer is scheduled for the end of the current interval.
   */
  shows(peer: P, leave: boolean): void
}

/**
 * Creates a throttle for shared values, the presence state that pages publish on channels. They are
 * sent at most every `ms` milliseconds, on all links together, so that the updates of several pages
 * become one frame per link. Without timers, nothing is delayed.
 *
 * When the interval ends, the peers with pending values are added to `ready`, and `send` is called.
 * The timer runs only while values are pending, because each firing wakes the worker, which costs
 * as much as handling a message.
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
