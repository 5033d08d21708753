// Finds the ids of a job's tasks. They are spread over all buckets of the queue, so a page that
// keeps reading jobs lists the queue once, and then follows it with an index of the ids.

import type { WatchNotice } from '../../client/api.ts'
import { scopeOf } from '../../client/scope.ts'
import { taskIds } from '../../task-model/job-nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { parseRange } from '../../task-model/records/job-records.ts'
import type { ReportContext } from '../../task-model/report-basis.ts'
import { type ByQueue, KEPT_FOR, sharedIndex, WatchedIndex } from '../reading/watched-index.ts'

const indexes: ByQueue<JobIds> = () => new Map()
/** For each queue, the time until which another listing starts an index. */
const listings: ByQueue<number> = () => new Map()

export const jobIdsOf = (context: ReportContext, paths: QueuePaths): JobIds =>
  sharedIndex(indexes, context, paths, () => new JobIds(context, paths, [paths.tasks]))

/**
 * Resolves with the ids of the job's tasks, and possibly of some deleted ones. The index receives
 * the events of the whole queue, so neither a single call starts it, nor a job that has most tasks.
 */
export async function idsOfJob(context: QueueContext, paths: QueuePaths, prefix: string): Promise<string[]> {
  const { client, clock } = context
  const until = scopeOf(client).part(listings)
  if (scopeOf(client).part(indexes).has(paths.name) || clock.now() < (until.get(paths.name) ?? 0))
    return jobIdsOf(context, paths).read(prefix)
  until.set(paths.name, clock.now() + KEPT_FOR)
  const all = await taskIds(client, paths, '')
  const ids = all.filter((id) => id.startsWith(prefix))
  if (all.length <= 2 * ids.length + 1) until.delete(paths.name)
  return ids
}

class JobIds extends WatchedIndex {
  readonly #byPrefix = new Map<string, Set<string>>()

  async read(prefix: string): Promise<string[]> {
    await this.catchUp().finally(this.hold())
    return [...(this.#byPrefix.get(prefix) ?? [])]
  }

  protected onChange({ type, path }: WatchNotice): void {
    if (type !== 'NodeDataChanged')
      this.#change(path.slice(path.lastIndexOf('/') + 1), type === 'NodeDeleted' ? 'delete' : 'add')
  }

  protected async update(hasGap: boolean): Promise<void> {
    if (!hasGap) return
    this.#byPrefix.clear()
    for (const id of await taskIds(this.context.client, this.paths, '')) this.#change(id, 'add')
  }

  #change(id: string, change: 'add' | 'delete'): void {
    const prefix = parseRange(id)?.prefix
    if (prefix === undefined) return
    const ids = this.#byPrefix.get(prefix) ?? new Set<string>()
    ids[change](id)
    if (ids.size > 0) this.#byPrefix.set(prefix, ids)
    else this.#byPrefix.delete(prefix)
  }
}
