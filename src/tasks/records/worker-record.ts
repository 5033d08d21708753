import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import { isLabels, type Labels } from '../names.ts'
import { offerValuesLabel } from './capabilities.ts'

/** What a worker says about itself in its ephemeral node. */
export interface WorkerRecord {
  /** How many tasks it runs at a time; 0: it takes none now. */
  readonly slots: number
  readonly labels: Labels
  /** The task names that it has handlers for. */
  readonly names: readonly string[]
  /**
   * Grows when the worker may be fit again for tasks that it could not do for a time, because it
   * could not load its code for example: see unfit.ts. Left out: 0.
   */
  readonly edition?: number
  /** Left out: it gets leases only for free slots. The previous release leaves it out. */
  readonly pace?: WorkerPace | undefined
  /** Its handlers are idempotent, so two such workers may run one attempt concurrently. */
  readonly speculative?: boolean
  /** The browser whose files it can read without a transfer. */
  readonly browser?: string | undefined
}

/** What a worker has measured lately, in milliseconds. */
export interface WorkerPace {
  /** How long a handler takes; at least 1. */
  readonly duration: number
  /** How long a write and the files take. Without prefetch a slot is idle so long between tasks. */
  readonly lag: number
}

/** Milliseconds for which a prefetched lease waits for a slot, at most. */
export const PREFETCH_WAIT_MAX = 1000

/** Milliseconds for which an answered write proves a RunRight, counted from when it was sent. */
export const RIGHT_PROVEN_FOR = 1000

/**
 * True if prefetch gains 4 % or more at this pace, and the lag is short enough for the worker to
 * keep its RunRight.
 */
export const gainsByPrefetch = ({ duration, lag }: WorkerPace): boolean =>
  duration < 25 * lag && lag < 0.85 * RIGHT_PROVEN_FOR

function readPace(pace: unknown): Pick<WorkerRecord, 'pace'> {
  const { duration, lag } = Object(pace) as WorkerPace
  const isValid = Number.isSafeInteger(duration) && Number.isSafeInteger(lag) && duration >= 1 && lag >= 0
  return isValid ? { pace: { duration, lag } } : {}
}

export const SLOTS_MAX = 1024

export const encodeWorker = (worker: WorkerRecord): Uint8Array<ArrayBuffer> =>
  utf8(JSON.stringify({ v: 1, ...worker, labels: offerValuesLabel(worker.labels) }))

/** As `decodeWorker`, but a worker that takes no tasks if another page wrote something else. */
export function readWorker(bytes: Uint8Array | null): WorkerRecord {
  try {
    return decodeWorker(bytes)
  } catch {
    return { slots: 0, labels: {}, names: [] }
  }
}

/** Throws MarshallingError if another page wrote something else. */
export function decodeWorker(bytes: Uint8Array | null): WorkerRecord {
  try {
    const read = JSON.parse(fromUtf8(bytes ?? new Uint8Array(0))) as Partial<WorkerRecord>
    const { slots, labels, names, edition, pace, speculative, browser } = read
    const areSlotsValid = Number.isSafeInteger(slots) && (slots as number) >= 0 && (slots as number) <= SLOTS_MAX
    const areNamesValid = Array.isArray(names) && names.every((name) => typeof name === 'string')
    if (areSlotsValid && areNamesValid && isLabels(labels)) {
      return {
        slots: slots as number,
        labels,
        names,
        ...(Number.isSafeInteger(edition) ? { edition } : {}),
        ...(speculative === true ? { speculative } : {}),
        ...(typeof browser === 'string' ? { browser } : {}),
        ...readPace(pace),
      }
    }
  } catch (cause) {
    throw new KeeperError('MarshallingError', 'not a worker record', { cause })
  }
  throw new KeeperError('MarshallingError', 'not a worker record')
}
