import { Opaque } from '../base/opaque.ts'
import { abortError } from '../client/abort.ts'
import { refuse } from '../client/arguments.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import { checkWhole } from './arguments.ts'
import { Cell } from './cell.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'

export const LATCHES_ROOT = '/tk/latches'

/**
 * The stored state of a latch. `left` is the remaining count, or null for the full count. `past`
 * counts how often the latch was opened and then reset. A waiter compares it to notice an opening
 * that was reset before the waiter saw it. `count` is the full count of the latest `countDown`.
 */
interface State {
  readonly left: number | null
  readonly past: number
  readonly count?: number | undefined
}

/** STORED(0.9): There is no `count`, and a plain number stands for `left`, with a `past` of 0. */
type Stored = number | State

const parts = (stored: Stored | undefined): State =>
  typeof stored === 'object' ? stored : { left: stored ?? null, past: 0 }

/**
 * A latch that opens after `count` calls of `countDown`, and stays open until `reset`. Each call
 * counts exactly once, even if its reply is lost. Get one from `keeper.latch`.
 *
 * The `count` of the first `countDown` applies until `reset`. Meanwhile, all other methods of a
 * latch with a different `count` reject with `BadArguments`.
 */
export class CountdownLatch extends Opaque {
  readonly #context: RecipeContext
  /** A shared JSON value, whose `update` is a compare-and-swap loop that applies exactly once. */
  readonly #cell: Cell<Stored>
  readonly #name: string
  readonly #count: number

  /** @internal */
  constructor(context: RecipeContext, name: string, count: number) {
    super()
    checkWhole(count, 'count', 1)
    this.#context = context
    this.#name = name
    this.#count = count
    this.#cell = new Cell(context, name, LATCHES_ROOT)
  }

  /**
   * Resolves with the remaining count as the connected replica sees it. 0 means that the latch is
   * open.
   */
  async remaining(): Promise<number> {
    return this.#left(parts((await this.#cell.get())?.value))
  }

  #left(state: State): number {
    if (state.left === null) return this.#count
    this.#checkCount(state)
    return state.left
  }

  #checkCount({ count = this.#count }: State): void {
    if (count === this.#count) return
    const remedy = 'pass the same count on all pages, or reset the latch'
    throw refuse('count', `of "${this.#name}" is ${count} while it is in use, not ${this.#count}: ${remedy}`)
  }

  /**
   * Decrements the count, and resolves with the remaining count.
   *
   * @throws `KeeperError` with `Timeout`, `Aborted` or `SessionExpired`. The call may have counted
   * anyway.
   */
  async countDown(options: WaitOptions = {}): Promise<number> {
    const { value } = await this.#cell.update((stored) => {
      const state = parts(stored)
      return { left: Math.max(0, this.#left(state) - 1), past: state.past, count: this.#count }
    }, options)
    return parts(value).left ?? this.#count
  }

  /**
   * Resolves when the latch is open, or has been open at any time since the call.
   *
   * @throws `KeeperError` with `Timeout`, `Aborted`, or the error that ended the keeper.
   */
  async wait(options: WaitOptions = {}): Promise<void> {
    using wait = waitSignal(this.#context.clock, options)
    let before: number | null = null
    for await (const now of this.#cell.watch({ signal: wait.signal })) {
      const state = parts(now?.value)
      before ??= state.past
      if (state.past > before) return this.#checkCount(state)
      if (this.#left(state) === 0) return
    }
    throw abortError(wait.signal)
  }

  /** Closes the latch again, and restores its full count. */
  async reset(): Promise<void> {
    await this.#cell.update((stored) => {
      const { left, past, count } = parts(stored)
      return { left: null, past: past + (left === 0 ? 1 : 0), count }
    })
  }
}
