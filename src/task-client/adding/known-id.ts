// Decides whether a call with a known id is the one that has added the task. An id names one call,
// so any other is refused. No error here advises a `dedup` key instead: a key ends with its task,
// so a repeated call would run the work again.
import { KeeperError } from '../../base/errors.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { type NodeData, readNodes } from '../../client/retrying/nodes.ts'
import type { Labels } from '../../task-model/names.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { hasLabels } from '../../task-model/records/capabilities.ts'
import { entryOf, headOf } from '../../task-model/records/job-records.ts'
import { readRecord, type TaskRecord } from '../../task-model/records/task-record.ts'

export const areSameLabels = (a: Labels, b: Labels): boolean => hasLabels(a, b) && hasLabels(b, a)

/** The error for a `map` call that differs from its job's. `path` is the argument that differs. */
export function otherJob(id: string, path: string, difference: string): KeeperError {
  const job = `queue.job(${JSON.stringify(id)})`
  const remedy = `${job} returns that job, whose items may have run already. Only if this call must run as well, use another id. To start again, await (await ${job}).delete()`
  return new KeeperError('NodeExists', `the job ${id} ${difference}: ${remedy}`, { path })
}

function otherTask(id: string, name: string, path: string, difference: string): KeeperError {
  const remedy = `queue.handle(${JSON.stringify(name)}, ${JSON.stringify(id)}) returns that task, which may have run already. Only if this call must run as well, use another id`
  return new KeeperError('NodeExists', `the task ${id} ${difference}: ${remedy}`, { path })
}

/** The error for an id that is not free. `found` is the record that has it, if that is known. */
export function taken(id: string, found: TaskRecord | null): KeeperError {
  if (found === null) return new KeeperError('NodeExists', `another task has the id ${id}`, { path: 'id' })
  if (headOf(found) !== null) return otherJob(id, 'id', 'has this id')
  return otherTask(id, found.name, 'id', `exists, with the name ${found.name}`)
}

/** Rejects with NodeExists if the call differs from the one that has added `node`. */
export async function checkSameCall(
  client: ZnodeClient,
  paths: QueuePaths,
  { id, record }: { readonly id: string; readonly record: TaskRecord },
  node: NodeData,
): Promise<void> {
  const found = readRecord(node.data)
  if (found?.name !== record.name) throw taken(id, found)
  // A job compares its whole call before it writes: see jobs/compare-inputs.ts.
  if (entryOf(id, record).kind !== 'task') return
  const differs = (path: string, how: string): KeeperError => otherTask(id, found.name, path, `was added ${how}`)
  // STORED(0.9): Its tasks have no digest. Neither has a task that was added without an id.
  if ((found.inputDigest ?? record.inputDigest) !== record.inputDigest) throw differs('input', 'with another input')
  if (!areSameLabels(found.requires, record.requires))
    throw differs('requires', `with requires ${JSON.stringify(found.requires)}`)
  // The mode `rerun` gives a task a dependency that its call has not named.
  if (record.after.length === 0 && found.dedup !== '') return
  if (found.after.join() !== record.after.join()) throw differs('after', `with after ${JSON.stringify(found.after)}`)
  let replaced: string | undefined
  const dependencies = record.after.map((one) => paths.record(one))
  await readNodes(client, dependencies, (at, dependency) => {
    if (dependency !== null && isNewer(dependency, node)) replaced ??= record.after[at]
  })
  if (replaced !== undefined) throw differs('after', `before its dependency ${replaced} was replaced`)
}

/** True if the dependency was added after the task. A job may have overwritten an expired one. */
function isNewer({ data, stat }: NodeData, task: NodeData): boolean {
  const addedAtAge = headOf(readRecord(data))?.addedAtAge
  return stat.czxid > task.stat.czxid || (addedAtAge !== undefined && stat.ctime + addedAtAge > task.stat.ctime)
}
