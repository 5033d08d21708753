// Encodes a handler's checkpoint and progress for its task's record, within their size limits.
import { hasCode } from '../base/errors.ts'
import { warnOnce } from '../client/known-options.ts'
import { toJsonPart } from '../task-model/values/value.ts'
import { PROGRESS_DROPPED } from './runners/pool-message.ts'

const PROGRESS_BYTES: number = 4 * 1024
const CHECKPOINT_BYTES: number = 16 * 1024

/** Throws BadArguments or TooLarge if the state cannot be stored. */
export const checkpointPart = (state: unknown): unknown => toJsonPart('checkpoint', state, CHECKPOINT_BYTES)

/** Warns and returns null if the value is too large. Throws BadArguments if it cannot be stored. */
export function progressPart(value: unknown): { readonly part: unknown } | null {
  // Fast path: the items of a batch may report a number thousands of times.
  if (typeof value === 'number' && value > 0 && Number.isFinite(value)) return { part: value }
  try {
    return { part: toJsonPart('progress', value, PROGRESS_BYTES) }
  } catch (error) {
    if (!hasCode(error, 'TooLarge')) throw error
    warnOnce(PROGRESS_DROPPED)
    return null
  }
}
