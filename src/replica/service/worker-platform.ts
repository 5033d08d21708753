import type { Platform } from '../api.ts'

/**
 * The clock, random bytes and scheduling of a worker. Its timers are not throttled when the page is
 * hidden.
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
        // In WebKit the message of a waiting turn is lost if the process that passes it on ends.
        // One too many does no harm.
        if (turns.length > 0) port2.postMessage(null)
        tick()
      }),
    // A message that the worker sends to itself comes after those that already wait, and without a
    // timer's delay.
    soon: (turn) => {
      turns.push(turn)
      port2.postMessage(null)
    },
  }
}

/** Timers whose interval is a multiple of this number of milliseconds ring together. */
const BEAT_MS = 250

/**
 * Timers that wake the worker once for all of them. The first ring of each is on time, and the
 * second one up to BEAT_MS late.
 */
function sharedTimers(): Platform['every'] {
  const listeners = new Set<() => void>()
  let beat: ReturnType<typeof setInterval> | undefined
  return (ms, tick) => {
    let beats = -1
    const count = (): void => {
      if (++beats > 0 && (beats * BEAT_MS) % ms === 0) tick()
    }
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
