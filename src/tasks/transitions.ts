/*
 * The steps in the life of a task, each as the operations of one `multi`, which is applied as a
 * whole or not at all. The page that adds a task (queue/), the dispatcher (dispatcher/) and the
 * task workers (worker/) change a queue by these steps. What they write is defined in records/ and
 * values/. Some changes are not among the steps, but follow the same rules:
 *
 * - A cancellation just writes the record (queue/task-handle.ts). So does a newer task that
 *   replaces an older one (queue/deduplication.ts, dispatcher/schedule-runner.ts).
 * - `runNow` writes the record without its delay, and a job deletes its own tasks (jobs/job.ts).
 * - A retry by hand may take away the lease of a cancelled run (queue/task-handle.ts).
 * - A page of the previous release may create a lease together with a task of its own.
 *
 * That no task is lost, and that none completes twice, rests on these rules:
 *
 * 1. A transaction that deletes a lease also writes the task's record, unless the task has ended
 *    already. The record then says how the task has ended, or that it waits for another attempt. If
 *    the lease is gone, the transaction is refused. So a run that has lost its lease cannot
 *    complete the task.
 * 2. No lease comes back. Its name has the number of the attempt, and a task that can run again has
 *    a higher number than its last lease had. A task is not deleted while it has a lease, because
 *    another task with the same id would count its attempts from 0.
 * 3. Each write of a record names the version that it was made from. So no step undoes one that it
 *    does not know of, such as a cancellation.
 * 4. Only one dispatcher grants leases. Each election raises the version of `ctl`, and each step of
 *    a dispatcher begins with a check of that version: the fence.
 * 5. A lease is given to a worker whose node is as the dispatcher knows it, so that none reaches a
 *    worker that closes. A lease is taken away only if the worker's node is gone, if the
 *    dispatcher ends the attempt, if it was prefetched and has not started, or if a cancelled task
 *    is retried before its worker has stopped.
 * 6. A speculative run has no lease of its own. It competes for that of the first run, so by rule 1
 *    only one of the two completes the task.
 */
import { fromUtf8 } from '../base/bytes.ts'
import { type ErrorCode, KeeperError } from '../base/errors.ts'
import type { Op } from '../client/api.ts'
import type { Assign } from './dispatcher/assignment.ts'
import type { QueuePaths, Speculation, TaskLease } from './queue-paths.ts'
import { replacedBy } from './records/replaced.ts'
import { retryDelay } from './records/retry-policy.ts'
import { encodeSchedule, type Schedule } from './records/schedule.ts'
import { encodeRecord, type RecordState, type TaskFailure, type TaskRecord } from './records/task-record.ts'
import { type UnfitWorker, withUnfit } from './records/unfit.ts'
import { encodeWorker, type WorkerRecord } from './records/worker-record.ts'
import { awaited, type TaskFacts } from './task-facts.ts'
import { NO_VALUE, type Value } from './values/value.ts'

/**
 * Refused if the node exists. ZooKeeper has no check for that, so these operations create the node
 * and delete it again.
 */
const absent = (path: string): readonly Op[] => [
  { op: 'create', path },
  { op: 'delete', path },
]

/** Refused if another dispatcher has been elected since. `term` is the version of `ctl`. */
export const fence = (paths: QueuePaths, term: number): Op => ({ op: 'check', path: paths.ctl, version: term })

/**
 * Makes this session's dispatcher the one in charge. Its term is the new version of `ctl`. Refused
 * if another one is in charge. With `depose` it takes over from that one, and is refused if there
 * is none.
 */
export const elect = (paths: QueuePaths, nonce: string, depose: boolean): readonly Op[] => [
  { op: 'setData', path: paths.ctl, data: nonce },
  ...(depose ? [{ op: 'delete', path: paths.lead } as const] : []),
  { op: 'create', path: paths.lead, data: nonce, mode: 'ephemeral' },
]

export const resign = (paths: QueuePaths, term: number): readonly Op[] => [
  fence(paths, term),
  { op: 'delete', path: paths.lead },
]

export const submit = (paths: QueuePaths, id: string, record: Uint8Array): Op => ({
  op: 'create',
  path: paths.record(id),
  data: record,
})

/** Adds the tasks of a schedule, by their ids, and writes the schedule with its next time. */
export const fire = (
  paths: QueuePaths,
  term: number,
  sid: string,
  version: number,
  after: Schedule,
  tasks: readonly string[],
): readonly Op[] => [
  fence(paths, term),
  { op: 'setData', path: paths.schedule(sid), data: encodeSchedule(after), version },
  ...tasks.map((id) => submit(paths, id, encodeRecord(after.template))),
]

/** The data of a lease is empty while its task runs, or one of these. */
const PREFETCHED = 'prefetched'
const STOP = 'stop'

type LeaseData = Uint8Array | null | undefined

/** True if the lease was given before a slot was free, and its worker has not started it. */
export const isPrefetched = (data: LeaseData): boolean => data != null && fromUtf8(data) === PREFETCHED

/** True if the lease's worker must stop the run. */
export const isStopped = (data: LeaseData): boolean => data != null && data.length > 0 && !isPrefetched(data)

/**
 * Assigns tasks to workers. Either all leases are prefetched or none. The event of a new lease does
 * not bring its data, so a write of the mailbox announces prefetched ones to their worker.
 */
export const assign = (paths: QueuePaths, term: number, assigns: readonly Assign[]): readonly Op[] => [
  fence(paths, term),
  ...oncePerWorker(assigns).flatMap(({ wid, workerVersion, isPrefetched }): readonly Op[] => [
    { op: 'check', path: paths.worker(wid), version: workerVersion },
    ...(isPrefetched ? [{ op: 'setData', path: paths.mailbox(wid), data: null } as const] : []),
  ]),
  ...assigns.flatMap(({ id, wid, attempt, taskVersion, isPrefetched }): readonly Op[] => [
    { op: 'check', path: paths.record(id), version: taskVersion },
    { op: 'create', path: paths.lease(wid, id, attempt), ...(isPrefetched ? { data: PREFETCHED } : {}) },
  ]),
]

/** The first assignment of each worker. */
function oncePerWorker(assigns: readonly Assign[]): readonly Assign[] {
  const seen = new Set<string>()
  return assigns.filter(({ wid }) => !seen.has(wid) && seen.add(wid))
}

/**
 * The assignment at which a refused `assign` has failed, by the index of the operation, and whether
 * it failed because the lease could not be created. `at` is undefined, and `isLeaseRefused` means
 * nothing, if the operation was one that the caller had added at the end.
 */
export function refusedAssign(
  assigns: readonly Assign[],
  index: number,
): { readonly at: Assign | undefined; readonly isLeaseRefused: boolean } {
  const workers = oncePerWorker(assigns)
  const opsPerWorker = assigns[0]?.isPrefetched ? 2 : 1
  const rest = index - 1 - workers.length * opsPerWorker
  if (rest < 0) {
    return { at: workers[Math.floor((index - 1) / opsPerWorker)], isLeaseRefused: (index - 1) % opsPerWorker === 1 }
  }
  return { at: assigns[rest >> 1], isLeaseRefused: rest % 2 === 1 }
}

/** Deletes the lease. Refused if it is gone. */
const consume = (paths: QueuePaths, lease: TaskLease): Op => ({
  op: 'delete',
  path: paths.lease(lease.wid, lease.id, lease.attempt),
})

/** Writes the record. A failed task also gets a node among the dead letters. */
const rewrite = (paths: QueuePaths, id: string, version: number, record: TaskRecord): readonly Op[] => [
  { op: 'setData', path: paths.record(id), data: encodeRecord(record), version },
  ...(record.state === 'failed' ? [{ op: 'create', path: paths.deadLetter(id) } as const] : []),
]

/** Adds a task for items that a batch passes on. It may have failed in the batch already. */
export const passOn = (paths: QueuePaths, id: string, record: TaskRecord): readonly Op[] => [
  submit(paths, id, encodeRecord(record)),
  ...rewrite(paths, id, 0, record).slice(1),
]

/**
 * Ends a run: with the handler's result or error, or by giving the task back. `also` are the
 * operations that the handler wants committed with its result.
 */
export const settleRun = (
  paths: QueuePaths,
  lease: TaskLease,
  version: number,
  record: TaskRecord,
  also: readonly Op[],
): readonly Op[] => [consume(paths, lease), ...rewrite(paths, lease.id, version, record), ...also]

/** Records that a prefetched lease starts. Refused if it was stopped or recalled. */
export const start = (paths: QueuePaths, lease: TaskLease): readonly Op[] => [
  { op: 'setData', path: paths.lease(lease.wid, lease.id, lease.attempt), data: null, version: 0 },
]

/** Takes a prefetched lease back. Refused if it has started, because that raises its version. */
export const recall = (
  paths: QueuePaths,
  term: number,
  lease: TaskLease,
  version: number,
  record: TaskRecord,
): readonly Op[] => [
  fence(paths, term),
  { op: 'delete', path: paths.lease(lease.wid, lease.id, lease.attempt), version: 0 },
  ...rewrite(paths, lease.id, version, unstartedRecord(record)),
]

/**
 * Asks for a speculative run. The node is ephemeral, because the next dispatcher may be of the
 * previous release, which would never delete it.
 */
export const speculate = (paths: QueuePaths, term: number, speculation: Speculation): readonly Op[] => [
  fence(paths, term),
  { op: 'check', path: paths.worker(speculation.wid), version: -1 },
  { op: 'create', path: paths.speculation(speculation), mode: 'ephemeral' },
]

/** Deletes the lease of a run whose task has ended otherwise. */
export const dropLease = (paths: QueuePaths, lease: TaskLease): readonly Op[] => [consume(paths, lease)]

/** Takes the lease away from a worker that is gone. The task waits again, or has failed. */
export const revoke = (
  paths: QueuePaths,
  term: number,
  lease: TaskLease,
  version: number,
  record: TaskRecord,
): readonly Op[] => [
  fence(paths, term),
  ...absent(paths.worker(lease.wid)),
  consume(paths, lease),
  ...rewrite(paths, lease.id, version, record),
]

/**
 * Ends an attempt that took too long, or a task that has expired or waits for one that has failed.
 */
export const end = (
  paths: QueuePaths,
  term: number,
  id: string,
  lease: TaskLease | null,
  version: number,
  record: TaskRecord,
): readonly Op[] => [
  fence(paths, term),
  ...(lease === null ? [] : [consume(paths, lease)]),
  ...rewrite(paths, id, version, record),
]

/** Stores progress, log and checkpoint of a run, while it has its lease. */
export const report = (paths: QueuePaths, lease: TaskLease, version: number, record: TaskRecord): readonly Op[] => [
  { op: 'check', path: paths.lease(lease.wid, lease.id, lease.attempt), version: -1 },
  ...rewrite(paths, lease.id, version, record),
]

/**
 * Lets a task wait again that has ended: `before` is its state until now. It
 * takes its deduplication key again: `keyVersion` is the version of the key's node, null if there
 * is none. The node is written even if it names this task already. So if another page is adding a
 * task with this key, because this one had failed, its transaction is refused, and it reads the key
 * again.
 */
export const revive = (
  paths: QueuePaths,
  id: string,
  before: RecordState,
  version: number,
  record: TaskRecord,
  keyVersion: number | null,
): readonly Op[] => [
  ...rewrite(paths, id, version, record),
  ...(before === 'failed' ? [{ op: 'delete', path: paths.deadLetter(id) } as const] : []),
  ...awaited(record).map((dependency): Op => ({ op: 'check', path: paths.record(dependency), version: -1 })),
  ...(record.dedup === '' ? [] : [takeKey(paths.key(record.dedup), id, keyVersion)]),
]

const takeKey = (path: string, id: string, version: number | null): Op =>
  version === null ? { op: 'create', path, data: id } : { op: 'setData', path, data: id, version }

/** Takes the lease away from a worker that is gone, if the task has ended or does not exist. */
export const revokeEnded = (paths: QueuePaths, term: number, lease: TaskLease): readonly Op[] => [
  fence(paths, term),
  ...absent(paths.worker(lease.wid)),
  consume(paths, lease),
]

/** Makes a worker stop a run. */
export const stop = (paths: QueuePaths, term: number, lease: TaskLease): readonly Op[] => [
  fence(paths, term),
  { op: 'setData', path: paths.lease(lease.wid, lease.id, lease.attempt), data: STOP },
]

/** Makes a worker known, with an empty mailbox. */
export const register = (paths: QueuePaths, wid: string, worker: WorkerRecord): readonly Op[] => [
  { op: 'create', path: paths.mailbox(wid) },
  { op: 'create', path: paths.worker(wid), data: encodeWorker(worker), mode: 'ephemeral' },
]

/** Refused with NotEmpty while there are leases. */
export const unregister = (paths: QueuePaths, wid: string): readonly Op[] => [
  { op: 'delete', path: paths.mailbox(wid) },
  { op: 'delete', path: paths.worker(wid) },
]

/** Deletes the mailbox of a worker that is gone. Refused while there are leases. */
export const deleteMailbox = (paths: QueuePaths, term: number, wid: string): readonly Op[] => [
  fence(paths, term),
  ...absent(paths.worker(wid)),
  { op: 'delete', path: paths.mailbox(wid) },
]

/**
 * Deletes ended tasks. If one of them has changed since it was chosen, by a retry for example, none
 * is deleted.
 */
export const collect = (paths: QueuePaths, term: number, ended: readonly TaskFacts[]): readonly Op[] => [
  fence(paths, term),
  ...ended.flatMap(({ id, version, state }): readonly Op[] => [
    { op: 'delete', path: paths.record(id), version },
    ...(state === 'failed' ? [{ op: 'delete', path: paths.deadLetter(id) } as const] : []),
  ]),
]

/* The records that these steps write. */

export const doneRecord = (record: TaskRecord, by: string, output: Value, keepsInput = false): TaskRecord => ({
  ...record,
  state: 'done',
  input: keepsInput ? record.value : undefined,
  near: keepsInput ? record.near : undefined,
  by,
  value: output,
  checkpoint: undefined,
  failure: null,
  unfit: undefined,
})

/**
 * What follows an attempt that has not completed the task: `next`, or nothing more, if a newer task
 * of its key has replaced the task while it ran.
 */
function unlessReplaced(record: TaskRecord, next: TaskRecord): TaskRecord {
  const by = replacedBy(record)
  return by === null ? next : cancelledRecord(record, `replaced by ${by}`)
}

/**
 * After a failed attempt: the task waits for the next one, or has `failed` and keeps its input.
 * `final`: no attempt follows, whatever the task's `retry` says. `random`, in [0, 1), spreads the
 * delay.
 */
export function failedRecord(
  record: TaskRecord,
  by: string | null,
  failure: TaskFailure,
  final: boolean,
  random: number,
): TaskRecord {
  if (failure.name === 'RetryAfter' && typeof failure.code === 'number' && failure.code >= 0) {
    return postponedRecord(givenBackRecord(record), failure.code, failure)
  }
  const fails = record.fails + 1
  const over = final || fails > record.retry.max
  return unlessReplaced(record, {
    ...record,
    state: over ? 'failed' : 'wait',
    by,
    fails,
    failure,
    attempt: record.attempt + 1,
    delay: over ? 0 : retryDelay(record.retry, fails, random),
  })
}

/** After the loss of a worker, which counts towards `maxCrashes` and not towards `retry`. */
export function crashedRecord(record: TaskRecord): TaskRecord {
  const crashes = record.crashes + 1
  const over = crashes > record.maxCrashes
  return unlessReplaced(record, {
    ...record,
    state: over ? 'failed' : 'wait',
    by: null,
    crashes,
    attempt: record.attempt + 1,
    delay: 0,
    failure: over ? { name: 'WorkerCrashed', message: `its worker was lost ${crashes} times` } : record.failure,
  })
}

/** After a worker has given the task back. This counts towards nothing. */
export const givenBackRecord = (record: TaskRecord, delay = 0): TaskRecord =>
  unlessReplaced(record, { ...record, attempt: record.attempt + 1, delay, by: null })

/** A task that was given back, and waits for `delay` milliseconds because of `why`. */
export const postponedRecord = (record: TaskRecord, delay: number, why: TaskFailure): TaskRecord =>
  record.state === 'wait' ? { ...record, delay, failure: why } : record

/** After a lease has ended before its handler started. This does not count as an attempt. */
export const unstartedRecord = (record: TaskRecord): TaskRecord =>
  givenBackRecord({ ...record, unstarted: (record.unstarted ?? 0) + 1 })

/**
 * After a worker has given the task back because its page cannot do it. This counts towards
 * nothing, and dispatchers do not give the task to that worker again.
 */
export function unfitRecord(record: TaskRecord, worker: UnfitWorker): TaskRecord {
  const { unfit, delay } = withUnfit(record, worker)
  return { ...givenBackRecord(record, delay), unfit }
}

/** A task that was cancelled because a newer one has replaced it. */
export const cancelledRecord = (record: TaskRecord, reason: string): TaskRecord => ({
  ...record,
  state: 'cancelled',
  by: null,
  failure: { name: 'Cancelled', message: reason },
  value: NO_VALUE,
})

/** A task that was cancelled by hand. It keeps its input, so that it can be retried. */
export const cancelledByHand = (record: TaskRecord, reason: string): TaskRecord => ({
  ...cancelledRecord(record, reason),
  hasInput: true,
  value: record.value,
})

/** Can a retry by hand let this task run again? */
export const isRetryable = ({ state, hasInput }: TaskRecord): boolean =>
  state === 'failed' || (state === 'cancelled' && hasInput === true)

/** A task that the dispatcher ends with a failure. */
export const endedRecord = (record: TaskRecord, failure: TaskFailure): TaskRecord => ({
  ...record,
  state: 'failed',
  by: null,
  attempt: record.attempt + 1,
  delay: 0,
  failure,
})

/**
 * An ended task with its input and all its attempts again. It waits until the tasks of `waitsFor`
 * have ended. `after` stays as it was: the next time, others of it may be open.
 */
export const revivedRecord = (record: TaskRecord, waitsFor: readonly string[]): TaskRecord => ({
  ...record,
  state: 'wait',
  by: null,
  waitsFor,
  attempt: record.attempt + 1,
  waitsAt: record.attempt + 1,
  fails: 0,
  crashes: 0,
  delay: 0,
  hasInput: undefined,
  value: record.input ?? record.value,
  input: undefined,
  expires: 0,
  unfit: undefined,
})

/** The operation for which a `multi` was refused. */
export interface FailedOp {
  readonly index: number
  readonly code: ErrorCode
}

/**
 * The operation for which a `multi` was refused. Null: the error has another cause, such as the
 * connection, the session or the size.
 */
export function failedOp(error: unknown): FailedOp | null {
  if (!(error instanceof KeeperError) || error.results === undefined) return null
  const index = error.results.findIndex((code) => code !== 'Ok' && code !== 'RuntimeInconsistency')
  const code = error.results[index]
  return code === undefined ? null : { index, code }
}
