import { KeeperError } from '../../base/errors.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { Op, ZnodeClient } from '../../client/api.ts'
import type { NodeData } from '../../client/retrying/nodes.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { entryOf } from '../../task-model/records/job-records.ts'
import { encodeRecord, readRecord, type TaskRecord } from '../../task-model/records/task-record.ts'
import { storedJobId } from '../../task-model/task-ids.ts'
import { submit } from '../../task-model/transitions.ts'
import { commitTasks } from './commit-tasks.ts'
import { type DedupRule, noteStored, type Overlap, planKey, unlessOvertaken } from './deduplication.ts'
import { checkSameCall, taken } from './known-id.ts'
import type { Turn } from './write-order.ts'

/**
 * A task that is added under conditions: its dependencies (`record.after`) must exist, its id or
 * its deduplication key must be free, or its files must be stored. A task that duplicates an
 * existing one may *join* it: nothing is added, and the caller gets the existing task's id.
 */
export interface GuardedTask {
  readonly id: string
  /** The data for the task's znode. Its `series` and `call` are unique to this call of `add`. */
  readonly record: TaskRecord
  readonly dedup: DedupRule | null
  /**
   * Decides what happens if the same call has added a task with this id (known-id.ts). If true,
   * this task joins it. If false, `add` rejects.
   */
  readonly joinsSameId: boolean
  /** Shows whether a later call with the same key has overtaken this one. */
  readonly overlap?: Overlap
  /** The version that the records in `after` must have. Another one counts as a missing record. */
  readonly afterVersion?: number
  /** Overwrites this version of the same task instead of adding it. A newer version stays. */
  readonly replaces?: number
  /** Further operations, such as those that register the task as a user of its files. */
  readonly also?: readonly Op[]
  /** The next items of the same job, which the transaction adds too. Their ids must be free. */
  readonly followers?: readonly Pick<GuardedTask, 'id' | 'record'>[]
}

/** True if the task has a condition besides its files. */
export const isGuarded = ({ record, dedup, joinsSameId }: Omit<GuardedTask, 'id'>): boolean =>
  record.after.length > 0 || dedup !== null || !joinsSameId

/** A file of the task has been deleted, and must be stored again. Nothing was added. */
export class FilesGone extends Error {}

/** Resolves with the id of a task whose id `node` has, if it joins that task. Rejects otherwise. */
export async function joinSameId(
  client: ZnodeClient,
  paths: QueuePaths,
  task: GuardedTask,
  node: NodeData,
): Promise<string> {
  if (!task.joinsSameId) throw taken(task.id, readRecord(node.data))
  await checkSameCall(client, paths, task, node)
  return task.id
}

export const noDependency = (id: string): KeeperError =>
  new KeeperError('NoNode', `there is no task ${id} to wait for`, { path: 'after' })

/**
 * An id of 97 to 128 characters can be stored unchanged for a task, but not for a job. Resolves
 * with the stored ids of the dependencies, where such an id names the job if there is no such task.
 */
export async function findLongJobs(
  { client }: QueueContext,
  paths: QueuePaths,
  after: readonly string[],
): Promise<readonly string[]> {
  const exists = async (id: string): Promise<boolean> => (await readNode(client, paths.record(id))) !== null
  const find = async (id: string): Promise<string> => {
    const job = storedJobId(id)
    return job !== id && !(await exists(id)) && (await exists(job)) ? job : id
  }
  return [...new Set(await Promise.all(after.map(find)))]
}

/**
 * Checks the task's conditions in advance, before its files are uploaded. Resolves with the id of
 * the existing task that it would join, or with null. Rejects as `submitGuarded` would.
 */
export async function wouldJoin(context: QueueContext, paths: QueuePaths, task: GuardedTask): Promise<string | null> {
  const { client } = context
  const { id, record, dedup } = task
  const read = (one: string) => readNode(client, paths.record(one))
  const node = await read(id)
  if (node !== null) return joinSameId(client, paths, task, node)
  for (const dependency of record.after) if ((await read(dependency)) === null) throw noDependency(dependency)
  const plan = dedup === null ? null : await planKey(context, paths, task, dedup)
  return plan !== null && 'join' in plan ? plan.join : null
}

/**
 * Adds the task and checks its conditions in one transaction, which is safe to retry. Resolves with
 * the task's id, or with the id of the existing task that it joined. Rejects with NodeExists for a
 * refused duplicate, and with NoNode if a task in `after` does not exist.
 *
 * `turn` delays the first write until those of earlier calls have been sent. The signal has no
 * effect while the task is being written.
 */
export async function submitGuarded(
  context: QueueContext,
  paths: QueuePaths,
  task: GuardedTask,
  { turn = null, signal }: { readonly turn?: Turn | null; readonly signal?: AbortSignal | undefined } = {},
): Promise<string> {
  const { client } = context
  const { id, record, replaces, followers = [], also = [], afterVersion: version = -1 } = task
  const checks = record.after.map((dependency): Op => ({ op: 'check', path: paths.record(dependency), version }))
  const creates = followers.map((one) => submit(paths, one.id, encodeRecord(one.record)))
  for (let isFirst = true; ; isFirst = false) {
    // The plan either names a task to join, or has the record to write and the operations on the
    // deduplication key and its holder. Those fail if either node has changed since it was read.
    const keyPlan =
      task.dedup === null ? { ops: [], record } : await unlessAborted(planKey(context, paths, task, task.dedup), signal)
    if ('join' in keyPlan) {
      // The key's holder does not excuse a call that differs from the one with its id.
      const known = record.inputDigest === undefined ? null : await readNode(client, paths.record(id))
      if (known !== null) await checkSameCall(client, paths, task, known)
      return keyPlan.join
    }
    // This follows the reads, because a later call may store its task while they are in flight.
    const plan = unlessOvertaken(paths, task, keyPlan)
    const data = encodeRecord(plan.record)
    const own: Op =
      replaces === undefined
        ? submit(paths, id, data)
        : { op: 'setData', path: paths.record(id), data, version: replaces }
    const commit = () => commitTasks(client, paths, [...checks, own, ...plan.ops, ...creates, ...also], [task])
    const refusal = await (isFirst && turn !== null ? turn.write(commit, signal) : commit())
    if (refusal === null) break
    const { op, error, duplicates } = refusal
    const { code } = error
    const duplicate = duplicates.get(task)
    // The connection was lost before the write was applied.
    if (op === undefined) continue
    // The record that was to be replaced has changed, or is gone.
    if (op === own && replaces !== undefined) return id
    if (op === own && code === 'NodeExists' && duplicate) return joinSameId(client, paths, task, duplicate)
    const dependency = record.after[checks.indexOf(op)]
    if (dependency !== undefined && (code === 'NoNode' || code === 'BadVersion')) {
      // A repeated call finds a task that has outlasted its dependencies. An item needs its job.
      if (duplicate && entryOf(id, record).kind === 'task') return joinSameId(client, paths, task, duplicate)
      throw noDependency(dependency)
    }
    const follower = followers[creates.indexOf(op)]
    if (follower !== undefined && code === 'NodeExists') throw taken(follower.id, null)
    if (also.includes(op) && code === 'NoNode') throw new FilesGone()
    // If a node has changed since it was read, such as the key or its holder, plan again.
    const hasChanged = code === 'BadVersion' || code === 'NodeExists' || (code === 'NoNode' && op.op !== 'create')
    if (!hasChanged) throw new KeeperError(code)
  }
  noteStored(task)
  return id
}
