// Lists and reads the znodes of a queue's tasks and leases.
import type { Stat, ZnodeClient } from '../../client/api.ts'
import { childrenOf, type NodeData, readNodes } from '../../client/retrying/nodes.ts'
import { leasesOf } from '../../task-model/queue-facts.ts'
import { parseLease, type QueuePaths } from '../../task-model/queue-paths.ts'
import { readRecord, type TaskRecord } from '../../task-model/records/task-record.ts'
import type { TaskState } from '../../task-model/task-types.ts'
import { hasFiles, NO_VALUE } from '../../task-model/values/value.ts'

/** How many buckets (the parent nodes of task records) are listed concurrently. */
const BUCKET_CONCURRENCY = 16
/** The most records in one chunk. Each chunk waits for replies, so the page stays responsive. */
export const READ_MAX = 1024

/** Tasks that can be listed alone: failed ones have dead letters, and running ones leases. */
export type Scope = 'all' | 'failed' | 'running'

/** Returns the smallest scopes that cover these states. */
export function scopesOf(states: ReadonlySet<TaskState>): readonly Scope[] {
  const scopes = [...states].filter((state) => state === 'failed' || state === 'running')
  return scopes.length === states.size ? scopes : ['all']
}

/** Yields the ids of the tasks in these scopes, in batches. */
export async function* idsOf(
  client: ZnodeClient,
  paths: QueuePaths,
  scopes: readonly Scope[],
): AsyncGenerator<readonly string[], void, undefined> {
  if (scopes.includes('all')) {
    const buckets = (await childrenOf(client, paths.tasks)).map((name) => `${paths.tasks}/${name}`)
    while (buckets.length > 0)
      yield (await Promise.all(buckets.splice(0, BUCKET_CONCURRENCY).map((path) => childrenOf(client, path)))).flat()
    return
  }
  const failed = scopes.includes('failed') ? await childrenOf(client, paths.dead) : []
  const leases = scopes.includes('running') ? [...(await leasesOf(client, paths)).keys()] : []
  yield [...new Set([...failed, ...leases.flatMap((lease) => parseLease(lease)?.id ?? [])])]
}

interface Known {
  readonly id: string
  readonly record: TaskRecord
  readonly stat: Stat
}

/**
 * Reads these tasks, and skips those that do not exist. Inputs and outputs are dropped because they
 * may be large, except for values with files, whose file list a report needs.
 */
export async function readTasks(
  { client }: { readonly client: ZnodeClient },
  paths: QueuePaths,
  ids: readonly string[],
  signal?: AbortSignal,
): Promise<readonly Known[]> {
  const found = new Map<string, Known>()
  const nodes = ids.map((id) => paths.record(id))
  const take = (at: number, node: NodeData | null): void => {
    const id = ids[at] as string
    const record = readRecord(node?.data ?? null)
    if (node !== null && record !== null)
      found.set(id, { id, record: hasFiles(record.value) ? record : { ...record, value: NO_VALUE }, stat: node.stat })
  }
  await readNodes(client, nodes, take, signal)
  return ids.flatMap((id) => found.get(id) ?? [])
}
