// Node operations for the recipes. Most survive a lost connection through `untilAnswered`, which
// retries a step once the client has reconnected.
import { swallow } from '../../base/debug.ts'
import { hasCode } from '../../base/errors.ts'
import { parentOf } from '../../base/paths.ts'
import { unlessAborted } from '../abort.ts'
import type { CreateMode, ReadOptions, Stat, ZnodeClient } from '../api.ts'
import { sessionIsOver, settleOutcome, untilAnswered, untilConnected } from './retry.ts'

/** A node as `getData` reads it. */
export interface NodeData {
  readonly data: Uint8Array | null
  readonly stat: Stat
}

/** Creates a node unless it exists, and its missing ancestors as persistent nodes. Idempotent. */
export async function ensureNode(
  client: ZnodeClient,
  path: string,
  mode: CreateMode = 'persistent',
  signal?: AbortSignal,
): Promise<void> {
  for (;;) {
    try {
      await untilAnswered(client, (options) => client.create(path, null, { ...options, mode }), signal)
      return
    } catch (error) {
      if (hasCode(error, 'NodeExists')) return
      if (!hasCode(error, 'NoNode')) throw error
    }
    await ensureNode(client, parentOf(path), 'persistent', signal)
  }
}

/**
 * Like `ensureNode`, but reads first, and creates only what is missing. Use it for a node that
 * usually exists, because a refused `create` is written to every log too.
 */
export async function createIfMissing(
  client: ZnodeClient,
  path: string,
  mode: CreateMode,
  signal?: AbortSignal,
): Promise<void> {
  if (path === '/' || (await statOrNull(client, path, signal)) !== null) return
  await createIfMissing(client, parentOf(path), 'persistent', signal)
  await ensureNode(client, path, mode, signal)
}

/** Like `exists`, with retries. */
export const statOrNull = (client: ZnodeClient, path: string, signal?: AbortSignal): Promise<Stat | null> =>
  untilAnswered(client, (options) => client.exists(path, options), signal)

/**
 * Like `getData`, but resolves with null for a missing node. A watch is set only if the node
 * exists.
 */
export async function dataOrNull(
  client: ZnodeClient,
  path: string,
  options: ReadOptions = {},
): Promise<NodeData | null> {
  try {
    return await client.getData(path, options)
  } catch (error) {
    if (hasCode(error, 'NoNode')) return null
    throw error
  }
}

/** Resolves with the names of a node's children, or with an empty list if the node is missing. */
export async function childrenOf(client: ZnodeClient, path: string, signal?: AbortSignal): Promise<readonly string[]> {
  try {
    return (await untilAnswered(client, (options) => client.getChildren(path, options), signal)).children
  } catch (error) {
    if (hasCode(error, 'NoNode')) return []
    throw error
  }
}

/** Deletes a node. Idempotent: it also resolves if the node does not exist. */
export async function deleteNode(client: ZnodeClient, path: string, signal?: AbortSignal): Promise<void> {
  try {
    await untilAnswered(client, (options) => client.delete(path, options), signal)
  } catch (error) {
    if (!hasCode(error, 'NoNode')) throw error
  }
}

/**
 * Deletes an ephemeral node of this session. Idempotent. It also resolves if the session is over,
 * because the node is deleted with it.
 */
export async function deleteEphemeral(client: ZnodeClient, path: string, signal?: AbortSignal): Promise<void> {
  try {
    await deleteNode(client, path, signal)
  } catch (error) {
    if (!sessionIsOver(error)) throw error
  }
}

/**
 * Finds out whether a `create` whose reply was lost has succeeded. Resolves with the path of the
 * child of `parent` whose name starts with `prefix`. Null means that there is none, and that the
 * `create` can no longer be applied.
 */
export async function findCreated(
  client: ZnodeClient,
  parent: string,
  prefix: string,
  signal?: AbortSignal,
): Promise<string | null> {
  // A `sync`, after which the `create` is either visible or will never be applied.
  await settleOutcome(client, parent, signal)
  const name = (await childrenOf(client, parent, signal)).find((child) => child.startsWith(prefix))
  return name === undefined ? null : `${parent}/${name}`
}

/**
 * Cleans up after an aborted `create`: deletes the child if it was created anyway. This returns
 * immediately, because there may be no connection. The child must be ephemeral, so that it is
 * deleted with its session if the connection does not come back.
 */
export function deleteIfCreated(client: ZnodeClient, parent: string, prefix: string): void {
  findCreated(client, parent, prefix)
    .then((path) => (path === null ? undefined : deleteEphemeral(client, path)))
    .catch(swallow())
}

/**
 * The least and the greatest number of nodes that `readNodes` reads together. The replies for
 * BATCH_MIN nodes always fit into a replica's send queue for one client (`linkQueueBytesMax`).
 */
const BATCH_MIN = 32
const BATCH_MAX = 4096

/**
 * Reads nodes in batches, and calls `take` with each node's index in `paths` and its content, or
 * null for a missing node. After a lost connection, `take` may be called twice for a node.
 *
 * The batches shrink after a lost connection. A server closes the connection if the replies
 * overflow its send queue, so retrying with the same size would fail every time.
 */
export async function readNodes(
  client: ZnodeClient,
  paths: readonly string[],
  take: (index: number, node: NodeData | null) => void,
  signal?: AbortSignal,
  readNode: typeof dataOrNull = dataOrNull,
): Promise<void> {
  let size = BATCH_MIN
  let limit = BATCH_MAX
  for (let from = 0; from < paths.length;) {
    const batch = paths.slice(from, from + size)
    const read = async (path: string, i: number): Promise<void> => {
      const node = await readNode(client, path)
      if (!signal?.aborted) take(from + i, node)
    }
    try {
      // The reads do not get the signal: it would have thousands of listeners.
      await unlessAborted(Promise.all(batch.map(read)), signal)
      from += batch.length
      size = Math.min(limit, size * 2)
    } catch (error) {
      if (!hasCode(error, 'ConnectionLoss')) throw error
      limit = Math.max(BATCH_MIN, Math.floor(size / 4))
      size = limit
      await untilConnected(client, signal)
    }
  }
}
