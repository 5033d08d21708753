// Finds the znodes of a job: its head and its tasks.
import { KeeperError } from '../../base/errors.ts'
import type { Op, ZnodeClient } from '../../client/api.ts'
import { childrenOf } from '../../recipes/nodes.ts'
import { readNode } from '../nodes.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { encodeRecord, readRecord, type TaskRecord } from '../records/task-record.ts'
import { headOf, type JobHead, prefixOf } from './job-records.ts'

export const noJob = (id: string): KeeperError =>
  new KeeperError('NoNode', `there is no job ${id}: it was never added, was deleted, or its keepFor has passed`, {
    path: 'id',
  })

/**
 * The ids of all tasks of a queue that begin with `prefix`. Tasks are spread over parent nodes, the
 * buckets.
 */
export async function taskIds(client: ZnodeClient, paths: QueuePaths, prefix: string): Promise<string[]> {
  const buckets = await childrenOf(client, paths.tasks)
  const lists = await Promise.all(buckets.map((bucket) => childrenOf(client, `${paths.tasks}/${bucket}`)))
  return lists.flatMap((ids) => ids.filter((id) => id.startsWith(prefix)))
}

export interface StoredHead {
  readonly path: string
  readonly version: number
  readonly record: TaskRecord
  readonly head: JobHead
  /** The prefix of the ids of the job's tasks. */
  readonly prefix: string
}

/** Resolves with the head that has this id, even if its job is being deleted, or with null. */
export async function readHead(client: ZnodeClient, paths: QueuePaths, job: string): Promise<StoredHead | null> {
  const path = paths.record(job)
  const node = await readNode(client, path)
  const record = readRecord(node?.data ?? null)
  const head = headOf(record)
  return node && record && head && { path, version: node.stat.version, record, head, prefix: prefixOf(job, record) }
}

/** Returns the operation that replaces the job's metadata, unless that has changed. */
export const writeHead = ({ path, version, record }: StoredHead, head: JobHead): Op => ({
  op: 'setData',
  path,
  data: encodeRecord({ ...record, progress: head }),
  version,
})
