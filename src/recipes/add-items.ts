// Adds a keeper's items to a plain queue in the order of its calls, also across sessions. A write
// may have to be retried, and a later item must not overtake it then. So one transaction per queue
// is in flight at a time. Concurrent calls on separate PlainQueue objects share one.

import { hasCode } from '../base/errors.ts'
import type { Op, ZnodeClient } from '../client/api.ts'
import { AsyncMutex } from '../client/retrying/async-mutex.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import type { ExactlyOnceWriter } from '../client/retrying/exactly-once.ts'
import { ensureNode } from '../client/retrying/nodes.ts'
import { sessionIsOver } from '../client/retrying/retry.ts'
import { scopeOf } from '../client/scope.ts'
import { refusalOfWrite } from '../client/waiting-calls.ts'

/** The most items that one transaction adds. */
const BATCH_MAX = 100

interface Item {
  readonly create: Op
  /** The writer of the PlainQueue object on which the call was made. */
  readonly writer: ExactlyOnceWriter
  /** The client of the session in which the call was made. */
  readonly client: ZnodeClient
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** The pending transactions of one queue. `open` has the last one's items until it starts. */
interface Backlog {
  readonly mutex: AsyncMutex
  open: Item[] | null
  batches: number
}

const backlogsByQueue = (): Map<string, Backlog> => new Map()

/** Applies `create` exactly once, after the earlier items of this keeper in the node `queue`. */
export function addInOrder(
  context: RecipeContext,
  queue: string,
  writer: ExactlyOnceWriter,
  create: Op,
): Promise<void> {
  const { client } = context
  return new Promise((resolve, reject) =>
    nextBatch(context, queue, writer).push({ create, writer, client, resolve, reject }),
  )
}

/**
 * Returns the batch that this writer's next item joins, and schedules it if it is new. A batch has
 * at most one item per writer, because the end of a session leaves all its outcomes unknown.
 */
function nextBatch(context: RecipeContext, queue: string, writer: ExactlyOnceWriter): Item[] {
  const queues = scopeOf(context.client).keeper.part(backlogsByQueue)
  const backlog = queues.get(queue) ?? { mutex: new AsyncMutex(context.readsOffline), open: null, batches: 0 }
  queues.set(queue, backlog)
  const { open } = backlog
  if (open !== null && open.length < BATCH_MAX && open.every((item) => item.writer !== writer)) return open
  const batch: Item[] = []
  backlog.open = batch
  backlog.batches++
  const seal = (): Item[] => {
    if (backlog.open === batch) backlog.open = null
    return batch
  }
  void backlog.mutex
    .run(() => add(context, queue, writer, seal()))
    .catch((error: unknown) => {
      for (const { reject } of seal()) reject(error)
    })
    .finally(() => --backlog.batches === 0 && queues.delete(queue))
  return batch
}

/**
 * Adds the items and settles them. Rejects if the session has ended, and the caller rejects the
 * rest.
 */
async function add(
  context: RecipeContext,
  queue: string,
  writer: ExactlyOnceWriter,
  given: readonly Item[],
): Promise<void> {
  const items: Item[] = []
  for (const item of given) {
    const refusal = refusalOfWrite(item.client)
    if (refusal === null) items.push(item)
    else item.reject(refusal)
  }
  if (items.length === 0) return
  const creates = items.map(({ create }) => create)
  try {
    for (;;) {
      try {
        await writer.commit(creates)
        break
      } catch (error) {
        if (!hasCode(error, 'NoNode')) throw error
      }
      await ensureNode(context.client, queue)
    }
    for (const { resolve } of items) resolve()
  } catch (error) {
    if (sessionIsOver(error)) throw error
    // Some of the items may fit into a packet or a quota, although all of them do not.
    if (items.length > 1 && hasCode(error, 'QuotaExceeded', 'TooLarge'))
      for (const item of items) await add(context, queue, writer, [item])
    else for (const { reject } of items) reject(error)
  }
}
