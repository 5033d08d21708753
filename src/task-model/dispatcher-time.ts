import { hasCode } from '../base/errors.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import type { NodeData } from '../client/retrying/nodes.ts'
import { untilAnswered } from '../client/retrying/retry.ts'
import { scopeOf } from '../client/scope.ts'
import { readNode } from './nodes.ts'
import type { QueueContext } from './queue-context.ts'
import type { QueuePaths } from './queue-paths.ts'
import { pausedFor, pauseEnd } from './records/timed-pause.ts'
import { StopSignal } from './stop-signal.ts'
import type { TermStart } from './task-facts.ts'

/**
 * A page's estimate of the time on the clock of the dispatcher, which assigns tasks to workers and
 * decides when they are due.
 */
interface DispatcherTime {
  /** Milliseconds since 1970. */
  readonly now: number
  /** The zxid and the time of the current dispatcher's election. */
  readonly term: TermStart
}

/** One sample of the leader's clock: the zxid and the timestamp of a write. */
interface Reading {
  readonly zxid: Zxid
  readonly time: number
  /** The page's monotonic clock and its wall clock when the reply came. */
  readonly at: number
  readonly wall: number
}

/**
 * How long a reading is reused, in milliseconds. The page's monotonic clock supplies the time that
 * has passed since.
 */
const VALID_FOR = 60_000

const lastReading = (): { reading?: Reading } => ({})

/**
 * Returns the time by the dispatcher's clock, because the page's own clock may be wrong.
 *
 * The dispatcher uses the leader's clock, which timestamps every transaction. To read that clock,
 * this function writes to a node whose data is unused, and takes the node's new `mtime`. The
 * reading is reused for a minute, unless the dispatcher changes or this machine sleeps.
 *
 * With `mayEstimate`, it does not wait for a connection, but falls back on the page's clock.
 */
export async function dispatcherTime(
  context: QueueContext,
  paths: QueuePaths,
  mayEstimate = false,
): Promise<DispatcherTime> {
  const { client, clock, wallTime } = context
  // The node `ctl` is written at each election of a dispatcher.
  const ctl = await readNode(client, paths.ctl)
  const term = { zxid: ctl?.stat.mzxid ?? ZXID_NONE, at: ctl?.stat.mtime ?? 0 }
  const since = ({ at }: Reading): number => clock.now() - at
  // A monotonic clock may stop while the machine sleeps. The wall clock does not.
  const hasSlept = (reading: Reading): boolean => Math.abs(wallTime() - reading.wall - since(reading)) > 1000
  let reading = scopeOf(client).part(lastReading).reading
  if (reading === undefined || reading.zxid < term.zxid || since(reading) > VALID_FOR || hasSlept(reading)) {
    using waiting = new StopSignal()
    const { signal } = waiting
    if (mayEstimate) {
      if (client.state !== 'connected') return { now: wallTime(), term }
      client.onState(({ state }) => state === 'connected' || waiting.abort(), { signal })
    }
    try {
      const { mzxid, mtime } = await untilAnswered(client, (call) => client.setData(paths.keys, null, call), signal)
      reading = { zxid: mzxid, time: mtime, at: clock.now(), wall: wallTime() }
      scopeOf(client).part(lastReading).reading = reading
    } catch (error) {
      // A page that cannot write falls back on its own clock.
      if (!hasCode(error, 'NoAuth', 'QuotaExceeded', 'Aborted')) throw error
      return { now: wallTime(), term }
    }
  }
  // Round, because the monotonic clock has fractions of a millisecond, and the times that are
  // stored with tasks must be integers.
  return { now: Math.round(reading.time + since(reading)), term }
}

/** Returns the milliseconds that are left of a timed pause, or 0. `root` is the queue's node. */
export async function pauseLeft(root: NodeData | null, time: () => Promise<DispatcherTime>): Promise<number> {
  if (pausedFor(root) === 0) return 0
  const { now, term } = await time()
  return Math.max(0, pauseEnd(root, term) - now)
}
