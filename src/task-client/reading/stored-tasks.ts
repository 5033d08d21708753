// Lists and reads the znodes of a queue's tasks and leases.
import type { ZnodeClient } from '../../client/api.ts'
import { childrenOf } from '../../client/retrying/nodes.ts'
import { type KnownTask, readEach } from '../../task-model/known-tasks.ts'
import { leasedIds, leasesOf } from '../../task-model/queue-facts.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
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
  const running = scopes.includes('running') ? leasedIds(await leasesOf(client, paths)) : []
  yield [...new Set([...failed, ...running])]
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
): Promise<readonly KnownTask[]> {
  const found = new Map<string, KnownTask>()
  const take = (id: string, task: KnownTask | null): unknown =>
    task && found.set(id, hasFiles(task.record.value) ? task : { ...task, record: { ...task.record, value: NO_VALUE } })
  await readEach(client, paths, ids, take, signal)
  return ids.flatMap((id) => found.get(id) ?? [])
}
