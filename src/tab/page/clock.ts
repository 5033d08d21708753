import { ElapsedTime } from '../../base/elapsed-time.ts'
import type { Clock } from '../../client/clock.ts'

const elapsed = new ElapsedTime({ now: () => performance.now(), wall: () => Date.now() })

/** The timers of this thread. `now` also counts the time in which the machine sleeps. */
export const pageClock: Clock = {
  now: () => elapsed.now(),
  after: (ms, then) => {
    const timer = setTimeout(then, ms)
    return () => clearTimeout(timer)
  },
}
