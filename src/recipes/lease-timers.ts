/*
 * The leader's wall clock may be set, so a holder also measures its lease with its own timer. It
 * keeps an ephemeral child of the lease's node, which says whether that timer has fired.
 */
import type { Op, Stat } from '../client/api.ts'
import type { RecipeContext } from './context.ts'
import { fromJson } from './json.ts'
import type { NodeData } from './nodes.ts'
import { untilAnswered } from './retry.ts'

/** So many milliseconds after a lease's end by the leader's clock, the holder's timer may be late. */
const TIMER_LATE_MAX = 2000
/** Browsers fire longer timers immediately. Such a lease has none. */
const TIMER_MAX: number = 2 ** 31 - 1

interface TimerState {
  /** The version of the lease's node. The previous release takes leases without writing a timer. */
  readonly version: number
  readonly hasFired: boolean
}

export const timerPath = (lease: string): string => `${lease}/timer`

/** Replaces the timer's node, in the transaction that takes this version of the lease. */
export function timerOps(lease: string, version: number, duration: number, old: NodeData | null): Op[] {
  const path = timerPath(lease)
  const data = JSON.stringify({ version, hasFired: false } satisfies TimerState)
  const remove: Op[] = old === null ? [] : [{ op: 'delete', path }]
  return duration > TIMER_MAX ? remove : [...remove, { op: 'create', path, data, mode: 'ephemeral' }]
}

/** The timers of one page's leases, and what it has seen of other leases. */
export class LeaseTimers {
  readonly #context: RecipeContext
  readonly #running = new Map<string, AbortController>()
  /** Leases that seem to begin in the future, with the time at which this page first saw them. */
  readonly #seen = new Map<string, { readonly version: number; readonly at: number }>()

  constructor(context: RecipeContext) {
    this.#context = context
  }

  /** Call it after the transaction with `timerOps` has committed. */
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
      // It fails if the lease was renewed, released or taken, or if the session has ended.
      untilAnswered(client, () => client.multi(ops)).catch(() => undefined)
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

  /** `now`: the leader's clock. `timer`: the node at `timerPath`. */
  isOver(lease: string, { mtime, version }: Stat, duration: number, timer: NodeData | null, now: number): boolean {
    const state = fromJson(timer?.data ?? null) as Partial<TimerState> | null | undefined
    const late = now - (mtime + duration)
    // A timer that still runs long after the end shows that the leader's clock was set forward.
    if (state?.version === version) return state.hasFired === true || (late >= 0 && late < TIMER_LATE_MAX)
    if (now >= mtime) {
      this.#seen.delete(lease)
      return late >= 0
    }
    // The clock was set back and the holder is gone, so the lease lasts its duration from now.
    const at = this.#context.clock.now()
    const seen = this.#seen.get(lease)
    if (seen?.version === version) return at - seen.at >= duration
    this.#seen.set(lease, { version, at })
    return false
  }
}
