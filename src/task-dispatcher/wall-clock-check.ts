import type { QueueContext } from '../task-model/queue-context.ts'

type Clocks = Pick<QueueContext, 'clock' | 'wallTime'>

/** A change of the offset between the clocks by more than this many milliseconds is a jump. */
const JUMP_MS = 1000
/** Both clocks are read again if their readings are more than this many milliseconds apart. */
const READINGS_APART_MAX = 50
const READINGS_MAX = 5

/**
 * Detects a jump of the wall clock during a term. After a jump back, the dispatcher's state has
 * times in the future. After a jump forward, runs appear to take too long. In both cases a new term
 * must reload all times.
 */
export class WallClockCheck {
  readonly #clocks: Clocks
  /** The largest offset that was measured and was no jump. */
  #offsetMax: number
  /** True if the latest call of `measure` has found a jump. */
  hasJumped = false

  constructor(clocks: Clocks) {
    this.#clocks = clocks
    this.#offsetMax = clockOffset(clocks)
  }

  measure(): void {
    const offset = clockOffset(this.#clocks)
    this.hasJumped = Math.abs(offset - this.#offsetMax) > JUMP_MS
    if (!this.hasJumped) this.#offsetMax = Math.max(this.#offsetMax, offset)
  }
}

/**
 * Returns the offset of the wall clock from the monotonic clock, in milliseconds. A thread may
 * stall for seconds between the two readings. That must not look like a clock jump, so both are
 * then read again.
 */
function clockOffset({ clock, wallTime }: Clocks): number {
  for (let left = READINGS_MAX; ; left--) {
    const before = clock.now()
    const wall = wallTime()
    if (clock.now() - before <= READINGS_APART_MAX || left === 0) return wall - before
  }
}
