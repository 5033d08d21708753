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
    const { slots, labels, names, edition } = JSON.parse(fromUtf8(bytes ?? new Uint8Array(0))) as Partial<WorkerRecord>
    const areSlotsValid = Number.isSafeInteger(slots) && (slots as number) >= 0 && (slots as number) <= SLOTS_MAX
    const areNamesValid = Array.isArray(names) && names.every((name) => typeof name === 'string')
    if (areSlotsValid && areNamesValid && isLabels(labels)) {
      return { slots: slots as number, labels, names, ...(Number.isSafeInteger(edition) ? { edition } : {}) }
    }
  } catch (cause) {
    throw new KeeperError('MarshallingError', 'not a worker record', { cause })
  }
  throw new KeeperError('MarshallingError', 'not a worker record')
}
