import { Opaque } from '../base/opaque.ts'
import { refuse } from '../client/arguments.ts'
import type { Clock } from '../client/clock.ts'
import { checkWhole } from './arguments.ts'
import { AsyncMutex } from './async-mutex.ts'
import { Cell } from './cell.ts'
import type { RecipeContext } from './context.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'

export const COUNTERS_ROOT = '/tk/counters'
/**
 * The counters of id generators. They are not below COUNTERS_ROOT, because the application's
 * counters may have any name there.
 */
const IDS_ROOT = '/tk/ids'

/**
 * A whole number that all pages add to. Each `add` counts once, whatever happens to its reply.
 * Curator: DistributedAtomicLong; kazoo: Counter.
 */
export class Counter extends Opaque {
  readonly #cell: Cell<number>

  /** @internal */
  constructor(context: RecipeContext, name: string, root: string = COUNTERS_ROOT) {
    super()
    this.#cell = new Cell(context, name, root)
  }

  /** The value as this replica sees it now; 0 before the first `add`. */
  async get(): Promise<number> {
    return (await this.#cell.get())?.value ?? 0
  }

  /**
   * Resolves with the sum after this addition. Rejects with BadArguments if `delta` or the sum is
   * no safe integer, and with Timeout, Aborted or SessionExpired; after these the call may have
   * counted all the same.
   */
  async add(delta: number, options: WaitOptions = {}): Promise<number> {
    checkInteger('delta', delta)
    const { value } = await this.#cell.update((sum = 0) => checkInteger('delta', sum + delta), options)
    return value
  }

  /** The value now, then after each change; see `Cell.watch`. */
  async *watch(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<number, void, undefined> {
    for await (const now of this.#cell.watch(options)) yield now?.value ?? 0
  }
}

function checkInteger(argument: string, value: number): number {
  if (Number.isSafeInteger(value)) return value
  throw refuse(argument, 'must be, and must lead to, a safe integer')
}

/**
 * Gives out numbers, each only once among all pages. A page takes them from a counter in blocks,
 * with one write for each block. Numbers that a page has taken and not used when it closes are
 * never given out.
 */
export class IdGenerator extends Opaque {
  readonly #counter: Counter
  readonly #block: number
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
   * Resolves with the next number. They begin at 1 and ascend within this object; of two pages, the
   * one that asks later may get the smaller number.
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
