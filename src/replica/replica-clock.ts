import { ElapsedTime } from '../base/elapsed-time.ts'
import { TIMES } from '../base/limits.ts'
import type { Platform } from './api.ts'

/**
 * The clock of a replica's Zab core and state machine, in milliseconds. It keeps running while the
 * machine sleeps, so that the replica can detect the sleep.
 *
 * It excludes the turns (iterations of the replica's loop) that build a large tree from a snapshot.
 * The replica reads no messages then, and would otherwise think that its peers were silent or that
 * it had slept. Any other long turn counts as a gap, because browsers also freeze workers in the
 * middle of a turn. A leader, which checks with its followers after a gap, excludes the gap too.
 */
export class ReplicaClock {
  readonly #elapsed: ElapsedTime
  /** The total time that has been excluded, in milliseconds. */
  #ignored = 0
  #ignoresTurn = false

  constructor(platform: Pick<Platform, 'now' | 'wall'>) {
    this.#elapsed = new ElapsedTime(platform)
  }

  now(): number {
    return this.#elapsed.now() - this.#ignored
  }

  /** Excludes the last `ms` milliseconds, and returns the adjusted time. */
  leaveOut(ms: number): number {
    this.#ignored += ms
    return this.now()
  }

  /** Marks the current turn as one that builds a tree, so that its time is excluded. */
  ignoreTurn(): void {
    this.#ignoresTurn = true
  }

  /** Must be called at the end of each turn, with the time at which it started. */
  turnEnded(since: number): void {
    const took = this.now() - since
    if (this.#ignoresTurn && took > TIMES.heartbeat) this.#ignored += took
    this.#ignoresTurn = false
  }
}
