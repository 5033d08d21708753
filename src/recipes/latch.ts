import { Opaque } from '../base/opaque.ts'
import { abortError } from '../client/abort.ts'
import { checkWhole } from './arguments.ts'
import { Cell } from './cell.ts'
import type { RecipeContext } from './context.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'

export const LATCHES_ROOT = '/tk/latches'

/**
 * What is stored: how many counts are missing (`left`; null: all of them), and how often the latch
 * was reset while it was open (`past`). A number alone is `left`, with a `past` of 0.
 */
type Stored = number | { readonly left: number | null; readonly past: number }

const parts = (stored: Stored | undefined) => (typeof stored === 'object' ? stored : { left: stored ?? null, past: 0 })

/**
 * A latch that opens when it was counted down `count` times, and stays open until `reset`. Each
 * `countDown` counts once, whatever happens to its reply.
 */
export class CountdownLatch extends Opaque {
  readonly #context: RecipeContext
  readonly #cell: Cell<Stored>
  readonly #count: number

  /** @internal */
  constructor(context: RecipeContext, name: string, count: number) {
    super()
    checkWhole(count, 'count', 1)
    this.#context = context
    this.#count = count
    this.#cell = new Cell(context, name, LATCHES_ROOT)
  }

  /** How many counts are missing, as this replica sees it now; 0: the latch is open. */
  async remaining(): Promise<number> {
    return parts((await this.#cell.get())?.value).left ?? this.#count
  }

  /**
   * Counts down by one, and resolves with how many counts are still missing. Rejects with Timeout,
   * Aborted or SessionExpired; the call may have counted all the same.
   */
  async countDown(options: WaitOptions = {}): Promise<number> {
    const { value } = await this.#cell.update((stored) => {
      const { left, past } = parts(stored)
      const next = Math.max(0, (left ?? this.#count) - 1)
      return past === 0 ? next : { left: next, past }
    }, options)
    return parts(value).left ?? this.#count
  }

  /**
   * Resolves when the latch is open, or was open at some time since the call. Rejects with Timeout
   * or Aborted, or when the `Keeper` has ended.
   */
  async wait(options: WaitOptions = {}): Promise<void> {
    using wait = waitSignal(this.#context.clock, options)
    let before: number | null = null
    for await (const now of this.#cell.watch({ signal: wait.signal })) {
      const { left, past } = parts(now?.value)
      before ??= past
      if (left === 0 || past > before) return
    }
    throw abortError(wait.signal)
  }

  /** Closes the latch again, with its whole count. */
  async reset(): Promise<void> {
    await this.#cell.update((stored) => {
      const { left, past } = parts(stored)
      return { left: null, past: past + (left === 0 ? 1 : 0) }
    })
  }
}
