/*
 * Which workers cannot do a task although they have a handler for it: their page has the code of
 * another release, or cannot load its code. Such a worker gives the task back, and is named in the
 * task's record. Dispatchers do not give the task to it again.
 */
import { backoff } from '../../base/backoff.ts'
import type { TaskRecord } from './task-record.ts'

export interface UnfitWorker {
  /**
   * The worker's id: it cannot do the task at all. Or its id and edition, as `thisEdition` returns
   * them: it could not when its node had that `edition`.
   */
  readonly worker: string
  /** Why, in words; '' if the field would get too long. */
  readonly why: string
}

/** How many workers a record names. When there are more, the earliest are left out. */
const WORKERS_MAX = 32
/** Characters of one reason, and of all reasons together. */
const WHY_MAX = 200
const TEXT_MAX = 2000
/** Milliseconds, also for the longest of the delays, each of which is twice the one before. */
const DELAY = 1000
const DELAY_MAX = 30_000

/**
 * The name of a worker that may be able to do the task later, when its node has another edition.
 */
export const thisEdition = (wid: string, { edition = 0 }: { readonly edition?: number | undefined }): string =>
  `${wid}~${edition}`

/** Must the dispatcher not give the task to this worker? */
export const isUnfit = (
  unfit: readonly UnfitWorker[],
  wid: string,
  offer: { readonly edition?: number | undefined },
): boolean => unfit.some(({ worker }) => worker === wid || worker === thisEdition(wid, offer))

const widOf = (worker: string): string => worker.split('~', 1)[0] as string

/** The field, and the task's delay, after this worker has given the task back. */
export function withUnfit(
  { unfit = [], delay }: Pick<TaskRecord, 'unfit' | 'delay'>,
  { worker, why }: UnfitWorker,
): Required<Pick<TaskRecord, 'unfit' | 'delay'>> {
  const others = unfit.filter((known) => widOf(known.worker) !== widOf(worker))
  // A worker that is left out would get the task again, and then the next one that is left out.
  const mustWait = unfit.some((known) => known.worker === worker) || others.length >= WORKERS_MAX
  let left = TEXT_MAX
  const latestFirst = [{ worker, why }, ...others.toReversed()].slice(0, WORKERS_MAX).map((one) => {
    const text = one.why.slice(0, Math.min(WHY_MAX, left)).toWellFormed()
    left -= text.length
    return { worker: one.worker, why: text }
  })
  return {
    unfit: latestFirst.toReversed(),
    delay: mustWait ? Math.max(DELAY, backoff(delay, 1, DELAY_MAX)) : 0,
  }
}
