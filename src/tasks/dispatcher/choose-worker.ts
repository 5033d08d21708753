import { fnv1a } from '../../recipes/hash.ts'
import type { Labels } from '../names.ts'
import { isUnfit, type UnfitWorker } from '../records/unfit.ts'
import type { Failures } from './failures.ts'

/** What the choice of a worker depends on. */
export interface WorkerLoad {
  readonly wid: string
  readonly slots: number
  readonly labels: Labels
  readonly names: ReadonlySet<string>
  /** See WorkerRecord. */
  readonly edition: number
  readonly browser?: string | undefined
  /** Leases in its mailbox. */
  readonly used: number
  /** Its measured speed: 1 is the mean of all workers, 2 is twice as fast. */
  readonly speed: number
  /** By the name of the tasks; missing where none has failed. */
  readonly failures: ReadonlyMap<string, Pick<Failures, 'row' | 'restsUntil'>>
  /**
   * The number of the latest assignment that it got. The worker that has waited longest has the
   * smallest.
   */
  readonly served: number
}

export interface Demand {
  readonly name: string
  readonly requires: Labels
  /** The workers that cannot do the task, although they have its handler. */
  readonly unfit: readonly UnfitWorker[]
}

/** Has the worker the handler and the labels? */
export const isSuitable = (
  worker: Pick<WorkerLoad, 'names' | 'labels'>,
  demand: Pick<Demand, 'name' | 'requires'>,
): boolean =>
  worker.names.has(demand.name) && Object.entries(demand.requires).every(([key, label]) => worker.labels[key] === label)

/** Can the worker do the task, as far as is known, when it has a free slot? */
export const canDo = (worker: WorkerLoad, demand: Demand): boolean =>
  worker.slots > 0 && isSuitable(worker, demand) && !isUnfit(demand.unfit, worker.wid, worker)

/** What else matters of the task. */
interface Wishes {
  /** '': none. */
  readonly affinity?: string
  /** The browsers that have the task's files, the preferred one first. */
  readonly near?: readonly string[] | undefined
  /** The worker that gets the task only if there is no other one; '': none. */
  readonly avoid?: string
  /** Milliseconds on the leader's clock. */
  readonly now?: number
  /** True for a worker that is not to get the task although it has a free slot. */
  readonly skips?: (worker: WorkerLoad) => boolean
}

/** Lower for a worker that has the task's files; infinite for one that must fetch them. */
export function distanceOf({ browser }: Pick<WorkerLoad, 'browser'>, near: Wishes['near']): number {
  const at = browser === undefined ? -1 : (near?.indexOf(browser) ?? -1)
  return at < 0 ? Number.POSITIVE_INFINITY : at
}

const NO_FAILURES = { row: 0, restsUntil: 0 }

/**
 * Where more suitable workers than this are free, only so many are compared. So thousands of them
 * do not make the choice slow.
 */
const COMPARED_MAX = 64

/**
 * The worker for a task, or null if none is free. Tasks of one `affinity` go to the suitable worker
 * with the highest hash of affinity and worker (rendezvous hashing). Other tasks, and those for
 * which that worker has no free slot, go to a worker that has their files, else to the one with the
 * most free slots, weighted by speed and by failures in a row, and among equals to the one that has
 * waited longest. A worker that rests after its failures, or that the task avoids, gets it only if
 * there is no other one, be that free or not. `open`: at least those of the workers that have a
 * free slot.
 */
export function chooseWorker<W extends WorkerLoad>(
  workers: Iterable<W>,
  demand: Demand,
  { affinity = '', near, avoid = '', now = 0, skips }: Wishes = {},
  open = workers,
): W | null {
  const failuresOf = ({ failures }: W) => failures.get(demand.name) ?? NO_FAILURES
  const isLast = (worker: W): boolean => {
    const { restsUntil } = failuresOf(worker)
    // After a rest it gets one task at a time, until it has done one.
    return worker.wid === avoid || restsUntil > now || (restsUntil > 0 && worker.used > 0)
  }
  let best: W | null = null
  let bestScore = 0
  let bestDistance = Number.POSITIVE_INFINITY
  let preferred: W | null = null
  let preferredHash = -1
  let compared = 0
  let lastResort: W | null = null
  let lastResortScore = 0
  for (const worker of affinity === '' ? open : workers) {
    if (!canDo(worker, demand)) continue
    const free = worker.slots - worker.used
    const score = (free * worker.speed) / 2 ** Math.min(failuresOf(worker).row, 10)
    if (isLast(worker)) {
      if (free >= 1 && score > lastResortScore) {
        lastResort = worker
        lastResortScore = score
      }
      continue
    }
    if (affinity !== '') {
      const hash = fnv1a(`${affinity}\n${worker.wid}`)
      if (hash > preferredHash || (hash === preferredHash && worker.wid < (preferred?.wid ?? ''))) {
        preferred = worker
        preferredHash = hash
      }
    }
    if (free < 1 || skips?.(worker)) continue
    const distance = distanceOf(worker, near)
    const isBetter = score > bestScore || (score === bestScore && worker.served <= (best?.served ?? 0))
    if (distance < bestDistance || (distance === bestDistance && isBetter)) {
      best = worker
      bestDistance = distance
      bestScore = score
    }
    if (++compared === COMPARED_MAX && affinity === '') break
  }
  if (preferred !== null && preferred.used < preferred.slots) return preferred
  if (best !== null || lastResort === null) return best
  for (const worker of workers) if (canDo(worker, demand) && !isLast(worker)) return null
  return lastResort
}
