// Completes the cancellation or deletion of a job. One write of the job's head sets `ending`. From
// then on no task is added and no item starts, and any process may cancel or delete the tasks.
import { swallow } from '../../base/debug.ts'
import { hasCode } from '../../base/errors.ts'
import type { Op, ZnodeClient } from '../../client/api.ts'
import { sleep } from '../../recipes/deadline.ts'
import { readNodes } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { encodeRecord, readRecord, type TaskRecord } from '../records/task-record.ts'
import { cancelledByHand } from '../transitions.ts'
import { readHead, type StoredHead, taskIds, writeHead } from './job-nodes.ts'
import { headOf } from './job-records.ts'

/** How many tasks are cancelled or deleted concurrently. */
const CHANGED_TOGETHER = 256
/** How long the dispatcher leaves an ending to the page that began it, in milliseconds. */
const FINISH_AFTER = 3000

/** Completes an ending in the dispatcher, in case its page has closed. Ignores other records. */
export function finishLater(
  { client, clock }: Pick<QueueContext, 'client' | 'clock'>,
  paths: QueuePaths,
  id: string,
  record: TaskRecord | null,
  signal?: AbortSignal,
): void {
  if (headOf(record)?.ending === undefined) return
  // If this dispatcher's session ends, the next dispatcher finds the head.
  sleep(clock, FINISH_AFTER, signal)
    .then(() => finishEnding(client, paths, id))
    .catch(swallow())
}

/** Resolves when the job has no `ending`. Several processes may run this concurrently. */
export async function finishEnding(client: ZnodeClient, paths: QueuePaths, job: string): Promise<void> {
  let before: StoredHead | null = null
  const ended = new Set<string>()
  for (;;) {
    const stored = await readHead(client, paths, job)
    if (stored?.head.ending === undefined) return
    if (stored.version !== before?.version) ended.clear()
    before = stored
    // The ids are listed until none is new, because a running batch may still split.
    const ids = (await taskIds(client, paths, stored.prefix)).filter((id) => !ended.has(id))
    for (let from = 0; from < ids.length; from += CHANGED_TOGETHER) {
      await endTasks(client, paths, stored, ids.slice(from, from + CHANGED_TOGETHER), ended)
    }
    // The id may belong to a newer job by now, whose head must stay.
    if (ids.length > 0 || (await readHead(client, paths, job))?.prefix !== stored.prefix) continue
    const { ending, ...head } = stored.head
    const { path, version } = stored
    await commit(client, [ending === 'delete' ? { op: 'delete', path, version } : writeHead(stored, head)])
  }
}

/**
 * Cancels or deletes tasks, and adds those that need nothing more to `ended`. Unlike other tasks,
 * those of a job may be deleted while they have a lease, because their ids are never reused.
 */
async function endTasks(
  client: ZnodeClient,
  paths: QueuePaths,
  stored: StoredHead,
  ids: readonly string[],
  ended: Set<string>,
): Promise<void> {
  const { ending, cancelled = '' } = stored.head
  const changes = new Map<string, Op[]>()
  const nodes = ids.map((id) => paths.record(id))
  await readNodes(client, nodes, (at, node) => {
    if (node === null) return
    const id = ids[at] as string
    const task = { path: paths.record(id), version: node.stat.version }
    const record = readRecord(node.data)
    if (ending === 'delete') {
      const letter: Op[] = record?.state === 'failed' ? [{ op: 'delete', path: paths.deadLetter(id) }] : []
      changes.set(id, [{ op: 'delete', ...task }, ...letter])
    } else if (record?.state === 'wait') {
      // The check protects an item that is retried after another process has completed the ending.
      const check: Op = { op: 'check', path: stored.path, version: stored.version }
      changes.set(id, [check, { op: 'setData', ...task, data: encodeRecord(cancelledByHand(record, cancelled)) }])
    } else ended.add(id)
  })
  await Promise.all([...changes].map(async ([id, ops]) => (await commit(client, ops)) && ended.add(id)))
}

/** Resolves with false if one of the nodes has changed since it was read. */
export async function commit(client: ZnodeClient, ops: readonly Op[]): Promise<boolean> {
  try {
    await untilAnswered(client, () => client.multi(ops))
    return true
  } catch (error) {
    if (hasCode(error, 'BadVersion', 'NoNode')) return false
    throw error
  }
}
