import { type ErrorCode, hasCode } from '../base/errors.ts'

/** Returns a rejection handler that returns null for these codes, and rethrows any other error. */
export const nullOn =
  (...codes: readonly ErrorCode[]) =>
  (error: unknown): null => {
    if (hasCode(error, ...codes)) return null
    throw error
  }
