import { hasCode } from '../base/errors.ts'
import { Opaque } from '../base/opaque.ts'
import { refuse } from '../client/arguments.ts'
import type { WrongNames } from '../client/known-options.ts'
import { acrossSessions } from './across-sessions.ts'
import { checkCallback, checkWait, SIGNAL } from './arguments.ts'
import { nonce, type RecipeContext } from './context.ts'
import { fnv1a } from './hash.ts'
import type { Hold } from './hold.ts'
import { Locks } from './locks.ts'
import { Group } from './membership.ts'
import { toNodeName } from './node-name.ts'
import { sessionIsOver } from './retry.ts'

const PARTITIONS_ROOT = '/tk/partitions'
/**
 * The locks of the items, by partition. They are not below LOCKS_ROOT, because the application's
 * locks may have any name there.
 */
const SHARES_ROOT = '/tk/shares'

/**
 * The member that an item belongs to, null if there are no members. Each pair of member and item
 * has a score, and the highest one wins (rendezvous hashing). So a member that comes or goes moves
 * only its own items.
 */
export function ownerOf(item: string, members: readonly string[]): string | null {
  let best: string | null = null
  let most = -1
  for (const member of members) {
    const score = fnv1a(`${member}\0${item}`)
    if (score > most || (score === most && best !== null && member < best)) {
      best = member
      most = score
    }
  }
  return best
}

/** An item that this page works on. */
export interface Share {
  readonly item: string
  /**
   * The lock of this item. A `multi` with its `guard()` is refused when the item belongs to another
   * page.
   */
  readonly hold: Hold
  /**
   * Aborts when the item must go to another page, which waits until the work here has ended; when
   * this page ends its part; and when the lock is lost.
   */
  readonly signal: AbortSignal
}

export interface PartitionOptions {
  readonly signal?: AbortSignal
  /** The name of this page among the members. Default: random. */
  readonly id?: string
}

type Work = Parameters<Partition['run']>[0]

const RUN_OPTIONS: WrongNames<PartitionOptions> = { ...SIGNAL, id: 'name memberId' }

/**
 * Splits items among the pages that take part. Each item has a lock, so only one page at a time
 * works on it. When a page comes or goes, only the items that must move do so, and the work on all
 * others goes on. (Curator's and kazoo's SetPartitioner release everything at every change.)
 */
export class Partition extends Opaque {
  readonly #context: RecipeContext
  readonly #name: string
  readonly #items: readonly string[]
  /** The path of the items' locks. */
  readonly #locks: string

  /** @internal */
  constructor(context: RecipeContext, name: string, items: readonly string[]) {
    super()
    const texts = Array.isArray(items) && items.every((item) => typeof item === 'string')
    if (!texts || new Set(items).size !== items.length)
      throw refuse('items', 'must be an array of strings that are all different')
    for (const item of items) toNodeName('items', item)
    this.#context = context
    this.#name = name
    this.#items = items
    this.#locks = `${SHARES_ROOT}/${toNodeName('name', name)}`
  }

  /**
   * Takes part until `signal` aborts. Calls `work` for each item that this page gets. If `work` is
   * done before its item goes to another page, it is called again only after the item has gone and
   * come back, or after its lock was lost, for example because the connection was interrupted.
   *
   * Resolves when all items are given back, for which it waits for a connection. Rejects as `work`
   * does, with NodeExists if another session takes part with the same `id`, and when the `Keeper`
   * has ended; this page does not take part any more then.
   */
  async run(work: (share: Share) => PromiseLike<void> | void, options: PartitionOptions = {}): Promise<void> {
    checkCallback(work, 'work')
    checkWait(options, RUN_OPTIONS)
    const group = new Group(this.#context, this.#name, PARTITIONS_ROOT)
    const id = options.id ?? nonce(this.#context.random)
    const stop = new AbortController()
    options.signal?.addEventListener('abort', () => stop.abort(), { signal: stop.signal })
    if (options.signal?.aborted) return
    await using _membership = await group.join(null, { id })
    /** The items that this page works on, or whose locks it waits for. */
    const shares = new Map<string, { readonly giveAway: AbortController; readonly done: Promise<void> }>()
    const failures: unknown[] = []
    let members: readonly string[] = []
    /** Begins work on the items that are this page's now, and ends it on those that are not. */
    const review = (): void => {
      if (stop.signal.aborted) return
      for (const item of this.#items) {
        const share = shares.get(item)
        if (ownerOf(item, members) !== id) share?.giveAway.abort()
        else if (share === undefined) begin(item)
      }
    }
    const begin = (item: string): void => {
      const giveAway = new AbortController()
      const ended = (): void => {
        shares.delete(item)
        // The item may belong to this page again, or only its lock was lost.
        review()
      }
      const failed = (error: unknown): void => {
        failures.push(error)
        stop.abort()
      }
      shares.set(item, { giveAway, done: this.#work(item, giveAway.signal, work).then(ended, failed) })
    }
    try {
      for await (const now of group.watch({ signal: stop.signal })) {
        members = now.map((member) => member.id)
        review()
      }
    } finally {
      stop.abort()
      for (const { giveAway } of shares.values()) giveAway.abort()
      await Promise.all([...shares.values()].map(({ done }) => done))
    }
    if (failures.length > 0) throw failures[0]
  }

  /**
   * Works on an item until it goes to another page, or its lock is lost. If the session ends, the
   * work begins anew in the next one.
   */
  async #work(item: string, giveAway: AbortSignal, work: Work): Promise<void> {
    try {
      await acrossSessions(this.#context, (session) => this.#workInSession(session, item, giveAway, work), giveAway)
    } catch (error) {
      if (!giveAway.aborted || !hasCode(error, 'Aborted')) throw error
    }
  }

  /**
   * As `#work`, in one session. Keeps the lock until `work` has ended and the item must go, so that
   * no other page does the work again.
   */
  async #workInSession(session: RecipeContext, item: string, giveAway: AbortSignal, work: Work): Promise<void> {
    let signal = giveAway
    try {
      await using hold = await new Locks(session, this.#locks).acquire(item, { signal: giveAway })
      signal = AbortSignal.any([giveAway, hold.signal])
      await work({ item, hold, signal })
      if (!signal.aborted) {
        await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))
      }
    } catch (error) {
      if (sessionIsOver(error)) throw error
      // Another client has deleted the node that waited for the lock. `review` begins anew.
      if (signal === giveAway && hasCode(error, 'NoNode')) return
      // `work` may end with the error of its signal.
      const isAbort =
        error === signal.reason || hasCode(error, 'Aborted') || (error as Partial<Error>)?.name === 'AbortError'
      if (!signal.aborted || !isAbort) throw error
    }
  }
}
