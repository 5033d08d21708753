// Validates the options of `queue.add`, and builds the *record* of a new task: the data of its
// znode. `refuse` creates a BadArguments error.

import { refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames, warnOnce } from '../../client/known-options.ts'
import { checkCallback, checkWait } from '../../recipes/arguments.ts'
import {
  checkBoolean,
  checkInteger,
  checkLabels,
  checkNumber,
  checkOneOf,
  checkTaskName,
  UNLIMITED,
} from '../../task-model/names.ts'
import { checkRetry } from '../../task-model/records/retry-policy.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import { checkId, storedTaskId } from '../../task-model/task-ids.ts'
import type { AddOptions, DedupOptions } from '../../task-model/task-types.ts'
import { encodeMeta } from '../../task-model/values/meta.ts'
import type { Value } from '../../task-model/values/value.ts'
import { checkDedup } from './deduplication.ts'

/** The options of `add`, each with names that callers may use by mistake, for a hint. */
const ADD: WrongNames<AddOptions> = {
  id: 'jobId taskId',
  meta: 'metadata info',
  priority: 'prio',
  delay: 'wait countdown',
  runAt: 'at eta when startAt',
  retry: 'retries attempts backoff maxRetries',
  maxCrashes: 'maxStalledCount',
  timeout: 'timeLimit',
  expires: 'ttl deadline',
  requires: 'labels requirements',
  affinity: 'sticky',
  group: 'groupId',
  after: 'dependsOn dependencies parents',
  onDepFail: 'onDependencyFailure',
  onDuplicate: 'duplicate',
  dedup: 'deduplication unique debounce throttle',
  signal: 'abortSignal abort',
  onProgress: 'progress onUploadProgress',
  waitForCopy: 'copies durable replicate',
}
const DEDUP: WrongNames<DedupOptions> = { key: 'id', mode: 'type', throttle: 'ttl' }

/** The fields of an item of `addAll`, with likely wrong names. */
export const ITEM: WrongNames<{ name?: unknown; input?: unknown; options?: unknown }> = {
  name: 'task',
  input: 'data payload',
  options: 'opts',
}

interface ScheduledTask {
  name: unknown
  input: unknown
  options?: unknown
  missed?: unknown
  overlap?: unknown
}

/** The fields of the task that is passed to `schedule`, with likely wrong names. */
export const SCHEDULED_TASK: WrongNames<ScheduledTask> = {
  name: 'task',
  input: 'data payload',
  options: 'opts',
  missed: 'misfire catchUp',
  overlap: 'concurrencyPolicy noOverlap protect',
}

/** Options that the tasks of a schedule cannot have, and why. */
const NOT_SCHEDULED = {
  id: 'each of its tasks has an id of its own, made of the schedule and the time',
  runAt: 'the schedule sets the start times',
  after: 'let the handler of the earlier task add the one that follows',
  dedup: "each of its times gives one task; overlap: 'skip' keeps a slow one from running twice at a time",
  onDuplicate: 'each of its times gives one task',
  signal: 'unschedule ends it',
  onProgress: 'its tasks have no files',
  waitForCopy: 'its tasks have no files',
} as const

export function checkAddOptions(options: AddOptions): AddOptions {
  checkOnProgress(checkWait(options, ADD))
  if (options.onDuplicate === 'reject' && options.id === undefined && options.dedup !== undefined)
    throw refuse(
      'onDuplicate',
      'concerns only the option id: dedup.mode decides what happens to a task with the same key',
    )
  warnOfContradictions(options)
  if (typeof options.dedup === 'object' && options.dedup !== null) checkOptions(options.dedup, DEDUP, 'dedup')
  return options
}

/**
 * Warns if one option makes another pointless. This is not an error, because the task still does
 * what its options say.
 */
function warnOfContradictions({
  id,
  delay = 0,
  timeout = 0,
  expires = 0,
  after,
  onDepFail,
  onDuplicate,
}: AddOptions): void {
  const limit = expires > 0 ? expires : Number.POSITIVE_INFINITY
  if (Number.isFinite(delay) && delay >= limit)
    warnOnce('the options delay and expires contradict each other: the task fails before it may start')
  if (Number.isFinite(timeout) && timeout > limit)
    warnOnce('the option timeout has no effect, because expires is shorter')
  if (onDepFail !== undefined && after === undefined) warnOnce('the option onDepFail has no effect without after')
  if (onDuplicate !== undefined && id === undefined) warnOnce('the option onDuplicate has no effect without id')
}

export function checkOnProgress({ onProgress }: { readonly onProgress?: unknown }): void {
  if (onProgress !== undefined) checkCallback(onProgress, 'onProgress')
}

/**
 * Validates the options of the tasks that a schedule adds. Throws BadArguments for an option that
 * scheduled tasks cannot have.
 */
export function checkTemplateOptions(options: AddOptions = {}): AddOptions {
  checkAddOptions(options)
  for (const name of Object.keys(NOT_SCHEDULED) as (keyof typeof NOT_SCHEDULED)[]) {
    if (options[name] !== undefined) throw refuse(name, `does not go with a schedule: ${NOT_SCHEDULED[name]}`)
  }
  return options
}

const DAYS_3650: number = 3650 * 24 * 3600 * 1000
/** The stored form of a missing `timeout` or `expires`. */
const NO_DEADLINE = 0

/**
 * Builds the record of a new task. Throws BadArguments, which names the invalid option. `value` is
 * the encoded input, and `series` identifies the caller (nonce.ts). `origin` is the browser to
 * which the files of the result should go.
 */
export const newRecord = (
  name: string,
  value: Value,
  series: string,
  options: AddOptions,
  origin?: string,
): TaskRecord => ({
  state: 'wait',
  name: checkTaskName('name', name),
  meta: encodeMeta(options.meta),
  series,
  isDebounced: options.dedup?.mode === 'debounce',
  waitsForCopy: checkWaitForCopy(options),
  priority: checkInteger('priority', options.priority ?? 0, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
  delay: checkNumber('delay', options.delay ?? 0, 0, DAYS_3650),
  attempt: 0,
  fails: 0,
  crashes: 0,
  retry: checkRetry(options.retry),
  maxCrashes: checkInteger('maxCrashes', options.maxCrashes ?? 3, 0, 1_000_000, UNLIMITED),
  timeout: checkNumber('timeout', options.timeout ?? 0, 0, DAYS_3650, NO_DEADLINE),
  requires: checkLabels('requires', options.requires ?? {}),
  needs: [],
  group: options.group === undefined ? '' : checkId('group', options.group),
  runAt: runAtOf(options),
  expires: checkNumber('expires', options.expires ?? 0, 0, DAYS_3650, NO_DEADLINE),
  after: checkAfter(options.after),
  onDepFail: checkOneOf('onDepFail', options.onDepFail, ['fail', 'run']) ?? 'fail',
  affinity: options.affinity === undefined ? '' : checkTaskName('affinity', options.affinity),
  dedup:
    options.dedup === undefined ? '' : storedTaskId(checkId('dedup.key', (options.dedup as DedupOptions | null)?.key)),
  retention: options.dedup === undefined ? 0 : checkDedup(options).throttle,
  progress: undefined,
  checkpoint: undefined,
  log: [],
  failure: null,
  // The run that last wrote the record: none yet.
  by: null,
  near: origin === undefined ? undefined : [origin],
  value,
})

/** Returns `runAt` in milliseconds since 1970, or 0 if it is not set. A past time is valid. */
function runAtOf({ runAt, delay }: AddOptions): number {
  if (runAt === undefined) return 0
  // `Number` would turn `true` and `[]` into times in 1970, and throw a TypeError for a symbol.
  if (typeof runAt === 'boolean' || typeof runAt === 'symbol' || Array.isArray(runAt)) {
    throw refuse('runAt', 'must be a Date, or milliseconds since 1970')
  }
  if (delay !== undefined) {
    throw refuse('runAt', 'and delay both say when the task may start: give one of them')
  }
  return checkNumber('runAt', Number(runAt), 0, Number.MAX_SAFE_INTEGER)
}

/** A task or job in `after`. A job's handle also has its stored id. */
type Dependency = string | { readonly id: string; readonly storedId?: string }

/** Returns the stored id of a dependency. Throws BadArguments. */
export const idOf = (one: Dependency): string =>
  storedTaskId(checkId('after', typeof one === 'string' ? one : (one?.storedId ?? one?.id)))

function checkAfter(after: AddOptions['after']): readonly string[] {
  if (after === undefined) return []
  if (!Array.isArray(after)) throw refuse('after', 'must be a list of tasks or jobs, such as [job]')
  return [...new Set(after.map(idOf))]
}

export const checkWaitForCopy = ({ waitForCopy = true }: Pick<AddOptions, 'waitForCopy'>): boolean =>
  checkBoolean('waitForCopy', waitForCopy)
