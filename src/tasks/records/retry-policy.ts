import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames, warnOnce } from '../../client/known-options.ts'
import { checkInteger, checkNumber } from '../names.ts'

/** How failed attempts are repeated. */
export interface RetryOptions {
  /** How often a failed attempt may be repeated. Default 0. */
  readonly max?: number
  /** How long to wait before each repetition. A number is the `delay`. */
  readonly backoff?: number | BackoffOptions
}

export interface BackoffOptions {
  /**
   * `exponential` (the default): each delay is twice as long as the one before. `fixed`: it stays
   * the same.
   */
  readonly type?: 'fixed' | 'exponential'
  /** Milliseconds before the first repetition. Default 1000. */
  readonly delay?: number
  /**
   * Milliseconds at which an exponential delay stops growing. Default: 60 000, or `delay` if that
   * is longer.
   */
  readonly max?: number
  /**
   * Up to this share of the delay is added at random, so that tasks that have failed together do
   * not run again together. Default 0.2.
   */
  readonly jitter?: number
}

const RETRY: WrongNames<RetryOptions> = { max: 'attempts retries limit count', backoff: 'delay wait' }
const BACKOFF: WrongNames<BackoffOptions> = {
  type: 'strategy kind',
  delay: 'initial min base',
  max: 'maxDelay limit',
  jitter: 'random',
}

/**
 * As a task's record has it. Delays are in milliseconds; each is `growth` times as long as the one
 * before.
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
 * The policy for the option `retry`. `retry: 3` allows three more attempts, and `backoff: 5000` is
 * a delay of 5000 ms. Throws BadArguments, which names what is wrong.
 */
export function checkRetry(given: RetryOptions | number | undefined): RetryPolicy {
  const options: RetryOptions = typeof given === 'number' ? { max: given } : optionsOf(given, RETRY, 'retry')
  const { backoff: delayOrOptions } = options
  const backoff: BackoffOptions =
    typeof delayOrOptions === 'number' ? { delay: delayOrOptions } : optionsOf(delayOrOptions, BACKOFF, 'retry.backoff')
  const type: unknown = backoff.type ?? 'exponential'
  if (type !== 'fixed' && type !== 'exponential') throw refuse('retry.backoff.type', 'must be fixed or exponential')
  const delay = checkNumber('retry.backoff.delay', backoff.delay ?? 1000, 0, DAYS_24)
  const max = checkInteger('retry.max', options.max ?? 0, 0, 1_000_000)
  if (delayOrOptions && max === 0) warnOnce('the option retry.backoff has no effect, because retry.max is 0')
  if (backoff.max !== undefined && (type === 'fixed' || backoff.max < delay)) {
    const why = type === 'fixed' ? 'has no effect, because the type is fixed' : 'is less than its delay, which it cuts'
    warnOnce(`the option retry.backoff.max ${why}`)
  }
  return {
    max,
    growth: type === 'fixed' ? 1 : 2,
    delay,
    delayMax: checkNumber('retry.backoff.max', backoff.max ?? Math.max(60_000, delay), 0, DAYS_24),
    jitter: checkNumber('retry.backoff.jitter', backoff.jitter ?? 0.2, 0, 1),
  }
}

/** Null and false count as left out, because released programs may pass them. */
function optionsOf<T extends object>(given: T | undefined, known: WrongNames<T>, argument: string): Partial<T> {
  if (!given) return {}
  if (typeof given !== 'object' || Array.isArray(given)) {
    throw refuse(argument, `must be a number, or an object with ${Object.keys(known).join(', ')}`)
  }
  return checkOptions(given, known, argument)
}

/**
 * Milliseconds until the next attempt, after `fails` failures (1 or more). `random`, in [0, 1),
 * sets the random part.
 */
export function retryDelay(policy: RetryPolicy, fails: number, random: number): number {
  const grown = policy.delay * policy.growth ** Math.min(fails - 1, 60)
  const delay = Math.min(grown, policy.growth === 1 ? policy.delay : policy.delayMax)
  return Math.round(delay * (1 + policy.jitter * random))
}
