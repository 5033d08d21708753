import type { Op } from '../../client/api.ts'
import { parseLease, QueuePaths, queueOf } from '../queue-paths.ts'
import { isTerminal, readRecord } from '../records/task-record.ts'
import { dropLease, givenBackRecord, isPrefetched, settleRun, unstartedRecord } from '../transitions.ts'

/** A znode as the replica has it. */
interface ReplicaNode {
  readonly data: Uint8Array | null
  readonly version: number
  readonly children: Iterable<string>
}

/**
 * Builds the transactions that return a closing page's tasks to their queues, so that they do not
 * count as crashes. The replica calls this with `ephemerals`, the paths of the session's ephemeral
 * znodes, which include its task workers. Each run gets its own transaction: if one is refused,
 * only that run counts as a crash.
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
    // The worker's mailbox znode has a *lease* for each attempt that is assigned to it.
    for (const child of read(paths.mailbox(wid))?.children ?? []) {
      const lease = parseLease(child)
      if (lease === null) continue
      const task = read(paths.record(lease.id))
      const record = readRecord(task?.data ?? null)
      // A lease that is still marked as prefetched has not started, so it is not an attempt.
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
