import { backoff } from '../base/backoff.ts'

/**
 * A worker rests when the probability of its run of failures is below 1 / UNLIKELY, given the
 * failure rate of the same tasks on the other workers.
 */
const UNLIKELY = 10_000
/**
 * The lowest failure rate (`share`) that is assumed, so that one or two failures do not make a
 * worker rest when nothing has failed before.
 */
const SHARE_MIN = 0.05
/**
 * The length of the first and of the longest rest, in milliseconds. Each rest doubles the previous
 * one.
 */
const REST = 1000
const REST_MAX = 300_000
/** The first rest of a worker without space, in milliseconds. Its unused files are gone by then. */
const REST_WHEN_FULL = 10_000

/**
 * A circuit breaker for one task name on one worker, created at the first failure.
 *
 * A tab without WebGPU, or without a network, fails each task immediately. It is therefore always
 * free and would get all tasks. So a worker that fails where others succeed *rests*: for a while it
 * gets such tasks only if no other worker can run them, and then one at a time until one succeeds.
 * If the tasks fail everywhere, the tasks are at fault, and no worker rests.
 */
export class Failures {
  consecutive = 0
  /**
   * When the current rest ends, in milliseconds on the leader's clock. 0 if none began since the
   * last success.
   */
  restsUntil = 0
  /** The failure rate, as an exponential moving average. */
  #share = 0
  /** The number of rests since the last success. */
  #rests = 0

  /**
   * Records a failed attempt. `elsewhere` has one item for each other worker with this handler: its
   * Failures, or undefined if it has had none.
   */
  add(elsewhere: readonly (Failures | undefined)[], now: number): void {
    this.consecutive++
    this.#share = this.#share * 0.9 + 0.1
    // Ignore workers that rest or have not succeeded since their rest: their failures are not the
    // tasks' fault.
    const shares = elsewhere.flatMap((other) => (other === undefined ? 0 : other.restsUntil > 0 ? [] : other.#share))
    const usual = Math.max(SHARE_MIN, shares.reduce((sum, share) => sum + share, 0) / Math.max(1, shares.length))
    // The power is the probability of this many consecutive failures on a healthy worker.
    if (usual ** this.consecutive * UNLIKELY < 1) this.restsUntil = now + backoff(REST, this.#rests++, REST_MAX)
  }

  /** Starts a rest immediately, because the worker has no space, which is no fault of the task. */
  lackedSpace(now: number): void {
    this.consecutive++
    if (this.restsUntil <= now) this.restsUntil = now + backoff(REST_WHEN_FULL, this.#rests++, REST_MAX)
  }

  /** Records successful attempts, which end any rest. */
  end(successes = 1): void {
    this.consecutive = 0
    this.restsUntil = 0
    this.#rests = 0
    this.#share *= 0.9 ** successes
  }
}
