import { hasCode } from '../base/errors.ts'
import { type SessionId, sessionToHex } from '../base/ids.ts'
import { jsonable } from '../base/jsonable.ts'
import { Opaque } from '../base/opaque.ts'
import { checkData, checkFlag, isAmount, refuse } from '../client/arguments.ts'
import type { WrongNames } from '../client/known-options.ts'
import { checkCallback, checkLossPolicy, checkWait, SIGNAL } from './arguments.ts'
import type { RecipeContext } from './context.ts'
import { sleep, WAIT, waitSignal } from './deadline.ts'
import { type Hold, type HoldSet, holdSet, LockLostError, type LossPolicy, openHold } from './hold.ts'
import {
  countHolders,
  enterQueue,
  type LockMode,
  positionOf,
  requestRelease,
  sortContenders,
  stealLock,
  untilGranted,
} from './lock-queue.ts'
import { untilGone } from './node-change.ts'
import { fromNodeName, toNodeName } from './node-name.ts'
import { childrenOf, dataOrNull, deleteEphemeral, deleteNode } from './nodes.ts'
import { untilAnswered } from './retry.ts'

/** Each lock of the application is a queue of nodes below this one. */
export const LOCKS_ROOT = '/tk/locks'

export interface AcquireOptions {
  /**
   * `shared` holders hold the lock together. Locks are given in the order of arrival, so that
   * neither mode starves. Default `exclusive`.
   */
  readonly mode?: LockMode
  /** In milliseconds. After this time the wait ends with `Timeout`. */
  readonly timeout?: number
  /** Ends the wait with `Aborted`. It does not end a hold. */
  readonly signal?: AbortSignal
  /** When the hold's `signal` aborts. Default `suspended`. */
  readonly lossPolicy?: LossPolicy
  /**
   * Take the lock away from its holders, before all others that wait: the holders' `signal` aborts,
   * and their guard is refused. Only with the mode `exclusive`, and not with `ifAvailable`.
   */
  readonly steal?: boolean
}

export interface LockOptions extends AcquireOptions {
  /** Do not wait: the callback gets null if the lock is not free. */
  readonly ifAvailable?: boolean
}

const ACQUIRE_OPTIONS: WrongNames<AcquireOptions> = {
  ...WAIT,
  mode: 'type kind',
  lossPolicy: 'onLoss',
  steal: 'force',
}
const LOCK_OPTIONS: WrongNames<LockOptions> = { ...ACQUIRE_OPTIONS, ifAvailable: 'noWait tryOnce nowait' }

export interface RevokeOptions {
  /** The holders get it as the reason of `hold.asked`. Default "revoked". */
  readonly reason?: string
  /** How long the holders may take to finish and release the lock, in milliseconds. Default 0. */
  readonly grace?: number
  readonly signal?: AbortSignal
}

const REVOKE_OPTIONS: WrongNames<RevokeOptions> = {
  ...SIGNAL,
  reason: 'message why',
  grace: 'timeout delay patience',
}

export interface LockInfo {
  readonly name: string
  readonly mode: LockMode
  readonly session: SessionId
  /** The session in hexadecimal, under the name that `navigator.locks.query` uses. */
  readonly clientId: string
  /** When the lock was asked for: milliseconds since 1970, by the leader's clock. */
  readonly since: number
}

/**
 * Locks by name, as `navigator.locks`, but for all pages of the ensemble. They are not reentrant.
 * Protect what you change by the hold's `guard()` or `token`. Its `signal` alone is not enough: it
 * only lets this page stop early when the lock is lost. ZooKeeper: the lock and read-write lock
 * recipes.
 */
export class Locks extends Opaque {
  readonly #context: RecipeContext
  readonly #root: string

  /** @internal */
  constructor(context: RecipeContext, root: string = LOCKS_ROOT) {
    super()
    this.#context = context
    this.#root = root
  }

  /**
   * Waits for the lock, holds it until the callback's promise settles, and settles as that does.
   * The wait rejects as that of `acquire`, but with the signal's own reason if `signal` aborts. If
   * the lock is stolen or revoked while the callback runs, this rejects with an AbortError. Both
   * are as in `navigator.locks`.
   */
  request<T>(name: string, callback: (hold: Hold) => T | PromiseLike<T>): Promise<T>
  request<T>(
    name: string,
    options: LockOptions & { readonly ifAvailable: true },
    callback: (hold: Hold | null) => T | PromiseLike<T>,
  ): Promise<T>
  request<T>(
    name: string,
    options: LockOptions & { readonly ifAvailable?: false },
    callback: (hold: Hold) => T | PromiseLike<T>,
  ): Promise<T>
  async request<T>(
    name: string,
    ...rest:
      | readonly [(hold: Hold) => T | PromiseLike<T>]
      | readonly [LockOptions, ((hold: Hold) => T | PromiseLike<T>) | ((hold: Hold | null) => T | PromiseLike<T>)]
  ): Promise<T> {
    const [options, callback] = rest.length === 1 ? [{}, rest[0]] : rest
    checkCallback(callback)
    const hold = await this.#acquire(name, checkWait(options, LOCK_OPTIONS)).catch((error: unknown) => {
      throw hasCode(error, 'Aborted') && options.signal?.aborted ? options.signal.reason : error
    })
    // Null comes only with `ifAvailable`, and then the callback takes it.
    if (hold === null) return await (callback as (hold: Hold | null) => T | PromiseLike<T>)(null)
    const over = new AbortController()
    const takenAway = new Promise<never>((_, reject) => {
      const look = (): void => {
        const { reason } = hold.signal
        if (reason instanceof LockLostError && reason.loss === 'revoked')
          reject(new DOMException(reason.message, 'AbortError'))
      }
      look()
      hold.signal.addEventListener('abort', look, { signal: over.signal })
    })
    try {
      return await Promise.race([(async () => callback(hold))(), takenAway])
    } finally {
      over.abort()
      await hold.release()
    }
  }

  /**
   * Takes all of these locks, or none. All pages take them in the same order, so that two pages
   * never wait for each other. `timeout` is for all of them together.
   *
   * Rejects as `acquire` does, and with NoNode if another page took one lock away while this page
   * waited for the others. The locks that were taken are released then.
   */
  async acquireAll(names: readonly string[], options: AcquireOptions = {}): Promise<HoldSet> {
    if (!Array.isArray(names) || names.length === 0) throw refuse('names', 'must be an array with at least one name')
    const { timeout, ...each } = checkWait(options, ACQUIRE_OPTIONS)
    using wait = waitSignal(this.#context.clock, { timeout, signal: each.signal })
    const holds: Hold[] = []
    try {
      for (const name of [...new Set(names)].sort()) {
        holds.push(await this.acquire(name, { ...each, signal: wait.signal }))
      }
      await this.#renewHolds(holds, checkLossPolicy(options.lossPolicy), wait.signal)
      return holdSet(holds)
    } catch (error) {
      // Not awaited: the caller's wait must end now, also if there is no connection.
      for (const hold of holds) hold.release().catch(() => {})
      throw error
    }
  }

  /**
   * Replaces the holds that have ended because the connection was interrupted while this page
   * waited for the other locks. The session still has these locks, and the caller has not seen a
   * hold yet. Rejects with NoNode if another page has taken a lock.
   */
  async #renewHolds(holds: Hold[], policy: LossPolicy, signal: AbortSignal): Promise<void> {
    const isOver = (hold: Hold): boolean => hold.signal.aborted
    // While one hold is replaced, another may end.
    for (let at = holds.findIndex(isOver); at >= 0; at = holds.findIndex(isOver)) {
      const { name, mode, token } = holds[at] as Hold
      holds[at] = await openHold(this.#context.client, name, mode, token.path, policy, signal, token.zxid)
    }
  }

  /**
   * Asks the holders to release the lock, gives them `grace` milliseconds, and then takes it away:
   * from then on their guards are refused. Resolves when they do not hold it any more. Rejects with
   * Aborted, BadArguments, or SessionExpired or Closed, after which they may still hold it.
   */
  async revoke(name: string, options: RevokeOptions = {}): Promise<void> {
    const { client, clock } = this.#context
    const queue = `${this.#root}/${toNodeName('name', name)}`
    const { grace = 0, signal: given, reason = 'revoked' } = checkWait(options, REVOKE_OPTIONS)
    checkData(reason, 'reason')
    if (!isAmount(grace)) throw refuse('grace', 'must be a number of milliseconds, 0 or more')
    using wait = waitSignal(clock, { signal: given })
    const { signal } = wait
    const contenders = sortContenders(await childrenOf(client, queue, signal))
    const paths = contenders.slice(0, countHolders(contenders)).map((contender) => `${queue}/${contender.name}`)
    const revocations = paths.map(async (path) => {
      if (!(await requestRelease(client, path, reason, signal))) return
      const stop = new AbortController()
      const graceIsOver = sleep(clock, Number(grace), AbortSignal.any([stop.signal, signal]))
      await Promise.race([graceIsOver, untilGone(client, path, stop.signal)]).finally(() => stop.abort())
      await deleteNode(client, path, signal)
    })
    await Promise.all(revocations)
  }

  /**
   * Waits for the lock. Rejects with Timeout, Aborted, SessionExpired, Closed or BadArguments, and
   * with NoNode if another client has deleted the node that waits.
   */
  async acquire(name: string, options: AcquireOptions = {}): Promise<Hold> {
    // Null comes only with `ifAvailable`.
    return (await this.#acquire(name, { ...checkWait(options, ACQUIRE_OPTIONS), ifAvailable: false })) as Hold
  }

  async #acquire(name: string, options: LockOptions): Promise<Hold | null> {
    const { client, clock, random } = this.#context
    const { mode = 'exclusive', lossPolicy, signal, timeout } = options
    if (mode !== 'exclusive' && mode !== 'shared') throw refuse('mode', 'must be "exclusive" or "shared"')
    const steal = checkFlag(options.steal, 'steal')
    const ifAvailable = checkFlag(options.ifAvailable, 'ifAvailable')
    if (steal && (mode === 'shared' || ifAvailable))
      throw refuse('steal', 'needs the mode exclusive, and cannot be used with ifAvailable')
    const policy = checkLossPolicy(lossPolicy)
    const queue = `${this.#root}/${toNodeName('name', name)}`
    using wait = waitSignal(clock, { signal, timeout })
    wait.signal.throwIfAborted()
    const path = steal
      ? await stealLock(client, random, queue, wait.signal)
      : await enterQueue(client, random, queue, mode, null, wait.signal)
    try {
      const position = ifAvailable
        ? await positionOf(client, path, wait.signal)
        : { blocker: null, zxid: await untilGranted(client, path, wait.signal) }
      if (position.blocker !== null) {
        await deleteEphemeral(client, path, wait.signal)
        return null
      }
      return await openHold(client, name, mode, path, policy, wait.signal, position.zxid)
    } catch (error) {
      // Not awaited: the caller's wait must end now, also if there is no connection.
      deleteEphemeral(client, path).catch(() => {})
      throw error
    }
  }

  /**
   * The holders and the waiting requests of one lock, or of all, in the order of the queues. The
   * locks are read one after the other, and may have changed since.
   */
  async query(name?: string): Promise<{ readonly held: readonly LockInfo[]; readonly pending: readonly LockInfo[] }> {
    const { client } = this.#context
    const queues = name === undefined ? await childrenOf(client, this.#root) : [toNodeName('name', name)]
    const held: LockInfo[] = []
    const pending: LockInfo[] = []
    for (const queue of queues) {
      const contenders = sortContenders(await childrenOf(client, `${this.#root}/${queue}`))
      const holders = countHolders(contenders)
      const nodes = await Promise.all(
        contenders.map((contender) =>
          untilAnswered(client, () => dataOrNull(client, `${this.#root}/${queue}/${contender.name}`)),
        ),
      )
      contenders.forEach((contender, i) => {
        const stat = nodes[i]?.stat
        if (stat === undefined) return
        const session = stat.ephemeralOwner
        const info = jsonable({
          name: fromNodeName(queue),
          mode: contender.mode,
          session,
          clientId: sessionToHex(session),
          since: stat.ctime,
        })
        if (i < holders) held.push(info)
        else pending.push(info)
      })
    }
    return { held, pending }
  }
}
