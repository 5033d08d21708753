// Decides how long a completed task retains its input, with which it can run again if the files of
// its result become unreachable.
import { hasFiles } from '../values/value.ts'
import { hasSpaceForLabel, withNeed } from './capabilities.ts'
import { entryOf, isJobPart, type QueueEntry } from './job-records.ts'
import { originOf } from './nonce.ts'
import type { TaskRecord } from './task-record.ts'

/** Where one file of a result is stored. */
export interface ResultPlace {
  readonly holders: readonly string[]
  /** True if one of the holders is a gateway. */
  readonly isLasting?: boolean
}

export const withoutInput = (done: TaskRecord): TaskRecord => ({ ...done, input: undefined, near: undefined })

/** False for a batch without space for the label with which it keeps its input after a split. */
export const canKeepInput = (entry: QueueEntry, record: TaskRecord): boolean =>
  entry.kind !== 'batch' || record.needs.includes('rerun') || hasSpaceForLabel(record)

/**
 * Takes a completed record that has its input, and returns it without the input unless that is
 * still needed. It is needed until each file of the result is in two browsers. A task outside a job
 * keeps it even then, unless a gateway has the files, or the adding browser does and the input
 * takes space.
 */
export function withNeededInput(id: string, done: TaskRecord, places: readonly ResultPlace[]): TaskRecord {
  const { input } = done
  if (input === undefined) return done
  const entry = entryOf(id, done)
  const isSafe = ({ holders, isLasting = false }: ResultPlace): boolean =>
    holders.length > 1 && (isJobPart(entry) || isLasting || (holders.includes(originOf(done) ?? '') && hasFiles(input)))
  if (places.every(isSafe)) return withoutInput(done)
  return entry.kind === 'batch' && entry.owned < entry.range.count ? withNeed(done, 'rerun') : done
}
