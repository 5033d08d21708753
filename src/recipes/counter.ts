import { Opaque } from '../base/opaque.ts'
import { refuse } from '../client/arguments.ts'
import type { Clock } from '../client/clock.ts'
import { AsyncMutex } from '../client/retrying/async-mutex.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import { checkWhole } from './arguments.ts'
import { Cell } from './cell.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'

export const COUNTERS_ROOT = '/tk/counters'
/**
 * The counters of id generators. They are not below COUNTERS_ROOT, because the application's
 * counters may have any name there.
 */
const IDS_ROOT = '/tk/ids'

/**
 * An integer that all pages can add to atomically. Each `add` counts exactly once, even if its
 * reply is lost. Get one from `keeper.counter`. Curator: DistributedAtomicLong; kazoo: Counter.
 *
 * @example
 * ```ts
 * const visits = keeper.counter('visits')
 * console.log(await visits.add(1)) // 1
 * ```
 */
export class Counter extends Opaque {
  /** A shared JSON value, whose `update` is a compare-and-swap loop that applies exactly once. */
  readonly #cell: Cell<number>

  /** @internal */
  constructor(context: RecipeContext, name: string, root: string = COUNTERS_ROOT) {
    super()
    this.#cell = new Cell(context, name, root, root === IDS_ROOT ? 'none' : 'fence')
  }

  /**
   * Reads the value from the connected replica, so it may be slightly stale. It is 0 before the
   * first `add`.
   */
  async get(): Promise<number> {
    return (await this.#cell.get())?.value ?? 0
  }

  /**
   * Adds `delta`, which may be negative, and resolves with the new value. A keeper's concurrent
   * calls share a write. They count in their order, and each resolves with the sum up to its own.
   *
   * That includes calls on separate objects. A call whose sum is not a safe integer rejects alone,
   * but if the session ends during the write, all of them reject.
   *
   * @throws `KeeperError` with `BadArguments` if `delta` or the sum is not a safe integer. After
   * `Timeout`, `Aborted` or `SessionExpired`, the addition may have been applied anyway.
   */
  async add(delta: number, options: WaitOptions = {}): Promise<number> {
    checkInteger('delta', delta)
    return await this.#cell.updateTogether((sum = 0) => checkInteger('delta', sum + delta), options)
  }

  /** Yields the current value, and then the value after each change, like {@link Cell.watch}. */
  async *watch(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<number, void, undefined> {
    for await (const now of this.#cell.watch(options)) yield now?.value ?? 0
  }
}

function checkInteger(argument: string, value: number): number {
  if (Number.isSafeInteger(value)) return value
  throw refuse(argument, 'and the sum must be safe integers')
}

/**
 * Generates numbers that are unique among all pages. A page reserves them from a counter in blocks,
 * with one write for each block. Numbers that a page has not used when it closes are skipped. Get
 * one from `keeper.ids`.
 */
export class IdGenerator extends Opaque {
  readonly #counter: Counter
  readonly #block: number
  /** The reserved numbers that are still unused run from `#next + 1` to `#end`, inclusive. */
  #next = 0
  #end = 0
  readonly #mutex = new AsyncMutex()
  readonly #clock: Clock

  /** @internal */
  constructor(context: RecipeContext, name: string, block: number) {
    super()
    checkWhole(block, 'block', 1, 1_000_000)
    this.#clock = context.clock
    this.#counter = new Counter(context, name, IDS_ROOT)
    this.#block = block
  }

  /**
   * Resolves with the next number. Numbers start at 1 and increase within this object. Across pages
   * they are not ordered: a later call may get a smaller number.
   *
   * @throws `KeeperError` with `Timeout`, `Aborted` or `SessionExpired`.
   */
  async next(options: WaitOptions = {}): Promise<number> {
    using wait = waitSignal(this.#clock, options)
    return await this.#mutex.run(async () => {
      if (this.#next === this.#end) {
        const end = await this.#counter.add(this.#block, { signal: wait.signal })
        this.#next = end - this.#block
        this.#end = end
      }
      return ++this.#next
    }, wait.signal)
  }
}
