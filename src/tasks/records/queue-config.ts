import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { checkObject, refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { checkInteger, checkNumber, checkWord } from '../names.ts'

/**
 * At most `limit` tasks start within any `per` milliseconds. They may all start at once, and then
 * none does until the first of them is `per` milliseconds ago.
 */
export interface Rate {
  readonly limit: number
  readonly per: number
}

/** Limits of one group of a queue's tasks. */
export interface GroupLimits {
  /** How often its turn comes, compared with other groups. 0.001 to 1000; default 1. */
  readonly weight?: number
  /** How many of its tasks run at a time. 0 holds the group. Default: no limit. */
  readonly concurrency?: number
  readonly rate?: Rate
  /**
   * Its tasks run one after the other, and one that has begun comes before all others until it has
   * ended: while it waits for another attempt, the group waits, too. Not together with a
   * `concurrency` of more than 1. Default false.
   */
  readonly ordered?: boolean
}

/** Limits of a queue, which hold for all pages. They are stored in the queue's own node. */
export interface QueueConfig {
  /** No task is started. */
  readonly paused?: boolean
  /** How many tasks of the whole queue run at a time. Default: no limit. */
  readonly concurrency?: number
  readonly rate?: Rate
  /**
   * The limits of each group that `groups` does not name. Tasks without a group are one group, too.
   */
  readonly eachGroup?: GroupLimits
  readonly groups?: Readonly<Record<string, GroupLimits>>
  /**
   * While this number of tasks wait (for a worker, for their time or for other tasks), `add`
   * rejects with QueueFullError, and schedules add none. Pages learn the number about once a
   * second, so that somewhat more may be added. Default: no limit.
   */
  readonly maxPending?: number
  /**
   * How many tasks are kept that are done or were cancelled. Older ones are deleted, though not
   * within ten seconds of their end, nor while a task that waited for them has not ended. Default:
   * the latest 1000, and those of the last five minutes while all together have at most 32 MiB;
   * cancelled tasks whose input has files only for those five minutes.
   */
  readonly keep?: number
  /** The same for tasks that have failed. Default 1000. */
  readonly keepFailed?: number
  /**
   * Milliseconds for which an ended task is kept at most, but for ten seconds in any case. Default:
   * no limit.
   */
  readonly keepFor?: number
}

const COUNT_MAX: number = Number.MAX_SAFE_INTEGER
const YEAR: number = 366 * 24 * 3600 * 1000

const RATE: WrongNames<Rate> = { limit: 'max count', per: 'duration interval window' }
const GROUP: WrongNames<GroupLimits> = {
  weight: 'share priority',
  concurrency: 'parallel maxConcurrency',
  rate: 'rateLimit limiter',
  ordered: 'fifo strict keepOrder',
}
const CONFIG: WrongNames<QueueConfig> = {
  paused: 'pause isPaused',
  concurrency: 'parallel maxConcurrency',
  rate: 'rateLimit limiter',
  eachGroup: 'group perGroup',
  groups: 'groupLimits',
  maxPending: 'maxWaiting maxSize',
  keep: 'keepJobs removeOnComplete',
  keepFailed: 'removeOnFail',
  keepFor: 'keepAge ttl',
}

export type ConfigChange = { readonly [K in keyof QueueConfig]?: QueueConfig[K] | undefined }

/**
 * Warns of names that it does not know. For changes only: what is stored may come from a later
 * build.
 */
export function checkChange(change: ConfigChange): void {
  checkOptions(checkObject(change, 'config'), CONFIG as WrongNames<ConfigChange>)
  const { rate, eachGroup, groups } = change
  checkPart(rate, RATE, 'rate')
  checkLimits(eachGroup, 'eachGroup')
  for (const [name, limits] of Object.entries(groups ?? {})) checkLimits(limits, `groups.${name}`)
}

function checkLimits(limits: GroupLimits | undefined, argument: string): void {
  checkPart(limits, GROUP, argument)
  checkPart(limits?.rate, RATE, `${argument}.rate`)
}

/** If it is no object, `checkConfig` refuses it. */
function checkPart<T extends object>(part: T | undefined, known: WrongNames<T>, argument: string): void {
  if (typeof part === 'object' && part !== null) checkOptions(part, known, argument)
}

function checkRate(argument: string, rate: unknown): Rate {
  const { limit, per } = (rate ?? {}) as Partial<Rate>
  return {
    limit: checkInteger(`${argument}.limit`, limit, 1, 1_000_000),
    per: checkNumber(`${argument}.per`, per, 1, YEAR),
  }
}

function checkGroup(argument: string, limits: GroupLimits): GroupLimits {
  const { weight, concurrency, rate, ordered } = checkObject(limits, argument)
  if (ordered !== undefined && typeof ordered !== 'boolean')
    throw refuse(`${argument}.ordered`, 'must be true or false')
  if (ordered === true && concurrency !== undefined && concurrency > 1) {
    throw refuse(`${argument}.ordered`, 'does not go with a concurrency of more than 1')
  }
  // An ordered group is stored with a concurrency of 1, which the dispatcher enforces.
  if (ordered === true)
    return { ...checkGroup(argument, { ...limits, concurrency: concurrency ?? 1, ordered: false }), ordered }
  return {
    ...(weight === undefined ? {} : { weight: checkNumber(`${argument}.weight`, weight, 0.001, 1000) }),
    ...(concurrency === undefined
      ? {}
      : { concurrency: checkInteger(`${argument}.concurrency`, concurrency, 0, COUNT_MAX) }),
    ...(rate === undefined ? {} : { rate: checkRate(`${argument}.rate`, rate) }),
  }
}

/** Throws BadArguments, which names what is wrong. */
export function checkConfig(config: QueueConfig): QueueConfig {
  const { paused, concurrency, rate, eachGroup, groups, maxPending, keep, keepFailed, keepFor } = config
  if (paused !== undefined && typeof paused !== 'boolean') {
    throw refuse('paused', 'must be true or false')
  }
  if (typeof (groups ?? {}) !== 'object' || Array.isArray(groups)) throw refuse('groups', 'must be limits by name')
  const named = Object.entries(groups ?? {}).map(
    ([name, limits]) => [checkWord('groups', name), checkGroup(`groups.${name}`, limits)] as const,
  )
  return {
    ...(paused === undefined ? {} : { paused }),
    ...(concurrency === undefined ? {} : { concurrency: checkInteger('concurrency', concurrency, 0, COUNT_MAX) }),
    ...(rate === undefined ? {} : { rate: checkRate('rate', rate) }),
    ...(eachGroup === undefined ? {} : { eachGroup: checkGroup('eachGroup', eachGroup) }),
    ...(groups === undefined ? {} : { groups: Object.fromEntries(named) }),
    ...(maxPending === undefined ? {} : { maxPending: checkInteger('maxPending', maxPending, 1, COUNT_MAX) }),
    ...(keep === undefined ? {} : { keep: checkInteger('keep', keep, 0, COUNT_MAX) }),
    ...(keepFailed === undefined ? {} : { keepFailed: checkInteger('keepFailed', keepFailed, 0, COUNT_MAX) }),
    ...(keepFor === undefined ? {} : { keepFor: checkNumber('keepFor', keepFor, 0, 10 * YEAR) }),
  }
}

export const encodeConfig = (config: QueueConfig): Uint8Array<ArrayBuffer> => utf8(JSON.stringify(config))

/**
 * The stored configuration: without limits if there is none, or if another page wrote something
 * else.
 */
export function readConfig(bytes: Uint8Array | null): QueueConfig {
  if (bytes === null || bytes.length === 0) return {}
  try {
    return checkConfig(JSON.parse(fromUtf8(bytes)) as QueueConfig)
  } catch {
    return {}
  }
}

export const limitsOf = (config: QueueConfig, group: string): GroupLimits =>
  (Object.hasOwn(config.groups ?? {}, group) ? config.groups?.[group] : undefined) ?? config.eachGroup ?? {}

/** Is the queue paused, or does it limit which tasks may start or be added? */
export const hasLimits = (config: QueueConfig): boolean => limitsStarts(config) || config.maxPending !== undefined

/** True if only the dispatcher can decide when a task starts. Then nothing is prefetched. */
export const limitsStarts = ({ paused, concurrency, rate, eachGroup, groups }: QueueConfig): boolean =>
  paused === true || [concurrency, rate, eachGroup, groups].some((limit) => limit !== undefined)

/** Does the configuration limit how often tasks start? */
export const hasRate = ({ rate, eachGroup, groups = {} }: QueueConfig): boolean =>
  rate !== undefined || [eachGroup, ...Object.values(groups)].some((limits) => limits?.rate !== undefined)
