// Decides how long a completed task retains its input, with which it can run again if the files of
// its result become unreachable.
import { hasFiles } from '../values/value.ts'
import { hasSpaceForLabels, withNeed } from './capabilities.ts'
import { entryOf, isJobPart } from './job-records.ts'
import { originOf } from './nonce.ts'
import type { TaskRecord } from './task-record.ts'

/** Where one file of a result is stored. */
export interface ResultPlace {
  readonly holders: readonly string[]
  /** True if one of the holders is a gateway. */
  readonly isLasting?: boolean
}

/**
 * Takes a completed record that has its input, and returns it without the input unless that is
 * still needed. An item needs it until each file of its result is in two browsers. The adding
 * browser alone suffices if `isInputOnlyHere`, because the input would be lost with the result. A
 * task outside a job needs it unless a gateway has the files, or the adding browser does and the
 * input takes space.
 */
export function withNeededInput(
  id: string,
  done: TaskRecord,
  places: readonly ResultPlace[],
  isInputOnlyHere = false,
): TaskRecord {
  const { input } = done
  if (input === undefined) return done
  const entry = entryOf(id, done)
  const isSafe = ({ holders, isLasting = false }: ResultPlace): boolean => {
    const isAtOrigin = holders.includes(originOf(done) ?? '')
    return isJobPart(entry)
      ? (isAtOrigin && isInputOnlyHere) || holders.length > 1
      : isLasting || (isAtOrigin && hasFiles(input))
  }
  const without = { ...done, input: undefined, near: undefined }
  if (places.every(isSafe)) return without
  if (entry.kind !== 'batch' || entry.owned === entry.range.count) return done
  return done.needs.includes('rerun') || hasSpaceForLabels(done) ? withNeed(done, 'rerun') : without
}
