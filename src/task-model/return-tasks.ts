import type { Op } from '../client/api.ts'
import { queueOf } from './path-owners.ts'
import { parseLease, QueuePaths } from './queue-paths.ts'
import { isTerminal, readRecord } from './records/task-record.ts'
import { dropLease, givenBackRecord, isPrefetched, settleRun, unstartedRecord } from './transitions.ts'

/** A znode as the replica has it. */
interface ReplicaNode {
  readonly data: Uint8Array | null
  readonly version: number
  readonly children: Iterable<string>
}

/**
 * Builds the transactions that return a closing page's tasks to their queues, so that they do not
 * count as crashes. `ephemerals` are the paths of the ephemeral znodes of the page's session, among
 * them one for each task worker. `read` looks a znode up in the replica's tree. Each task gets its
 * own transaction, so if one is refused, only that task counts a crash.
 */
export function returnTasks(
  ephemerals: Iterable<string>,
  read: (path: string) => ReplicaNode | null,
): readonly (readonly Op[])[] {
  const transactions: (readonly Op[])[] = []
  for (const path of ephemerals) {
    const name = queueOf(path)
    const paths = name === null ? null : new QueuePaths(name)
    const place = paths?.parse(path)
    if (paths === null || place?.kind !== 'worker') continue
    const { wid } = place
    // Each child of the worker's mailbox znode is a *lease*, which assigns one attempt of a task to
    // the worker.
    for (const child of read(paths.mailbox(wid))?.children ?? []) {
      const lease = parseLease(child)
      if (lease === null) continue
      const task = read(paths.record(lease.id))
      const record = readRecord(task?.data ?? null)
      // A *prefetched* lease was granted before the worker had a free slot. If it is still marked
      // so, its handler has not started, and it does not count as a real attempt.
      const next = isPrefetched(read(paths.lease(wid, lease.id, lease.attempt))?.data)
        ? unstartedRecord
        : givenBackRecord
      // Delete the lease. Unless the task has ended, also rewrite its record for the next attempt.
      transactions.push(
        task === null || record === null || isTerminal(record)
          ? dropLease(paths, { wid, ...lease })
          : settleRun(paths, { wid, ...lease }, task.version, next(record), []),
      )
    }
  }
  return transactions
}
