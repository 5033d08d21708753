// Measures for how long each `context.setup` has been failing at one worker. The worker loads a failed
// setup again after each backoff. Its *edition* is the number of backoffs that have ended.
//
// In a job, `setup` rejects with the last error between the worker's tries, and loads nothing.
// Outside a job, three runs load at each try during the first 30 s, and the others are requeued
// with the last error.
import type { Zxid } from '../base/zxid.ts'

/** A setup that still fails after this many milliseconds is *lasting*. */
export const SETUP_PATIENCE = 30_000
/**
 * A failure that comes this many milliseconds after the previous one begins a new count. It is
 * longer than the worker's longest backoff.
 */
const FORGET_AFTER = 600_000

/** After so many failed runs in one edition, the cause is unlikely to be a task's input. */
const OUTAGE_RUNS = 3

/** The run in which a setup has failed. */
export interface SetupRun {
  /** Identifies the job and the handler. */
  readonly scope: string
  readonly beganAt: number
  /** When the run got its lease, and when its task was added or, after a retry, last written. */
  readonly leaseZxid: Zxid
  readonly queuedZxid: Zxid
  /** The worker's edition when the run began. */
  readonly edition: number
}

export interface SetupVerdict {
  /** Milliseconds since the first failure. */
  readonly age: number
  readonly isLasting: boolean
  /** True if the load has failed recently, and began while this run's task was already waiting. */
  readonly isFreshLoad: boolean
}

interface Failing {
  readonly since: number
  /** The first run that failed in the latest edition, and when it did so. */
  readonly run: SetupRun
  readonly failedAt: number
  /** The number of runs that have failed in that edition. */
  runs: number
}

const idOf = ({ scope }: SetupRun, key: string): string => `${scope}\n${key}`

export class SetupFailures {
  /** The failing setups by scope and key, the one that has failed most recently last. */
  readonly #all = new Map<string, Failing>()

  add(run: SetupRun, key: string, now: number): SetupVerdict {
    for (const [id, { failedAt }] of this.#all) {
      if (run.beganAt - failedAt < FORGET_AFTER) break
      this.#all.delete(id)
    }
    const id = idOf(run, key)
    let failing = this.#all.get(id)
    if (failing === undefined || run.edition > failing.run.edition) {
      failing = { since: failing?.since ?? now, run, failedAt: now, runs: 0 }
      this.#all.delete(id)
      this.#all.set(id, failing)
    }
    failing.runs++
    const { since, run: first, failedAt } = failing
    const isFreshLoad = first === run || (run.queuedZxid < first.leaseZxid && now - failedAt < SETUP_PATIENCE)
    return { age: now - since, isLasting: first.beganAt - since >= SETUP_PATIENCE, isFreshLoad }
  }

  /** True if a setup of this scope fails for every task, and is not lasting yet. */
  isInOutage({ scope, edition }: SetupRun): boolean {
    for (const { run, runs, since } of this.#all.values()) {
      if (run.scope !== scope || run.edition !== edition) continue
      if (runs >= OUTAGE_RUNS && run.beganAt - since < SETUP_PATIENCE) return true
    }
    return false
  }

  has(run: SetupRun, key: string): boolean {
    return this.#all.has(idOf(run, key))
  }

  /** Records that the run has loaded this setup. */
  clear(run: SetupRun, key: string): void {
    this.#all.delete(idOf(run, key))
  }
}
