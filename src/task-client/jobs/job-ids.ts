// Finds the ids of a job's tasks. The number of its items determines the buckets that have them.
import type { ZnodeClient } from '../../client/api.ts'
import { untilAnswered } from '../../client/retrying/retry.ts'
import { readHead, taskIds } from '../../task-model/job-nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { idOfRange, parseRange, SINGLES_MIN } from '../../task-model/records/job-records.ts'
import { storedSpans } from './ledger-nodes.ts'

/**
 * Resolves with the ids of the job's tasks, and possibly of some deleted ones. A caller that knows
 * the job's `total` saves a read.
 */
export async function idsOfJob(
  { client }: Pick<QueueContext, 'client'>,
  paths: QueuePaths,
  prefix: string,
  total: number | null = null,
): Promise<string[]> {
  const end = total ?? (await endOfItems(client, paths, prefix))
  if (end === null || end > SINGLES_MIN) return taskIds(client, paths, prefix, end)
  // A small job has no batches, so its ids are known without a listing.
  return Array.from({ length: end }, (_, first) => idOfRange({ prefix, first, count: 1 }))
}

/** Resolves with the index after the last item that has been stored, or null if it is unknown. */
async function endOfItems(client: ZnodeClient, paths: QueuePaths, prefix: string): Promise<number | null> {
  for (;;) {
    const stored = await readHead(client, paths, parseRange(`${prefix}0`)?.job ?? '')
    if (stored?.prefix !== prefix) return null
    const { total, cancelled, hasBuckets } = stored.head
    // A cancellation deletes the ledger. STORED(0.9): Its jobs may have items that it lacks.
    if (total !== null || cancelled !== undefined || hasBuckets !== true) return total
    const spans = await storedSpans(client, paths, prefix)
    // The ledger may have been deleted meanwhile, but only together with a write of the head.
    const now = await untilAnswered(client, () => client.exists(stored.path))
    if (now?.version === stored.version) return spans.at(-1)?.[1] ?? 0
  }
}
