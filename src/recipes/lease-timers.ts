/**
 * A lease is a lock that lasts for a fixed duration, stored in a persistent node. It expires at the
 * node's `mtime` plus that duration, by the wall clock of the ensemble's leader.
 *
 * That clock can jump, so the page that holds the lease also runs a local timer. It records whether
 * the timer has fired in the *timer node*, an ephemeral child of the lease's node. Other pages use
 * both the leader's clock and the timer node to decide whether the lease has expired.
 *
 * The parameter `lease` is always the path of the lease's node.
 */
import { swallow } from '../base/debug.ts'
import type { Op, Stat } from '../client/api.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import type { NodeData } from '../client/retrying/nodes.ts'
import { untilAnswered } from '../client/retrying/retry.ts'
import { fromJson } from './json.ts'

/**
 * For this many milliseconds after a lease's end, the leader's clock alone can expire it, because
 * the holder's timer may just be late. See `isOver`.
 */
const TIMER_LATE_MAX = 2000
/** Browsers fire longer timers immediately, so a longer lease gets no timer. */
const TIMER_MAX: number = 2 ** 31 - 1

interface TimerState {
  /** The version of the lease's node that this timer belongs to. It counts for no other. */
  readonly version: number
  readonly hasFired: boolean
}

export const timerPath = (lease: string): string => `${lease}/timer`

/**
 * Returns the operations that replace the timer node, for the transaction that writes this version
 * of the lease. `old` is the existing timer node, if any.
 */
export function timerOps(lease: string, version: number, duration: number, old: NodeData | null): Op[] {
  const path = timerPath(lease)
  const data = JSON.stringify({ version, hasFired: false } satisfies TimerState)
  const remove: Op[] = old === null ? [] : [{ op: 'delete', path }]
  return duration > TIMER_MAX ? remove : [...remove, { op: 'create', path, data, mode: 'ephemeral' }]
}

/** Runs the timers of this page's leases, and decides whether any lease has expired. */
export class LeaseTimers {
  readonly #context: RecipeContext
  readonly #running = new Map<string, AbortController>()
  /** Leases that seem to begin in the future, with the time at which this page first saw them. */
  readonly #seen = new Map<string, { readonly version: number; readonly at: number }>()

  constructor(context: RecipeContext) {
    this.#context = context
  }

  /** Starts the local timer. Call it after the transaction with `timerOps` has committed. */
  start(lease: string, version: number, duration: number): void {
    const { client, clock } = this.#context
    this.#running.get(lease)?.abort()
    if (duration > TIMER_MAX) return
    const over = new AbortController()
    this.#running.set(lease, over)
    const cancel = clock.after(duration, () => {
      over.abort()
      const data = JSON.stringify({ version, hasFired: true } satisfies TimerState)
      const ops: Op[] = [
        { op: 'check', path: lease, version },
        { op: 'setData', path: timerPath(lease), data },
      ]
      // A failure is harmless: the lease was renewed, released or taken over, or the session has
      // ended.
      untilAnswered(client, () => client.multi(ops)).catch(swallow())
    })
    over.signal.addEventListener('abort', () => {
      cancel()
      this.#running.delete(lease)
    })
    client.onState(
      ({ state }) => {
        if (state === 'lost' || state === 'closed') over.abort()
      },
      { signal: over.signal },
    )
  }

  /**
   * True if the lease has expired. `now` is the leader's time, and `timer` the node at `timerPath`.
   */
  isOver(lease: string, { mtime, version }: Stat, duration: number, timer: NodeData | null, now: number): boolean {
    const state = fromJson(timer?.data ?? null) as Partial<TimerState> | null | undefined
    const late = now - (mtime + duration)
    // The timer node belongs to this version of the lease. The lease is over if the timer has
    // fired. It is also over if it has just ended by the leader's clock, because timers can be a
    // little late. But if it ended long ago by that clock and the timer has not fired, assume that
    // the clock was set forward, and treat the lease as valid.
    if (state?.version === version) return state.hasFired === true || (late >= 0 && late < TIMER_LATE_MAX)
    // There is no timer for this version, so the leader's clock decides.
    if (now >= mtime) {
      this.#seen.delete(lease)
      return late >= 0
    }
    // The lease seems to begin in the future, so the leader's clock was set back. With no timer
    // node to rely on, count the duration from when this page first saw the lease.
    const at = this.#context.clock.now()
    const seen = this.#seen.get(lease)
    if (seen?.version === version) return at - seen.at >= duration
    this.#seen.set(lease, { version, at })
    return false
  }
}
