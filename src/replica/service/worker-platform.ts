import { isWebKit } from '../../base/engine.ts'
import type { Platform } from '../api.ts'
import { SharedTimers } from '../shared-timers.ts'

/**
 * Returns the clock, the random source and the scheduler for a replica in a Web Worker. A worker's
 * timers are not throttled when its page is hidden.
 */
export function workerPlatform(): Platform {
  const turns = new Turns()
  const now = (): number => performance.now()
  const { every, pauseTimers } = new SharedTimers({
    now,
    every: (ms, tick) => {
      const timer = setInterval(() => {
        turns.check()
        tick()
      }, ms)
      return () => clearInterval(timer)
    },
  })
  return {
    now,
    wall: () => Date.now(),
    entropy: (length) => crypto.getRandomValues(new Uint8Array(length)),
    every,
    pauseTimers,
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

/** Calls `act` once, after `ms` milliseconds. */
export function after(platform: Platform, ms: number, act: () => void): void {
  const stop = platform.every(ms, () => {
    stop()
    act()
  })
}
