import { backoff } from '../base/backoff.ts'
import type { Clock } from './clock.ts'
import { microtask } from './microtask.ts'

/**
 * Pauses are random, so that clients that have lost their connections together do not all return at
 * once. The first one is at most this long, in milliseconds. The limit doubles after each failure,
 * up to LONGEST.
 */
const FIRST = 50
const LONGEST = 2000

/** Decides when a client connects again, and how long a server may take to answer. */
export class ReconnectTimer {
  readonly #clock: Clock
  readonly #random: () => number
  readonly #eager: boolean
  /** Attempts since a server has answered. */
  #failures = 0
  /** Servers that were reached and did not answer, since one did. */
  #silent = 0
  #cancel: (() => void) | null = null

  /**
   * `eager`: the first attempt after a success is made at once. That is for clients in the page or
   * process of their replica: few others return at the same time, and a hidden page's timers fire
   * only once a second.
   */
  constructor(clock: Clock, random: () => number, eager: boolean) {
    this.#clock = clock
    this.#random = random
    this.#eager = eager
  }

  /** Calls `then` when it is time for the next attempt. */
  after(then: () => void): void {
    if (this.#eager && this.#failures === 0) {
      this.#failures++
      microtask(then)
      return
    }
    const pause = backoff(FIRST, this.#failures, LONGEST) * this.#random()
    this.#failures++
    this.#cancel = this.#clock.after(pause, then)
  }

  /**
   * How long the next server may take to answer, in milliseconds: `first`, and half as long again
   * for each server that has not answered, because the links may be slow. At most `longest`.
   */
  answerTimeout(first: number, longest: number): number {
    return Math.min(longest, first * 1.5 ** this.#silent)
  }

  /** A server has not answered in this time. */
  unanswered(): void {
    this.#silent++
  }

  /** A server has answered. */
  succeeded(): void {
    this.#failures = 0
    this.#silent = 0
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = null
  }
}
