import { ElapsedTime } from '../../base/elapsed-time.ts'
import type { Clock } from '../../client/clock.ts'
import type { Platform } from '../../replica/api.ts'

/** Clock, randomness and scheduling in a Node process. */
export const nodePlatform: Platform = {
  now: () => performance.now(),
  wall: () => Date.now(),
  entropy: (length) => crypto.getRandomValues(new Uint8Array(length)),
  every: (ms, tick) => {
    const timer = setInterval(tick, ms)
    return () => clearInterval(timer)
  },
  // `setImmediate` runs after all currently readable sockets have been read, so the replica handles
  // all their data in one turn of its loop.
  soon: (turn) => void setImmediate(turn),
}

const elapsed = new ElapsedTime(nodePlatform)

/** A timer of up to this many milliseconds may be one that closing a keeper waits for. */
const SHORT_MS = 1000

/**
 * The clock of keepers, guests and gateways. Its long timers do not keep the process alive, so that
 * it exits after `close` even if a deadline or a backoff is still pending.
 */
export const keeperClock: Clock = {
  now: () => elapsed.now(),
  after: (ms, then) => {
    const timer = setTimeout(then, ms)
    if (ms > SHORT_MS) timer.unref()
    return () => clearTimeout(timer)
  },
}

/** A monotonic clock that keeps counting while the machine is suspended. */
export const nodeClock: Clock = {
  now: () => elapsed.now(),
  after: (ms, then) => {
    const timer = setTimeout(then, ms)
    return () => clearTimeout(timer)
  },
}
