/*
 * How a job is stored. It consists of ordinary tasks, and uses only fields that the previous
 * release keeps when it rewrites a record:
 *
 * - The head has the job's id. It is `done` from the start. Its result is `shared`, and its
 * progress
 *   is a JobHead.
 * - Each other task has one item, or a batch of consecutive ones, and its id says which. It runs
 *   `after` the head, so the head stays while it is open. Its `throttle` keeps its result.
 * - A batch that is done has the results of its first items, and their number as its progress. The
 *   transaction that completes it adds tasks for its other items, so each item is in exactly one task.
 *
 * job-writer.ts adds a job, job-tracker.ts reads it, and ../worker/attempt.ts runs its tasks.
 */
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { nonceOfCall } from '../records/call-order.ts'
import { hasRevisionLabel, markNonce } from '../records/capabilities.ts'
import type { TaskRecord } from '../records/task-record.ts'
import { NO_VALUE, type Value } from '../values/value.ts'

export const HEAD_NAME = 'tabkeeper:job'

/** The name of the `failure` of a task that waits for a job in its `after`. */
export const JOB_OPEN = 'JobOpen'

export interface JobHead {
  /** The name of the job's tasks. */
  readonly name: string
  /** How many items it has. Null: not all of them are stored. */
  readonly total: number | null
  /** The reason, if it was cancelled. */
  readonly cancelled?: string
}

/** Null: the record belongs to no head. */
export const headOf = (record: TaskRecord | null): JobHead | null =>
  record?.name === HEAD_NAME && typeof record.progress === 'object' ? (record.progress as JobHead | null) : null

/** The ids of a job's tasks begin with this. It differs for a later job with the same id. */
export const prefixOf = (job: string, head: TaskRecord): string => `${job}:${head.nonce.slice(0, 8)}:`

/** The parent of an ephemeral node for each job whose inputs a page is adding. */
export const WRITERS = '/tk/job-writers'
export const writerPath = (queue: string, job: string): string => `${WRITERS}/${queue}~${job}`

/** The items of one task. */
export interface ItemRange {
  readonly job: string
  readonly prefix: string
  readonly first: number
  /** More than 1 for a batch. */
  readonly count: number
}

export const idOfRange = ({ prefix, first, count }: Omit<ItemRange, 'job'>): string =>
  count === 1 ? `${prefix}${first}` : `${prefix}${first}-${count}`

/** Null: this cannot be the id of a job's task. */
export function parseRange(id: string): ItemRange | null {
  const [, prefix, job = '', first, count = 1] = /^((.+):[0-9a-f]{8}:)(\d{1,15})(?:-(\d{1,4}))?$/.exec(id) ?? []
  return prefix === undefined ? null : { job, prefix, first: Number(first), count: Number(count) }
}

/** Null: the task belongs to no job, whatever its id looks like. */
export function rangeOf(id: string, record: TaskRecord): ItemRange | null {
  const range = hasRevisionLabel(record.requires) ? parseRange(id) : null
  return range !== null && range.job === record.after[0] ? range : null
}

/** How many of its items a task accounts for. A batch that is done has passed the others on. */
export const ownItems = ({ count }: ItemRange, { state, progress }: TaskRecord): number =>
  count > 1 && state === 'done' ? Number(progress) : count

/** The text of an input as a batch has it. Null stands for undefined. */
export type ItemText = string | null

export const itemValue = (text: ItemText): Value => (text === null ? NO_VALUE : { kind: 'json', bytes: utf8(text) })

export const itemTexts = ({ bytes }: Value): readonly ItemText[] => JSON.parse(fromUtf8(bytes))

/**
 * The record for these items, from `first` on. `single` is that of any single item of the job. A
 * batch may fail and crash once more, because its second attempt only splits it.
 */
export function recordOfItems(single: TaskRecord, first: number, texts: readonly ItemText[]): TaskRecord {
  const nonce = markNonce(nonceOfCall(single.nonce.split('-', 1)[0] as string, first))
  if (texts.length === 1) return { ...single, nonce, value: itemValue(texts[0] as ItemText) }
  return { ...single, ...withSpare(single, 1), nonce, value: itemValue(JSON.stringify(texts)) }
}

/** The record of a single item, as it was before the batch had any attempt. */
export const singleOf = (batch: TaskRecord): TaskRecord => ({
  ...batch,
  ...withSpare(batch, -1),
  attempt: 0,
  unstarted: undefined,
  waitsAt: undefined,
  waitsFor: undefined,
  fails: 0,
  crashes: 0,
  delay: 0,
  log: [],
  failure: null,
  unfit: undefined,
  by: null,
})

const withSpare = ({ retry, maxCrashes }: TaskRecord, spare: number): Pick<TaskRecord, 'retry' | 'maxCrashes'> => ({
  retry: { ...retry, max: retry.max + spare },
  maxCrashes: maxCrashes + spare,
})
