import type { Op } from '../../client/api.ts'
import type { Handler, TaskContext } from '../task-types.ts'
import { CopiedInput } from '../values/copier.ts'

/** A batch: consecutive items of a job (`queue.map`) that run as one task. */
export interface Items {
  readonly inputs: readonly unknown[]
  /** An item's id is this prefix followed by its index. */
  readonly prefix: string
  /** The index of the batch's first item within the job. */
  readonly first: number
  /** The time budget: no further item starts once the batch has run for this many milliseconds. */
  readonly budget: number
}

export interface ItemsOutcome {
  /** The results of the items that succeeded, from the first on. */
  readonly values: readonly unknown[]
  /**
   * Set if the item after the last successful one failed: what it threw, and its latest checkpoint.
   */
  readonly failed?: { readonly error: unknown; readonly checkpoint: unknown }
}

/**
 * Runs the items of a batch sequentially, until one fails or the time budget is spent. It is used
 * both in the page and in Web Workers. A handler can pass znode operations to `alsoCommit`, to be
 * committed with its result. They are dropped if its item fails.
 */
export async function runItems(
  handler: Handler<unknown, unknown>,
  { inputs, prefix, first, budget }: Items,
  batch: TaskContext,
  now: () => number,
): Promise<ItemsOutcome> {
  const { attempt, worker, signal, token, guard, shared, after, log } = batch
  const values: unknown[] = []
  const progress = (): void => undefined
  const until = now() + budget
  for (const input of inputs) {
    const index = first + values.length
    const also: Op[] = []
    let saved: unknown
    // Each item gets its own context. Progress is ignored, and a checkpoint is only kept in memory,
    // to be stored if the item fails. `CopiedInput` takes a snapshot of a value.
    const context: TaskContext = {
      id: prefix + index,
      index,
      attempt,
      worker,
      signal,
      token,
      guard,
      shared,
      after,
      log,
      progress,
      checkpoint: undefined,
      saveCheckpoint: async (state) => {
        saved = new CopiedInput(state).copy
      },
      alsoCommit: (ops) => void also.push(...ops.map((op) => ({ ...op }))),
    }
    try {
      const value = await handler(input, context)
      // Copy the result, because the handler may reuse the object for the next item.
      values.push(typeof value === 'object' ? new CopiedInput(value).copy : value)
    } catch (error) {
      return { values, failed: { error, checkpoint: saved } }
    }
    if (also.length > 0) batch.alsoCommit(also)
    if (signal.aborted || now() >= until) break
  }
  return { values }
}
