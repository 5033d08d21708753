import { textOrEmpty } from '../base/bytes.ts'
import { hasCode } from '../base/errors.ts'
import { Opaque } from '../base/opaque.ts'
import type { Zxid } from '../base/zxid.ts'
import { unlessAborted } from '../client/abort.ts'
import type { Op, ZnodeClient } from '../client/api.ts'
import { checkFlag } from '../client/arguments.ts'
import type { WrongNames } from '../client/known-options.ts'
import { pinSession, untilNextSession, valuesAcrossSessions, type WatchedState } from './across-sessions.ts'
import { checkCallback, checkLossPolicy, checkWait, SIGNAL } from './arguments.ts'
import type { RecipeContext } from './context.ts'
import { waitSignal } from './deadline.ts'
import { type FencingToken, type LossPolicy, openHold } from './hold.ts'
import { enterQueue, sortContenders, untilGranted } from './lock-queue.ts'
import type { Watch } from './node-change.ts'
import { toNodeName } from './node-name.ts'
import { childrenOf, dataOrNull, deleteEphemeral, ensureNode } from './nodes.ts'
import { sessionIsOver, untilAnswered } from './retry.ts'

export const ELECTIONS_ROOT = '/tk/elections'

export interface Leader {
  /** The id that the leader has given itself. */
  readonly id: string
  /** Higher for each new leader of this election. */
  readonly epoch: Zxid
}

/**
 * The term of a leader. It may end at any time: watch `signal`, and put `guard()` into each `multi`
 * that only the leader may do.
 */
export interface Leadership extends Leader {
  readonly token: FencingToken
  /** Aborts, with a LockLostError as reason, when the term has ended or is lost: see LossPolicy. */
  readonly signal: AbortSignal
  /**
   * An operation for a `multi`: the whole transaction is refused (NoNode) once another candidate
   * may lead.
   */
  guard(): Op
  /** Ends the term, so that the next candidate leads. Idempotent. */
  resign(): Promise<void>
}

export interface LeadOptions {
  /**
   * Be a candidate again after each term, also after one that ended with its session, until
   * `signal` aborts. Default false.
   */
  readonly rejoin?: boolean
  /** Ends the candidacy, and the term if this candidate leads. */
  readonly signal?: AbortSignal
  /** When the signal of the leadership aborts. Default `suspended`. */
  readonly lossPolicy?: LossPolicy
}

const LEAD_OPTIONS: WrongNames<LeadOptions> = { ...SIGNAL, rejoin: 'requeue autoRequeue again', lossPolicy: 'onLoss' }

/** The first candidate in the queue, which leads, and the path of its node. */
interface First {
  readonly path: string
  readonly leader: Leader
}

/**
 * An election among pages: at any time at most one of the candidates leads. ZooKeeper: the leader
 * election recipe; Curator: LeaderSelector.
 */
export class Election extends Opaque {
  readonly #context: RecipeContext
  readonly #id: string
  readonly #queue: string

  /** @internal */
  constructor(context: RecipeContext, name: string, id: string) {
    super()
    this.#context = context
    this.#id = id
    this.#queue = `${ELECTIONS_ROOT}/${toNodeName('name', name)}`
  }

  /**
   * Waits until this candidate leads, then runs `fn`. The term ends when the promise of `fn`
   * settles, and `fn` should end when the signal of its leadership aborts. If the session ends
   * while the candidate waits, it is a candidate again in the next session.
   *
   * Resolves with the result of `fn`; with `rejoin`, with that of the term in which `signal`
   * aborts. Rejects as `fn` does, or with Aborted, SessionExpired or Closed; without `rejoin` also
   * with NoNode, if another client has deleted the node that waits.
   */
  async lead<T>(fn: (leadership: Leadership) => T | PromiseLike<T>, options: LeadOptions = {}): Promise<T> {
    checkCallback(fn)
    const policy = checkLossPolicy(checkWait(options, LEAD_OPTIONS).lossPolicy)
    const rejoin = checkFlag(options.rejoin, 'rejoin')
    for (;;) {
      let term: AbortSignal | null = null
      const session = pinSession(this.#context)
      try {
        const result = await this.#term(
          session,
          (leadership) => {
            term = leadership.signal
            return fn(leadership)
          },
          policy,
          options.signal,
        )
        if (!rejoin || options.signal?.aborted) return result
      } catch (error) {
        // A candidate tries again if its session has ended while it waited. With `rejoin` it also
        // does so if another client has deleted its node while it waited, and after a lost term:
        // `fn` may then have thrown the error of its signal. All other errors are for the caller.
        const lostSession = term === null && sessionIsOver(error)
        const mayRejoin = rejoin && (term === null ? hasCode(error, 'NoNode') : (term as AbortSignal).aborted)
        if (options.signal?.aborted || !(lostSession || mayRejoin)) throw error
        if (sessionIsOver(error)) await untilNextSession(this.#context, session, error, options.signal)
      }
    }
  }

  async #term<T>(
    { client, clock, random }: RecipeContext,
    fn: (leadership: Leadership) => T | PromiseLike<T>,
    policy: LossPolicy,
    signal: AbortSignal | undefined,
  ): Promise<T> {
    using wait = waitSignal(clock, { signal })
    wait.signal.throwIfAborted()
    const path = await enterQueue(client, random, this.#queue, 'exclusive', this.#id, wait.signal)
    try {
      await untilGranted(client, path, wait.signal)
      const hold = await openHold(client, this.#id, 'exclusive', path, policy, wait.signal)
      try {
        wait.signal.throwIfAborted()
        const stop = (): void => {
          hold.release().catch(() => {})
        }
        wait.signal.addEventListener('abort', stop, { signal: hold.signal })
        return await fn({
          id: this.#id,
          epoch: hold.token.zxid,
          token: hold.token,
          signal: hold.signal,
          guard: hold.guard,
          resign: hold.release,
        })
      } finally {
        // Not awaited any more once the signal aborts: there may be no connection.
        await unlessAborted(hold.release(), wait.signal).catch((error: unknown) => {
          if (!wait.signal.aborted) throw error
        })
      }
    } catch (error) {
      deleteEphemeral(client, path).catch(() => {})
      throw error
    }
  }

  /** The present leader as this replica sees it, or null. */
  async leader(): Promise<Leader | null> {
    return (await this.#first(this.#context.client))?.leader ?? null
  }

  /**
   * The present leader, then each change; null while there is none. If changes come faster than the
   * reader takes them, it gets only the newest. Ends by `break` or `signal`; throws when the
   * `Keeper` has ended.
   */
  async *observe(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<Leader | null, void, undefined> {
    const { signal } = checkWait(options, SIGNAL)
    const read = async (client: ZnodeClient): Promise<WatchedState<First | null>> => {
      const first = await this.#first(client, signal)
      return { value: first, zxid: first?.leader.epoch ?? null }
    }
    // If there is a leader, only its own node is watched: candidates that come and go cause no
    // reads.
    const isCurrent = async (client: ZnodeClient, { value }: WatchedState<First | null>, watch: Watch) =>
      value === null
        ? (await this.#watchQueue(client, watch)) === 0
        : (await dataOrNull(client, value.path, { watch })) !== null
    for await (const first of valuesAcrossSessions(this.#context, read, isCurrent, signal)) yield first?.leader ?? null
  }

  /**
   * Watches the queue, and resolves with the number of candidates. Creates the queue if it is
   * missing, because only the children of an existing node can be watched.
   */
  async #watchQueue(client: ZnodeClient, watch: Watch): Promise<number> {
    await ensureNode(client, this.#queue, 'container')
    return sortContenders((await client.getChildren(this.#queue, { watch })).children).length
  }

  async #first(client: ZnodeClient, signal?: AbortSignal): Promise<First | null> {
    for (;;) {
      const first = sortContenders(await childrenOf(client, this.#queue, signal))[0]
      if (first === undefined) return null
      const path = `${this.#queue}/${first.name}`
      const node = await untilAnswered(client, (call) => dataOrNull(client, path, call), signal)
      if (node !== null) return { path, leader: { id: textOrEmpty(node.data), epoch: node.stat.czxid } }
    }
  }
}
