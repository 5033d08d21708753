import { checkSignal, refuse } from '../client/arguments.ts'
import { CALL_OPTIONS } from '../client/call-options.ts'
import { checkOptions, type WrongNames } from '../client/known-options.ts'
import type { WaitOptions } from './deadline.ts'
import type { LossPolicy } from './hold.ts'

/** The options of calls that take a signal and nothing else. */
export const SIGNAL: typeof CALL_OPTIONS = CALL_OPTIONS

export const WAIT: WrongNames<WaitOptions> = { ...SIGNAL, timeout: 'timeoutMs ms deadline wait' }

/**
 * Checks options that may include a signal, and returns them. Call it before starting any work.
 * Throws BadArguments.
 */
export function checkWait<T extends { readonly signal?: AbortSignal | undefined }>(
  options: T,
  known: WrongNames<T>,
): T {
  checkSignal(checkOptions(options, known).signal)
  return options
}

/**
 * Throws BadArguments unless `callback` is a function. Call this before acquiring a lock or taking
 * an item for the callback.
 */
export function checkCallback(callback: unknown, argument = 'callback'): void {
  if (typeof callback !== 'function') throw refuse(argument, 'must be a function')
}

/** Throws BadArguments unless `value` is an integer within these bounds. */
export function checkWhole(value: number, argument: string, min: number, max: number = Number.MAX_SAFE_INTEGER): void {
  if (Number.isSafeInteger(value) && value >= min && value <= max) return
  const bounds = max === Number.MAX_SAFE_INTEGER ? `, ${min} or more` : ` from ${min} to ${max}`
  throw refuse(argument, `must be a whole number${bounds}`)
}

/** Returns the loss policy, or undefined for the default. Throws BadArguments. */
export function checkLossPolicy(policy: LossPolicy | undefined): LossPolicy | undefined {
  if (policy === undefined || policy === 'suspended' || policy === 'lost') return policy
  throw refuse('lossPolicy', 'must be "suspended" or "lost"')
}
