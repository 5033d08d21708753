import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames, warnOnce } from '../../client/known-options.ts'
import { checkInteger, checkNumber, UNLIMITED } from '../names.ts'

/** How a task is retried after a failed attempt. */
export interface RetryOptions {
  /**
   * The maximum number of retries after the first attempt: 0 to 1,000,000, or `Infinity`.
   *
   * @defaultValue 0
   */
  readonly max?: number
  /**
   * How long to wait before each retry. A number is shorthand for `{ delay }`, in milliseconds.
   *
   * @defaultValue exponential backoff from 1000 ms
   */
  readonly backoff?: number | BackoffOptions
}

/** The delays between the attempts of a task. No finite delay option may exceed 24 days. */
export interface BackoffOptions {
  /**
   * `exponential` doubles the delay after each failure. `fixed` keeps it constant.
   *
   * @defaultValue `'exponential'`
   */
  readonly type?: 'fixed' | 'exponential'
  /**
   * The delay before the first retry, in milliseconds.
   *
   * @defaultValue 1000
   */
  readonly delay?: number
  /**
   * The upper limit of an exponential delay in milliseconds, before jitter is added, or `Infinity`.
   *
   * @defaultValue 60000, or `delay` if that is longer
   */
  readonly max?: number
  /**
   * The largest fraction of the delay that is added randomly, from 0 to 1. Jitter keeps tasks that
   * failed together from being retried together.
   *
   * @defaultValue 0.2
   */
  readonly jitter?: number
}

// These tables list the known options, each with wrong names that get a "did you mean" hint.
const RETRY: WrongNames<RetryOptions> = { max: 'attempts retries limit count', backoff: 'delay wait' }
const BACKOFF: WrongNames<BackoffOptions> = {
  type: 'strategy kind',
  delay: 'initial min base',
  max: 'maxDelay limit',
  jitter: 'random',
}

/**
 * The retry options as stored in a task's record. Delays are in milliseconds; each is `growth`
 * times the previous one.
 */
export interface RetryPolicy {
  readonly max: number
  readonly growth: 1 | 2
  readonly delay: number
  readonly delayMax: number
  readonly jitter: number
}

const DAYS_24: number = 24 * 24 * 3600 * 1000

/**
 * Converts the `retry` option to a policy. A plain number is the number of retries, and a plain
 * number for `backoff` is the first delay in milliseconds. Throws BadArguments, which names the
 * invalid option.
 */
export function checkRetry(given: RetryOptions | number | undefined): RetryPolicy {
  const options: RetryOptions = typeof given === 'number' ? { max: given } : optionsOf(given, RETRY, 'retry')
  const { backoff: delayOrOptions } = options
  const backoff: BackoffOptions =
    typeof delayOrOptions === 'number' ? { delay: delayOrOptions } : optionsOf(delayOrOptions, BACKOFF, 'retry.backoff')
  const type: unknown = backoff.type ?? 'exponential'
  if (type !== 'fixed' && type !== 'exponential') throw refuse('retry.backoff.type', 'must be fixed or exponential')
  const delay = checkNumber('retry.backoff.delay', backoff.delay ?? 1000, 0, DAYS_24)
  const max = checkInteger('retry.max', options.max ?? 0, 0, 1_000_000, UNLIMITED)
  if (delayOrOptions && max === 0) warnOnce('the option retry.backoff has no effect, because retry.max is 0')
  if (backoff.max !== undefined && (type === 'fixed' || backoff.max < delay)) {
    const why = type === 'fixed' ? 'has no effect, because the type is fixed' : 'is less than delay, and so caps it'
    warnOnce(`the option retry.backoff.max ${why}`)
  }
  return {
    max,
    growth: type === 'fixed' ? 1 : 2,
    delay,
    delayMax: checkNumber('retry.backoff.max', backoff.max ?? Math.max(60_000, delay), 0, DAYS_24, UNLIMITED),
    jitter: checkNumber('retry.backoff.jitter', backoff.jitter ?? 0.2, 0, 1),
  }
}

/**
 * Validates nested options. Null and false count as omitted, because existing applications may pass
 * them.
 */
function optionsOf<T extends object>(given: T | undefined, known: WrongNames<T>, argument: string): Partial<T> {
  if (!given) return {}
  if (typeof given !== 'object' || Array.isArray(given)) {
    throw refuse(argument, `must be a number, or an object with ${Object.keys(known).join(', ')}`)
  }
  return checkOptions(given, known, argument)
}

/**
 * Returns the milliseconds until the next attempt after `fails` failures (1 or more). `random`, in
 * [0, 1), determines the jitter.
 */
export function retryDelay(policy: RetryPolicy, fails: number, random: number): number {
  const grown = policy.delay * policy.growth ** Math.min(fails - 1, 60)
  const delay = Math.min(grown, policy.growth === 1 ? policy.delay : policy.delayMax)
  return Math.round(delay * (1 + policy.jitter * random))
}
