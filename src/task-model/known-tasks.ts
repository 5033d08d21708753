// Reads tasks from their znodes. A znode whose record is damaged counts as missing.
import type { Stat, ZnodeClient } from '../client/api.ts'
import { type NodeData, readNodes } from '../client/retrying/nodes.ts'
import { readNode } from './nodes.ts'
import type { QueuePaths } from './queue-paths.ts'
import { readRecord, type TaskRecord } from './records/task-record.ts'

/** A task as it was read from its znode. */
export interface KnownTask {
  readonly id: string
  readonly record: TaskRecord
  readonly stat: Stat
}

export function taskIn(id: string, node: NodeData | null): KnownTask | null {
  const record = node && readRecord(node.data)
  return record && { id, record, stat: node.stat }
}

export const readTask = async (client: ZnodeClient, paths: QueuePaths, id: string): Promise<KnownTask | null> =>
  taskIn(id, await readNode(client, paths.record(id)))

/** Reads many tasks like `readNodes`, so `take` may be called twice for one of them. */
export function readEach(
  client: ZnodeClient,
  paths: QueuePaths,
  ids: readonly string[],
  take: (id: string, task: KnownTask | null) => void,
  signal?: AbortSignal,
): Promise<void> {
  const nodes = ids.map((id) => paths.record(id))
  return readNodes(client, nodes, (at, node) => take(ids[at] as string, taskIn(ids[at] as string, node)), signal)
}
