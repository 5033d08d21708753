import { swallow } from '../base/debug.ts'
import type { Zxid } from '../base/zxid.ts'
import type { WithClient } from '../client/before-close.ts'
import { dataOrNull, type NodeData } from '../client/retrying/nodes.ts'
import { queueOf } from './path-owners.ts'
import { parseLease, QUEUES_ROOT, QueuePaths } from './queue-paths.ts'
import { returnTasks } from './return-tasks.ts'

/**
 * Requeues the tasks of a session that is about to close on a ZooKeeper server, as a replica does
 * for its own clients. It skips tasks whose record has changed after `raisedAt`, because a newer
 * version may have written them. Those count a crash.
 *
 * It does not await its writes. They share a frame with the request that closes the session, so the
 * dispatcher has no time to assign the tasks to the same workers again.
 */
export async function requeueTasks(withClient: WithClient, raisedAt: Zxid): Promise<void> {
  const read = (path: string): Promise<NodeData | null> => withClient((client) => dataOrNull(client, path))
  const nodes = new Map<string, { data: Uint8Array | null; version: number; children: readonly string[] }>()
  const keep = (path: string, { data, stat }: NodeData, children: readonly string[] = []): void =>
    void nodes.set(path, { data, version: stat.version, children })

  const readLease = async (paths: QueuePaths, wid: string, name: string): Promise<readonly string[]> => {
    const lease = parseLease(name)
    if (lease === null) return []
    const leasePath = paths.lease(wid, lease.id, lease.attempt)
    const [task, leaseNode] = await Promise.all([read(paths.record(lease.id)), read(leasePath)])
    if (task === null || leaseNode === null || task.stat.mzxid > raisedAt) return []
    keep(paths.record(lease.id), task)
    keep(leasePath, leaseNode)
    return [name]
  }
  const readWorker = async (path: string): Promise<void> => {
    const queue = queueOf(path)
    const paths = queue === null ? null : new QueuePaths(queue)
    const place = paths?.parse(path)
    if (paths === null || place?.kind !== 'worker') return
    const mailbox = paths.mailbox(place.wid)
    const { children, stat } = await withClient((client) => client.getChildren(mailbox))
    const leases = await Promise.all(children.map((name) => readLease(paths, place.wid, name)))
    keep(mailbox, { data: null, stat }, leases.flat())
  }

  const ephemerals = await withClient((client) => client.getEphemerals(QUEUES_ROOT))
  await Promise.allSettled(ephemerals.map(readWorker))
  for (const ops of returnTasks(ephemerals, (path) => nodes.get(path) ?? null))
    withClient((client) => client.multi(ops)).catch(swallow())
}
