import type { Platform } from '../api.ts'

/**
 * Returns the clock, the random source and the scheduler for a replica in a Web Worker. A worker's
 * timers are not throttled when its page is hidden.
 */
export function workerPlatform(): Platform {
  const turns: (() => void)[] = []
  const { port1, port2 } = new MessageChannel()
  port1.onmessage = () => turns.shift()?.()
  const every = sharedTimers()
  return {
    now: () => performance.now(),
    wall: () => Date.now(),
    entropy: (length) => crypto.getRandomValues(new Uint8Array(length)),
    every: (ms, tick) =>
      every(ms, () => {
        // In WebKit, another process forwards the messages of a MessageChannel, and they are lost
        // if that process ends. So post again while a `soon` callback is pending. An extra message
        // is harmless.
        if (turns.length > 0) port2.postMessage(null)
        tick()
      }),
    // A message that the worker posts to itself runs after those already queued, and without a
    // timer's minimum delay.
    soon: (turn) => {
      turns.push(turn)
      port2.postMessage(null)
    },
  }
}

/** Timers whose interval is a multiple of this many milliseconds fire together. */
const BEAT_MS = 250

/**
 * Returns an `every` function that coalesces timers, so that the worker wakes once for all of them.
 * A timer's first tick is on time. Its second tick may be up to BEAT_MS late, because it is aligned
 * with the shared interval.
 */
function sharedTimers(): Platform['every'] {
  const listeners = new Set<() => void>()
  let beat: ReturnType<typeof setInterval> | undefined
  return (ms, tick) => {
    let beats = -1
    const count = (): void => {
      if (++beats > 0 && (beats * BEAT_MS) % ms === 0) tick()
    }
    // Each timer starts with an interval of its own. If `ms` is a multiple of the beat, it moves to
    // the shared interval after it has fired once.
    const own = setInterval(() => {
      if (ms % BEAT_MS === 0) {
        clearInterval(own)
        listeners.add(count)
        beat ??= setInterval(() => {
          for (const one of listeners) one()
        }, BEAT_MS)
      }
      tick()
    }, ms)
    return () => {
      clearInterval(own)
      if (!listeners.delete(count) || listeners.size > 0) return
      clearInterval(beat)
      beat = undefined
    }
  }
}

/** Calls `act` once, after `ms` milliseconds. */
export function after(platform: Platform, ms: number, act: () => void): void {
  const stop = platform.every(ms, () => {
    stop()
    act()
  })
}
