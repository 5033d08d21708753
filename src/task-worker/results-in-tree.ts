// Decides where the results of batches go if a signaling server stores the log. That server stores
// no files, so a device that is opened alone can read only what is in the tree. Results stay there
// while the tree is below a third of the quota and of its own limit, and are files after that.
import { swallow } from '../base/debug.ts'
import { ASSUMED_QUOTA, serverLogs, TREE_SHARE } from '../base/server-logs.ts'
import type { Op, ZnodeClient } from '../client/api.ts'
import { childrenOf } from '../client/retrying/nodes.ts'
import { taskIds } from '../task-model/job-nodes.ts'
import { QUEUES_ROOT, QueuePaths } from '../task-model/queue-paths.ts'
import { type ItemRange, parseRange } from '../task-model/records/job-records.ts'
import { resultsInRecord } from '../task-model/values/batch-values.ts'
import { type EncodedItem, hasBlob } from '../task-model/values/item.ts'
import type { OutgoingValue } from '../task-model/values/outgoing.ts'
import type { ActiveRun } from './completion.ts'
import { bytesOf } from './group-commit.ts'
import type { CachedJob } from './job-cache.ts'
import { mayHaveServerLog, maySpill, RESULT_BYTES } from './result-spill.ts'

/**
 * A batch for the tree ends at this size. Its results then fit a record, at 3 bytes a character.
 */
const BATCH_BYTES: number = 128 * 1024
/** The most bytes for the results and the other operations of their transaction. */
const TRANSACTION_BYTES: number = 768 * 1024
/** A worker without a replica measures again after it has added so many bytes, or milliseconds. */
const MEASURE_AFTER = { bytes: 1_000_000, ms: 60_000 }
const STAT_TOGETHER = 256

/** Returns the batch's job if the rule applies to it. */
export function jobForServerLog({ plan, queue }: ActiveRun, range: ItemRange): CachedJob | null {
  const job = plan.jobs.get(range)
  return job === undefined || job.spill === 'always' || !mayHaveServerLog(queue) ? null : job
}

/** Returns the bytes of results at which a batch must end to fit a record, if it is likely to. */
export const recordBytesOf = (job: CachedJob | null): number | undefined =>
  job === null || job.lackedRoom ? undefined : BATCH_BYTES

/**
 * Returns the results in the form in which they are stored. `usual` is that without a server log.
 */
export async function placeResults(
  run: ActiveRun,
  job: CachedJob,
  results: readonly EncodedItem[],
  usual: OutgoingValue,
  ops: readonly Op[],
): Promise<OutgoingValue> {
  const isFile = usual.files.length > 0
  const bytes = results.reduce((sum, result) => sum + result.bytes, 0)
  const hasChoice = isFile ? !results.some(hasBlob) : bytes > RESULT_BYTES && maySpill(run, job)
  if (!hasChoice) return usual
  // Without an answer the results become a file, which cannot stop the server log.
  const hasRoom = await hasRoomFor(run.queue, bytes).catch(swallow(false))
  job.lackedRoom = !hasRoom
  if (!isFile) return hasRoom ? usual : usual.asFile()
  return (hasRoom ? resultsInRecord(results, TRANSACTION_BYTES - bytesOf(ops)) : null) ?? usual
}

interface Measurement {
  readonly at: number
  readonly hasRoom: Promise<boolean>
  /** The bytes of results that this client has left in the tree since then. */
  added: number
}

const measurements = new WeakMap<ZnodeClient, Measurement>()

async function hasRoomFor({ files, client, clock }: ActiveRun['queue'], bytes: number): Promise<boolean> {
  // A page does not know which of its replicators belongs to the queue's keeper.
  const answers = files?.browser === undefined ? [] : [...serverLogs].map((log) => log.hasRoom())
  if (answers.length > 0) return (await Promise.all(answers)).every(Boolean)
  let last = measurements.get(client)
  if (last === undefined || last.added >= MEASURE_AFTER.bytes || clock.now() - last.at >= MEASURE_AFTER.ms) {
    last = { at: clock.now(), hasRoom: areBatchesBelow(client, ASSUMED_QUOTA * TREE_SHARE), added: 0 }
    measurements.set(client, last)
    // A failed read implies nothing about the tree, so the next batch measures again.
    last.hasRoom.catch(() => measurements.delete(client))
  }
  const hasRoom = await last.hasRoom
  if (hasRoom) last.added += bytes
  return hasRoom
}

/** Resolves with true if the records of all batches, in all queues, have fewer than `bytesMax`. */
async function areBatchesBelow(client: ZnodeClient, bytesMax: number): Promise<boolean> {
  let bytes = 0
  for (const name of await childrenOf(client, QUEUES_ROOT)) {
    const paths = new QueuePaths(name)
    const batches = (await taskIds(client, paths, '')).filter((id) => (parseRange(id)?.count ?? 1) > 1)
    while (batches.length > 0) {
      const stats = await Promise.all(batches.splice(0, STAT_TOGETHER).map((id) => client.exists(paths.record(id))))
      for (const stat of stats) bytes += stat?.dataLength ?? 0
      if (bytes >= bytesMax) return false
    }
  }
  return true
}
