import { isWebKit } from '../../base/engine.ts'
import type { Platform } from '../api.ts'

/**
 * Returns the clock, the random source and the scheduler for a replica in a Web Worker. A worker's
 * timers are not throttled when its page is hidden.
 */
export function workerPlatform(): Platform {
  const turns = new Turns()
  const every = sharedTimers()
  return {
    now: () => performance.now(),
    wall: () => Date.now(),
    entropy: (length) => crypto.getRandomValues(new Uint8Array(length)),
    every: (ms, tick) =>
      every(ms, () => {
        turns.check()
        tick()
      }),
    soon: (turn) => turns.add(turn),
  }
}

/** A message to this thread counts as lost after this many milliseconds. */
const LOST_AFTER_MS = 200

/**
 * Runs callbacks in later tasks, in order. A message that the worker posts to itself runs after
 * those already queued, and without a timer's minimum delay. In WebKit such a message costs several
 * times as much as a timer, which has no minimum delay there unless it is nested in other timers.
 */
class Turns {
  readonly #waiting: (() => void)[] = []
  readonly #prefersTimers = isWebKit()
  #isInTurn = false
  #channel = this.#open()
  /** When `check` first found a callback waiting, if none has run since. */
  #stalledSince: number | null = null

  add(turn: () => void): void {
    this.#waiting.push(turn)
    if (this.#prefersTimers && !this.#isInTurn) setTimeout(() => this.#runNext())
    else this.#channel.port2.postMessage(null)
  }

  /**
   * Replaces the channel if it has stopped delivering. In WebKit, another process forwards its
   * messages. If that process ends, they are lost, and newer versions close the ports too.
   */
  check(): void {
    if (this.#waiting.length === 0) return
    this.#stalledSince ??= performance.now()
    if (performance.now() - this.#stalledSince < LOST_AFTER_MS) return
    this.#channel.port1.close()
    this.#channel = this.#open()
    for (const _ of this.#waiting) this.#channel.port2.postMessage(null)
    // If messages are merely slow, every channel might be replaced before it has delivered one.
    this.#runNext()
  }

  #open(): MessageChannel {
    const channel = new MessageChannel()
    channel.port1.onmessage = () => this.#runNext()
    return channel
  }

  #runNext(): void {
    this.#stalledSince = null
    this.#isInTurn = true
    this.#waiting.shift()?.()
    this.#isInTurn = false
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
