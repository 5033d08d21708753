// Creates a session's nodes in a lock queue, in the order of its calls. A `create` may have to be
// retried, because the queue's node is missing or the reply was lost, and a later call must not
// overtake it then. So one transaction per session and queue is in flight at a time. The calls that
// arrive meanwhile share the next one.
import { swallow } from '../base/debug.ts'
import { hasCode, KeeperError } from '../base/errors.ts'
import { unlessAborted } from '../client/abort.ts'
import type { Data, ZnodeClient } from '../client/api.ts'
import { inTurn } from '../client/retrying/call-order.ts'
import { nonce, type Random } from '../client/retrying/context.ts'
import { childrenOf, deleteEphemeral, ensureNode } from '../client/retrying/nodes.ts'
import { settleOutcome } from '../client/retrying/retry.ts'
import { scopeOf } from '../client/scope.ts'
import { type LockMode, stealLock } from './lock-queue.ts'

/** The most nodes that one transaction creates. */
const BATCH_MAX = 100

interface Request {
  /** The start of the node's name. Its nonce identifies the node after a lost reply. */
  readonly prefix: string
  readonly data: Data
  readonly signal: AbortSignal
  /** Resolves when the node may be created, or with false if it must not be. */
  readonly isReady: Promise<boolean> | undefined
  readonly resolve: (path: string) => void
  readonly reject: (error: unknown) => void
}

/** For each queue of a session, the batch that has not started yet and still accepts requests. */
const newGathering = (): Map<string, Request[]> => new Map()

/**
 * Joins a queue behind all earlier requests of this session, and resolves with the path of the new
 * node. With `prepared`, the request keeps its place until that promise resolves, or rejects with
 * its error. If the signal aborts, this rejects immediately, and a node that was created
 * nevertheless is deleted in the background.
 */
export function enterQueue(
  client: ZnodeClient,
  random: Random,
  queue: string,
  mode: LockMode,
  data: Data,
  signal: AbortSignal,
  prepared?: Promise<unknown>,
): Promise<string> {
  const created = new Promise<string>((resolve, reject) => {
    const isReady = prepared?.then(
      () => true,
      (error: unknown) => {
        reject(error)
        return false
      },
    )
    nextBatch(client, queue).push({ prefix: `${mode}-${nonce(random)}-`, data, signal, isReady, resolve, reject })
  })
  return unlessGivenUp(client, created, signal)
}

/**
 * Like `enterQueue` for an exclusive request, in a transaction of its own. The node's `czxid` is
 * then higher than that of every node ahead of it, so that an election can use it as the epoch.
 */
export function enterAlone(
  client: ZnodeClient,
  random: Random,
  queue: string,
  data: Data,
  signal: AbortSignal,
): Promise<string> {
  const created = new Promise<string>((resolve, reject) => {
    const request = { prefix: `exclusive-${nonce(random)}-`, data, signal, isReady: undefined, resolve, reject }
    void inTurn({ client }, queue, () => join(client, queue, [request]))
  })
  return unlessGivenUp(client, created, signal)
}

/**
 * Like `stealLock`, after this session's earlier requests have joined and before its later ones do.
 */
export function stealInTurn(client: ZnodeClient, random: Random, queue: string, signal: AbortSignal): Promise<string> {
  scopeOf(client).part(newGathering).delete(queue)
  const created = inTurn({ client }, queue, async () => {
    signal.throwIfAborted()
    return stealLock(client, random, queue, signal)
  })
  return unlessGivenUp(client, created, signal)
}

/** Resolves with the node's path, unless the signal aborts first. The node is deleted then. */
function unlessGivenUp(client: ZnodeClient, created: Promise<string>, signal: AbortSignal): Promise<string> {
  return unlessAborted(created, signal).catch((error: unknown) => {
    created.then((path) => deleteEphemeral(client, path)).catch(swallow())
    throw error
  })
}

/** Returns the batch that a new request joins, and schedules it if it is new. */
function nextBatch(client: ZnodeClient, queue: string): Request[] {
  const batches = scopeOf(client).part(newGathering)
  const open = batches.get(queue)
  if (open !== undefined && open.length < BATCH_MAX) return open
  const batch: Request[] = []
  batches.set(queue, batch)
  void inTurn({ client }, queue, async () => {
    if (batches.get(queue) === batch) batches.delete(queue)
    const ready: Request[] = []
    for (const request of batch) if (request.isReady === undefined || (await request.isReady)) ready.push(request)
    await join(client, queue, ready)
  })
  return batch
}

/**
 * Creates the nodes of these requests, and settles each request that is not aborted. Never rejects.
 */
async function join(client: ZnodeClient, queue: string, requests: readonly Request[]): Promise<void> {
  try {
    for (;;) {
      const wanted = requests.filter(({ signal }) => !signal.aborted)
      if (wanted.length === 0) return
      const paths = await tryToCreate(client, queue, wanted)
      if (paths === null) continue
      for (const [i, { resolve, reject }] of wanted.entries()) {
        const path = paths[i]
        if (path !== undefined) resolve(path)
        else reject(new KeeperError('NoNode', `the node of this session in ${queue} was deleted`, { path: queue }))
      }
      return
    }
  } catch (error) {
    // Some of the nodes may fit into a quota, although all of them do not.
    if (requests.length > 1 && hasCode(error, 'QuotaExceeded', 'TooLarge'))
      for (const request of requests) await join(client, queue, [request])
    else for (const { reject } of requests) reject(error)
  }
}

/**
 * Creates all nodes or none, and resolves with their paths, or with null if the caller must retry.
 * After a lost reply, a path is undefined if another client has already deleted that node.
 */
async function tryToCreate(
  client: ZnodeClient,
  queue: string,
  requests: readonly Request[],
): Promise<readonly (string | undefined)[] | null> {
  const mode = 'ephemeralSequential'
  const ops = requests.map(({ prefix, data }) => ({ op: 'create', path: `${queue}/${prefix}`, data, mode }) as const)
  const only = ops.length === 1 ? ops[0] : undefined
  try {
    if (only !== undefined) return [(await client.create(only.path, only.data, { mode })).path]
    return (await client.multi(ops)).map((result) => (result.op === 'create' ? result.path : undefined))
  } catch (error) {
    if (hasCode(error, 'NoNode')) {
      await ensureNode(client, queue, 'container')
      return null
    }
    if (!hasCode(error, 'ConnectionLoss')) throw error
  }
  // After this `sync`, the transaction is either visible or will never be applied.
  await settleOutcome(client, queue)
  const children = await childrenOf(client, queue)
  const names = requests.map(({ prefix }) => children.find((child) => child.startsWith(prefix)))
  return names.some((name) => name !== undefined) ? names.map((name) => name && `${queue}/${name}`) : null
}
