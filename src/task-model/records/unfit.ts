/*
 * A worker is *unfit* for a task if it has the handler but cannot run the task, for example because
 * its page cannot load its code. The worker gives the task back, and adds itself to the list
 * `unfit` in the task's record (the data of its znode). Dispatchers then no longer assign the task
 * to that worker.
 *
 * If the problem is temporary, the entry also has the worker's *edition*, a counter in the worker's
 * znode. The worker increments the counter when it wants to try again, and the entry then no longer
 * applies.
 *
 * The list also counts the guests that were lost while they had the task, because its input may be
 * what crashes them. After GUEST_LOSSES_MAX losses, all guests are unfit.
 */
import { backoff } from '../../base/backoff.ts'
import type { Labels } from '../names.ts'
import { withoutMiddle } from './failure.ts'
import type { TaskRecord } from './task-record.ts'

export interface UnfitWorker {
  /**
   * The worker's id if it is permanently unfit, `thisEdition(…)` if it is unfit only in that
   * edition, or `lostGuest(…)`.
   */
  readonly worker: string
  /** A human-readable reason; '' if the reasons together would exceed TEXT_MAX. */
  readonly why: string
  /** True if the task's `setup` has been failing at that worker for so long that it may fail. */
  readonly isLasting?: true | undefined
}

/** The maximum number of workers in a record. Beyond that, the oldest entries are dropped. */
const WORKERS_MAX = 32
/** Character limits for one reason and for all reasons together. */
const WHY_MAX = 200
const TEXT_MAX = 2000
/** The first and the longest delay of the exponential backoff in `withUnfit`, in milliseconds. */
const DELAY = 1000
const DELAY_MAX = 30_000

/**
 * Returns the value of `UnfitWorker.worker` for the worker with the id `wid`, if it is unfit only
 * until its edition changes.
 */
export const thisEdition = (wid: string, { edition = 0 }: { readonly edition?: number | undefined }): string =>
  `${wid}~${edition}`

export const GUEST_LOSSES_MAX = 3
const LOST = '~lost'
export const KEPT_FROM_GUESTS =
  "kept from guests, because three were lost while they ran it: it needs a member's worker"

/** Returns the value of `UnfitWorker.worker` for the worker `wid`, whose guest was lost. */
export const lostGuest = (wid: string): string => wid + LOST

export const guestLosses = (unfit: readonly UnfitWorker[] = []): number =>
  unfit.filter(({ worker }) => worker.endsWith(LOST)).length

export const isKeptFromGuests = (unfit?: readonly UnfitWorker[]): boolean => guestLosses(unfit) >= GUEST_LOSSES_MAX

export const isGuest = ({ labels }: { readonly labels?: Labels }): boolean => labels?.['guest'] === true

/**
 * True if the dispatcher must not assign the task to the worker `wid`. `offer` is the data of that
 * worker's znode.
 */
export const isUnfit = (
  unfit: readonly UnfitWorker[],
  wid: string,
  offer: { readonly edition?: number | undefined; readonly labels?: Labels },
): boolean =>
  unfit.some(({ worker }) => worker === wid || worker === thisEdition(wid, offer) || worker === lostGuest(wid)) ||
  (isGuest(offer) && isKeptFromGuests(unfit))

export const widOf = (worker: string): string => worker.split('~', 1)[0] as string

/** Returns the record's new `unfit` and `delay` after this worker has returned the task. */
export function withUnfit(
  { unfit = [], delay }: Pick<TaskRecord, 'unfit' | 'delay'>,
  added: UnfitWorker,
): Required<Pick<TaskRecord, 'unfit' | 'delay'>> {
  const { worker } = added
  const others = unfit.filter((known) => widOf(known.worker) !== widOf(worker))
  // Normally the list keeps the task away from unfit workers, so the task needs no delay. In two
  // cases it does not, and only a backoff prevents a busy loop: this worker got the task although
  // it was listed, or the list is full, so that a worker is dropped from it and can get the task
  // again.
  const mustWait = unfit.some((known) => known.worker === worker) || others.length >= WORKERS_MAX
  let left = TEXT_MAX
  const latestFirst = [added, ...others.toReversed()].slice(0, WORKERS_MAX).map((one) => {
    const text = withoutMiddle(one.why, Math.min(WHY_MAX, left)).toWellFormed()
    left -= text.length
    return { ...one, why: text }
  })
  return {
    unfit: latestFirst.toReversed(),
    delay: mustWait ? Math.max(DELAY, backoff(delay, 1, DELAY_MAX)) : 0,
  }
}
