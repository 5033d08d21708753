import { backoff } from '../base/backoff.ts'
import type { Clock } from './clock.ts'
import { microtask } from './microtask.ts'

/**
 * The bounds of the backoff, in milliseconds. The first delay is at most FIRST, and that limit
 * doubles after each failure, up to LONGEST. Delays are random, so that clients that were
 * disconnected together do not all reconnect together.
 */
const FIRST = 50
const LONGEST = 2000

/**
 * How long a client without a session waits for a handshake at most, in milliseconds, unless its
 * session timeout is longer. After a restart, all clients of a server wait in its accept queue.
 * One that gives up queues again at the end, and the server still works through the connection
 * that it has left. If all do so, none gets in.
 */
const QUEUE_WAIT_MAX = 30_000

/** Computes the reconnect backoff and the handshake timeout of a client. */
export class ReconnectTimer {
  readonly #clock: Clock
  readonly #random: () => number
  readonly #eager: boolean
  /** The number of attempts since the last successful handshake. */
  #failures = 0
  /** The number of handshakes that have timed out since the last successful one. */
  #silent: number
  #cancel: (() => void) | null = null

  /**
   * With `eager`, the first attempt after a success is made immediately. That is for clients in the
   * same page or process as their replica: few others reconnect at the same time, and a hidden
   * page's timers fire only once a second.
   *
   * `previous` is the timer of the session that has expired. If its handshakes went unanswered, the
   * timeout starts one step higher, but not more, because only one of the servers may be frozen.
   */
  constructor(clock: Clock, random: () => number, eager: boolean, previous?: ReconnectTimer) {
    this.#silent = previous === undefined ? 0 : Math.min(1, previous.#silent)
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
   * Returns the timeout of the next handshake, in milliseconds. It starts at a third of the session
   * timeout, and grows with each handshake that timed out, because the network or the server may
   * be slow. It grows slowly while a session is at stake, which another server might still save.
   */
  answerTimeout(sessionTimeout: number, hasSession: boolean): number {
    const first = Math.max(1000, sessionTimeout / 3)
    const isPatient = !hasSession && !this.#eager
    const longest = Math.max(isPatient ? QUEUE_WAIT_MAX : first, sessionTimeout)
    return Math.min(longest, first * (isPatient ? 3 : 1.5) ** this.#silent)
  }

  /** Records that a handshake has timed out. */
  unanswered(): void {
    this.#silent++
  }

  /** Records a successful handshake, which resets the backoff. */
  succeeded(): void {
    this.#failures = 0
    this.#silent = 0
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = null
  }
}
