// The registry of *holders*: the browsers and gateways (always-on replicas in Node) that are online
// and store files for the ensemble. Each has an ephemeral znode with its free space.
// `untilAnswered` retries a request after each connection loss.
import { fromUtf8, utf8 } from '../base/bytes.ts'
import { hasCode } from '../base/errors.ts'
import { isReplicaId, type ReplicaId } from '../base/ids.ts'
import type { ZnodeClient } from '../client/api.ts'
import { childrenOf, dataOrNull, deleteNode, ensureNode } from '../client/retrying/nodes.ts'
import { untilAnswered } from '../client/retrying/retry.ts'
import { decodeRecord, encodeRecord, recordPath } from './records.ts'

/** The parent of the holders' ephemeral nodes. */
export const HOLDERS = '/tk/holders'

export interface Holder {
  readonly browser: string
  /** A member that runs in that browser. */
  readonly replica: ReplicaId
  /** The free space of its store, in bytes. */
  readonly room: number
  /** True for a gateway, which runs in Node and not in a page. */
  readonly lasting: boolean
}

/** Updates the free space in the holder's node. Returns false if the node does not exist. */
export async function updateHolder(client: ZnodeClient, holder: Holder, signal: AbortSignal): Promise<boolean> {
  try {
    await untilAnswered(client, (options) => client.setData(pathOf(holder), dataOf(holder), options), signal)
    return true
  } catch (error) {
    if (hasCode(error, 'NoNode')) return false
    throw error
  }
}

/**
 * Creates this browser's holder node, which lasts until the session ends. It replaces the node of
 * an earlier worker of this browser, whose session may not have expired yet.
 */
export async function announceHolder(client: ZnodeClient, holder: Holder, signal: AbortSignal): Promise<void> {
  const [path, data] = [pathOf(holder), dataOf(holder)]
  await ensureNode(client, HOLDERS, 'persistent', signal)
  await deleteNode(client, path, signal)
  try {
    await untilAnswered(client, (options) => client.create(path, data, { ...options, mode: 'ephemeral' }), signal)
  } catch (error) {
    // NodeExists means that this call created the node, and the reply was lost.
    if (!hasCode(error, 'NodeExists')) throw error
  }
}

const pathOf = ({ browser }: Holder): string => `${HOLDERS}/${browser}`
const dataOf = ({ browser: _, ...about }: Holder): Uint8Array => utf8(JSON.stringify(about))

/** Lists the holders that are online. Nodes that are malformed or were just deleted are skipped. */
export async function listHolders(client: ZnodeClient, signal?: AbortSignal): Promise<readonly Holder[]> {
  const browsers = await childrenOf(client, HOLDERS, signal)
  if (browsers.length === 0) return []
  const reads = browsers.map((browser) => ({ op: 'getData', path: `${HOLDERS}/${browser}` }) as const)
  const nodes = await untilAnswered(client, (options) => client.multiRead(reads, options), signal)
  return nodes.flatMap((node, i) => {
    try {
      const { replica, room, lasting } = JSON.parse(fromUtf8((node.op === 'getData' && node.data) || utf8('{}')))
      return isReplicaId(replica)
        ? [
            {
              browser: browsers[i] as string,
              replica,
              // JSON writes Infinity as null.
              room: Number(room ?? Number.POSITIVE_INFINITY),
              lasting: lasting === true,
            },
          ]
        : []
    } catch {
      return []
    }
  })
}

/**
 * Changes the list of holders in a file's record, with a compare-and-set loop. Resolves with the
 * new list, or with null if the file has been deleted.
 */
export async function changeHolders(
  client: ZnodeClient,
  id: string,
  change: (holders: readonly string[]) => readonly string[],
): Promise<readonly string[] | null> {
  const path = recordPath(id)
  const update = async (): Promise<readonly string[] | null> => {
    const node = await dataOrNull(client, path)
    const record = decodeRecord(node?.data ?? null)
    if (node === null || record === null) return null
    const holders = [...new Set(change(record.holders))]
    if (holders.join() !== record.holders.join())
      await client.setData(path, encodeRecord({ ...record, holders }), { version: node.stat.version })
    return holders
  }
  for (;;) {
    try {
      return await untilAnswered(client, update)
    } catch (error) {
      if (!hasCode(error, 'BadVersion', 'NoNode')) throw error
    }
  }
}
