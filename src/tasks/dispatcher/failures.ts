import { backoff } from '../../base/backoff.ts'

/**
 * A worker rests when so many failures in a row would come by chance in fewer than one of this
 * number of cases, by how often such tasks fail at the other workers.
 */
const UNLIKELY = 10_000
/**
 * The share of failures that is expected at least, so that a worker does not rest after one or two
 * where nothing has failed before.
 */
const SHARE_MIN = 0.05
/**
 * Milliseconds of the first rest, and of the longest. Each one is twice as long as the one before.
 */
const REST = 1000
const REST_MAX = 300_000

/**
 * How the attempts at one kind of task have ended at one worker, since the first one that failed.
 *
 * A tab without WebGPU, or without a network, fails each task at once. So it is always free, and
 * would get all of them. A worker that fails where others do not therefore rests: for a while it
 * gets such tasks only if there is no other worker for them, and then one at a time, until it has
 * done one. If tasks fail everywhere, no worker rests: then it is the fault of the tasks.
 */
export class Failures {
  /** How many attempts have failed since the last one that has succeeded. */
  row = 0
  /** When the worker may get such a task again, in milliseconds on the leader's clock; 0: now. */
  restsUntil = 0
  /** The share of attempts that have failed, of which the latest count most. */
  #share = 0
  #rests = 0

  /**
   * An attempt has failed. `elsewhere`: the same of the other workers; undefined: none has failed.
   */
  add(elsewhere: readonly (Failures | undefined)[], now: number): void {
    this.row++
    this.#share = this.#share * 0.9 + 0.1
    // Those that rest, or have done nothing since, say nothing about the tasks.
    const shares = elsewhere.flatMap((other) => (other === undefined ? 0 : other.restsUntil > 0 ? [] : other.#share))
    const usual = Math.max(SHARE_MIN, shares.reduce((sum, share) => sum + share, 0) / Math.max(1, shares.length))
    if (usual ** this.row * UNLIKELY < 1) this.restsUntil = now + backoff(REST, this.#rests++, REST_MAX)
  }

  /** An attempt has succeeded. */
  end(): void {
    this.row = 0
    this.restsUntil = 0
    this.#rests = 0
    this.#share *= 0.9
  }
}
