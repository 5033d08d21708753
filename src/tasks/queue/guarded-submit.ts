import { hasCode, KeeperError } from '../../base/errors.ts'
import { abortError, unlessAborted } from '../../client/abort.ts'
import type { Op } from '../../client/api.ts'
import { settleOutcome } from '../../recipes/retry.ts'
import { needBuckets, REPAIRS_MAX, readNode, repairQueue } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { encodeRecord, readRecord, type TaskRecord } from '../records/task-record.ts'
import { type FailedOp, failedOp, submit } from '../transitions.ts'
import { storeFiles, type TransferOptions } from '../values/files.ts'
import type { OutgoingValue } from '../values/outgoing.ts'
import { type DedupRule, planKey } from './deduplication.ts'
import type { Turn } from './write-order.ts'

/**
 * A task that is added under conditions: other tasks must exist, its id or its deduplication key
 * must be free, or its files must be stored.
 */
export interface GuardedTask {
  readonly id: string
  readonly record: TaskRecord
  readonly dedup: DedupRule | null
  /** If a task with the same id and name exists: join that one? Otherwise `add` rejects. */
  readonly joinsSameId: boolean
  /** Operations that are committed with the task, or not at all. */
  readonly also?: readonly Op[]
}

const FILES_LOST = 'the session ended while files were sent: nothing was added, so add the task again'

const taken = (id: string): KeeperError =>
  new KeeperError('NodeExists', `another task has the id ${id}`, { path: 'id' })

const noDependency = (id: string): KeeperError =>
  new KeeperError('NoNode', `there is no task ${id} to wait for`, { path: 'after' })

/**
 * For a task whose files take long to send: the id of the task that it would join now, or null.
 * Rejects as `submitGuarded` would.
 */
async function wouldJoin(context: QueueContext, paths: QueuePaths, task: GuardedTask): Promise<string | null> {
  const { client } = context
  const { id, record, dedup, joinsSameId } = task
  const read = (one: string) => readNode(client, paths.record(one))
  const node = await read(id)
  if (node !== null) {
    if (joinsSameId && readRecord(node.data)?.name === record.name) return id
    throw taken(id)
  }
  for (const dependency of record.after) if ((await read(dependency)) === null) throw noDependency(dependency)
  const plan = dedup === null ? null : await planKey(context, paths, task, dedup)
  return plan !== null && 'join' in plan ? plan.join : null
}

/**
 * Adds the task, or joins another one, and resolves with the id of either. All is one transaction,
 * which can safely be repeated. Rejects with NodeExists, or with NoNode if a task of `after` does
 * not exist. The signal has no effect while the task is written. `turn`: when the task may be
 * written.
 */
export async function submitGuarded(
  context: QueueContext,
  paths: QueuePaths,
  task: GuardedTask,
  { turn = null, signal }: { readonly turn?: Turn | null; readonly signal?: AbortSignal | undefined } = {},
): Promise<string> {
  const { client } = context
  const { id, record, also = [] } = task
  const checks = record.after.map((dependency): Op => ({ op: 'check', path: paths.record(dependency), version: -1 }))
  for (let repairs = 0, isAgain = false; ; isAgain = true) {
    const plan =
      task.dedup === null ? { ops: [], record } : await unlessAborted(planKey(context, paths, task, task.dedup), signal)
    if ('join' in plan) return plan.join
    let failed: FailedOp | null
    try {
      const ops = [...checks, submit(paths, id, encodeRecord(plan.record)), ...plan.ops, ...also]
      const write = () => {
        needBuckets(client, [paths.record(id), ...(task.dedup === null ? [] : [paths.key(record.dedup)])])
        return client.multi(ops)
      }
      await (turn === null || isAgain ? write() : turn.write(write, signal))
      return id
    } catch (error) {
      if (hasCode(error, 'ConnectionLoss')) await settleOutcome(client, paths.root)
      failed = failedOp(error)
      if (failed === null && !hasCode(error, 'ConnectionLoss')) throw error
    }
    const node = await readNode(client, paths.record(id))
    const found = readRecord(node?.data ?? null)
    if (found?.nonce === record.nonce) return id
    if (failed === null) continue
    // What was refused follows from the order of the operations above.
    const { index, code } = failed
    if (index < checks.length && code === 'NoNode') throw noDependency(record.after[index] ?? '')
    // The reservation of a file has ended with the session that made it.
    if (index > checks.length + plan.ops.length && code === 'NoNode')
      throw new KeeperError('SessionExpired', FILES_LOST)
    if (index === checks.length && code === 'NodeExists') {
      if (found?.name === record.name && task.joinsSameId) return id
      if (node !== null) throw taken(id)
    } else if (code === 'NoNode' && ++repairs <= REPAIRS_MAX) await repairQueue(client, paths)
    else if (code !== 'BadVersion' && code !== 'NodeExists') throw new KeeperError(code)
  }
}

/**
 * Adds a task whose input has files. Enough browsers store them before the one transaction that
 * writes the task. If that never happens, for example after a crash, nothing is left behind.
 * Resolves with the id of the task, or of the one that it joins. If that one is there before the
 * call, no file is sent.
 */
export async function submitWithFiles(
  context: QueueContext,
  paths: QueuePaths,
  task: GuardedTask,
  input: OutgoingValue,
  options: TransferOptions,
): Promise<string> {
  const joined = await unlessAborted(wouldJoin(context, paths, task), options.signal)
  if (joined !== null) return joined
  const { value, ops, settle } = await storeFiles(context, input, paths.record(task.id), options)
  try {
    if (options.signal?.aborted) throw abortError(options.signal)
    return await submitGuarded(context, paths, { ...task, record: { ...task.record, value }, also: ops })
  } finally {
    // Not awaited. If this page ends before, its reservations end with it.
    settle().catch(() => undefined)
  }
}
