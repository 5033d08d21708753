import type { Op } from '../../client/api.ts'
import type { Handler, TaskContext } from '../task-types.ts'
import { CopiedInput } from '../values/copier.ts'

/** The items of a batch. */
export interface Items {
  readonly inputs: readonly unknown[]
  /** The id of an item is this and its index. */
  readonly prefix: string
  readonly first: number
  /** No further item starts after so many milliseconds. */
  readonly budget: number
}

export interface ItemsOutcome {
  /** The results of the first items. */
  readonly values: readonly unknown[]
  /** What the item after those has thrown, if it has run, and its latest checkpoint. */
  readonly failed?: { readonly error: unknown; readonly checkpoint: unknown }
}

/**
 * Runs the items of a batch one after the other, until one fails or the time is used up. It runs in
 * the page or in a Web Worker. The operations of an item that fails are dropped.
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
      // The handler may use the same object for the next item.
      values.push(typeof value === 'object' ? new CopiedInput(value).copy : value)
    } catch (error) {
      return { values, failed: { error, checkpoint: saved } }
    }
    if (also.length > 0) batch.alsoCommit(also)
    if (signal.aborted || now() >= until) break
  }
  return { values }
}
