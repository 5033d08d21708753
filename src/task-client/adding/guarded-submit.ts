import { hasCode, KeeperError } from '../../base/errors.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { Op, ZnodeClient } from '../../client/api.ts'
import type { NodeData } from '../../client/retrying/nodes.ts'
import { rethrowAsUncertain, settleOutcome } from '../../client/retrying/retry.ts'
import { needBuckets, REPAIRS_MAX, readNode, repairQueue } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { entryOf } from '../../task-model/records/job-records.ts'
import { isSameCall } from '../../task-model/records/nonce.ts'
import { encodeRecord, readRecord, type TaskRecord } from '../../task-model/records/task-record.ts'
import { storedJobId } from '../../task-model/task-ids.ts'
import { type FailedOp, failedOp, submit } from '../../task-model/transitions.ts'
import { type DedupRule, noteStored, type Overlap, planKey, unlessOvertaken } from './deduplication.ts'
import { differenceFrom, taken } from './known-id.ts'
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
  /** Tells whether a later call with the same key has overtaken this one. */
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

/** Resolves with the error for a task whose id `node` has, or with null if it joins that task. */
export async function refusalOf(
  client: ZnodeClient,
  paths: QueuePaths,
  task: GuardedTask,
  node: NodeData,
): Promise<KeeperError | null> {
  return task.joinsSameId ? differenceFrom(client, paths, task, node) : taken(task.id, readRecord(node.data))
}

export const noDependency = (id: string): KeeperError =>
  new KeeperError('NoNode', `there is no task ${id} to wait for`, { path: 'after' })

/**
 * An id of 97 to 128 characters can be stored unchanged for a task, but not for a job. Resolves with
 * the stored ids of the dependencies, where such an id names the job if there is no such task.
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
  if (node !== null) {
    const refusal = await refusalOf(client, paths, task, node)
    if (refusal !== null) throw refusal
    return id
  }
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
  const { id, record, also = [], afterVersion: version = -1 } = task
  const checks = record.after.map((dependency): Op => ({ op: 'check', path: paths.record(dependency), version }))
  const followers = (task.followers ?? []).map((one) => submit(paths, one.id, encodeRecord(one.record)))
  for (let repairs = 0, isAgain = false; ; isAgain = true) {
    // Read the deduplication key, if any. The resulting plan either names a task to join, or has
    // the record to write and the operations that update the key and the task that had it before.
    // Those operations are version-checked, so they fail if either node has changed since this
    // read.
    const keyPlan =
      task.dedup === null
        ? { ops: followers, record }
        : await unlessAborted(planKey(context, paths, task, task.dedup), signal)
    if ('join' in keyPlan) {
      // The key's holder does not excuse a call that differs from the one with its id.
      const known = record.inputDigest === undefined ? null : await readNode(client, paths.record(id))
      const difference = known && (await differenceFrom(client, paths, task, known))
      if (difference !== null) throw difference
      return keyPlan.join
    }
    // This follows the reads, because a later call may store its task while they are in flight.
    const plan = unlessOvertaken(paths, task, keyPlan)
    let failed: FailedOp | null
    try {
      const data = encodeRecord(plan.record)
      const own: Op =
        task.replaces === undefined
          ? submit(paths, id, data)
          : { op: 'setData', path: paths.record(id), data, version: task.replaces }
      const ops = [...checks, own, ...plan.ops, ...also]
      const write = () => {
        // Creates missing parent nodes. These requests are executed before the `multi`.
        const others = task.dedup === null ? followers.map(({ path }) => path) : [paths.key(record.dedup)]
        needBuckets(client, [paths.record(id), ...others])
        return client.multi(ops)
      }
      await (turn === null || isAgain ? write() : turn.write(write, signal))
      break
    } catch (error) {
      // After this `sync`, a read shows whether the write was applied.
      if (hasCode(error, 'ConnectionLoss')) await settleOutcome(client, paths.root).catch(rethrowAsUncertain)
      failed = failedOp(error)
      if (failed === null && !hasCode(error, 'ConnectionLoss')) throw error
    }
    const node = await readNode(client, paths.record(id))
    const found = readRecord(node?.data ?? null)
    // An earlier try has added the task, and only its reply was lost.
    if (isSameCall(found, record)) break
    if (failed === null) continue
    // The index of the failed operation identifies the condition, by the order of `ops` above.
    const { index, code } = failed
    // The record that was to be replaced has changed, or is gone.
    if (index === checks.length && task.replaces !== undefined) return id
    const lacksDependency = index < checks.length && (code === 'NoNode' || code === 'BadVersion')
    // A task may outlast its dependencies, and its call must still find it. An item needs its job.
    const isKnownTask = node !== null && entryOf(id, record).kind === 'task'
    if (lacksDependency && !isKnownTask) throw noDependency(record.after[index] ?? '')
    if (index > checks.length + plan.ops.length && code === 'NoNode') throw new FilesGone()
    // Any other NoNode means that some of the queue's own znodes are missing, and they are
    // recreated. BadVersion or NodeExists in `plan.ops` means that the deduplication key or its
    // task has changed, so plan again.
    if (lacksDependency || (index === checks.length && code === 'NodeExists')) {
      if (node === null) continue
      const refusal = await refusalOf(client, paths, task, node)
      if (refusal !== null) throw refusal
      return id
    } else if (code === 'NodeExists' && index <= checks.length + followers.length) {
      throw taken(task.followers?.[index - checks.length - 1]?.id ?? id, null)
    } else if (code === 'NoNode' && ++repairs <= REPAIRS_MAX) await repairQueue(client, paths)
    else if (code !== 'BadVersion' && code !== 'NodeExists') throw new KeeperError(code)
  }
  noteStored(task)
  return id
}
