// Commits the transaction that adds tasks, exactly once. All writers of new tasks use this. A
// task's id and the identity of its call are in its record before the first write. So a page that
// has lost a reply can recognize its own record, and tell it from a duplicate.
import { hasCode, type KeeperError } from '../../base/errors.ts'
import type { Op, ZnodeClient } from '../../client/api.ts'
import { type NodeData, readNodes } from '../../client/retrying/nodes.ts'
import { rethrowAsUncertain, settleOutcome, untilConnected } from '../../client/retrying/retry.ts'
import { needBuckets, REPAIRS_MAX, repairQueue } from '../../task-model/nodes.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { isSameCall } from '../../task-model/records/nonce.ts'
import { readRecord } from '../../task-model/records/task-record.ts'
import { failedOp } from '../../task-model/transitions.ts'
import type { GuardedTask } from './guarded-submit.ts'

/** The reason why a transaction was not applied, and never will be. */
export interface Refusal<T> {
  readonly error: KeeperError
  /** The operation that failed. Undefined after a ConnectionLoss. */
  readonly op: Op | undefined
  /** The tasks whose ids are taken, each with the znode that has its id. */
  readonly duplicates: ReadonlyMap<T, NodeData>
}

/**
 * Commits `ops`, which write the records of `tasks`, and resolves with null if they were applied.
 * Rejects if the cause of a failure is no single operation, such as the end of the session. The
 * first request is sent synchronously, so transactions keep the order of these calls.
 */
export async function commitTasks<T extends GuardedTask>(
  client: ZnodeClient,
  paths: QueuePaths,
  ops: readonly Op[],
  tasks: readonly T[],
): Promise<Refusal<T> | null> {
  const isInBucket = (path: string): boolean => path.startsWith(`${paths.tasks}/`) || path.startsWith(`${paths.keys}/`)
  const newNodes = ops.flatMap(({ op, path }) => (op === 'create' && isInBucket(path) ? path : []))
  let isReplyLost = false
  for (let repairs = 0; ;) {
    try {
      needBuckets(client, newNodes)
      await client.multi(ops)
      return null
    } catch (error) {
      const op = ops[failedOp(error)?.index ?? -1]
      if (hasCode(error, 'ConnectionLoss')) {
        isReplyLost = true
        await untilConnected(client).catch(rethrowAsUncertain)
        // A repeat is safe, because it fails if the first try was applied. But a deduplication key
        // needs a new plan from the caller: the task that has the key may have started meanwhile.
        if (tasks.every(({ dedup }) => dedup === null)) continue
      } else if (hasCode(error, 'NoNode') && newNodes.includes(op?.path ?? '') && ++repairs <= REPAIRS_MAX) {
        // A bucket is missing, because the queue was deleted.
        await repairQueue(client, paths)
        continue
      } else if (op === undefined && !isReplyLost) throw error
      // After this `sync`, a read shows whether the write was applied.
      if (isReplyLost) await settleOutcome(client, paths.root).catch(rethrowAsUncertain)
      const existing = await readExisting(client, paths, tasks).catch(isReplyLost ? rethrowAsUncertain : undefined)
      // One record of ours shows that the whole transaction was applied, even if others are gone.
      if ([...existing].some(([task, node]) => isWritten(task, node))) return null
      if (op === undefined && !hasCode(error, 'ConnectionLoss')) throw error
      return { error: error as KeeperError, op, duplicates: existing }
    }
  }
}

/** True if the node has the task's record. The version that it replaces may be of the same call. */
const isWritten = ({ record, replaces }: GuardedTask, { data, stat }: NodeData): boolean =>
  stat.version !== replaces && isSameCall(readRecord(data), record)

/** Reads all ids, because after a reload most may exist, and an error names only the first. */
async function readExisting<T extends GuardedTask>(
  client: ZnodeClient,
  paths: QueuePaths,
  tasks: readonly T[],
): Promise<Map<T, NodeData>> {
  const existing = new Map<T, NodeData>()
  const records = tasks.map(({ id }) => paths.record(id))
  await readNodes(client, records, (at, node) => {
    if (node !== null) existing.set(tasks[at] as T, node)
  })
  return existing
}
