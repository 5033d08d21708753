import { textOrEmpty } from '../base/bytes.ts'
import { hasCode, KeeperError } from '../base/errors.ts'
import type { Zxid } from '../base/zxid.ts'
import type { CallOptions, Op, Stat, WatchEvent, ZnodeClient } from '../client/api.ts'
import { holdDeadlines } from '../client/hold-deadline.ts'
import type { LockMode } from './lock-queue.ts'
import { deleteEphemeral } from './nodes.ts'
import { untilAnswered } from './retry.ts'

/**
 * Why a lock is no longer held.
 *
 * - `suspended`: the connection was interrupted, or the session may be about to expire.
 * - `lost`: the session has ended.
 * - `revoked`: another client has taken the lock away.
 * - `released`: this page has called `release()`.
 */
export type LossCause = 'suspended' | 'lost' | 'revoked' | 'released'

/** The abort reason of the `signal` of a {@link Hold} or a {@link Leadership}. */
export class LockLostError extends Error {
  /** Always `'LockLostError'`. */
  override readonly name = 'LockLostError'
  /** Always `'LockLost'`. */
  readonly code = 'LockLost'
  /** Why the lock is no longer held. */
  readonly loss: LossCause
  /** Creates the error. `what` names the lock in the message. */
  constructor(what: string, loss: LossCause) {
    super(`${what} is not held any more: ${loss}`)
    this.loss = loss
  }
}

/**
 * When the `signal` of a {@link Hold} aborts after the connection is lost.
 *
 * - `suspended`: as soon as the connection is interrupted.
 * - `lost`: only when the session has ended. Protect your writes with `guard()`.
 *
 * Without a policy, a hold survives a short interruption, such as a change of the ensemble's
 * leader. Its signal aborts about half a session timeout after the last contact, before the session
 * can expire. It aborts immediately if the session timeout is 5 s or less, with the role `client`,
 * with the option `server`, and in a test ensemble. It can be late if a link had stalled in one
 * direction before the lock was granted, so protect your writes with `guard()` in any case.
 */
export type LossPolicy = 'suspended' | 'lost'

/**
 * A fencing token, which lets a system outside of the ensemble refuse a stale lock holder. If a
 * lock is only used exclusively, such a system should refuse any request with a lower `zxid` than
 * it has already seen.
 */
export interface FencingToken {
  /**
   * Higher than that of every earlier holder that could not share the lock with this one. Holders
   * that share a lock may have the same value or different ones.
   */
  readonly zxid: Zxid
  /** The path of the holder's node, which exists for as long as the lock is held. */
  readonly path: string
  /** The version of that node when the lock was acquired. */
  readonly version: number
}

/**
 * A lock, or permits of a semaphore, that this page holds. The hold ends with `release`, with its
 * session, or when another client deletes its node. `await using` releases it.
 */
export interface Hold extends AsyncDisposable {
  /** The name of the lock or semaphore. */
  readonly name: string
  /** The mode in which the lock is held. Permits of a semaphore are always `shared`. */
  readonly mode: LockMode
  /** The fencing token of this hold, for systems outside of the ensemble. */
  readonly token: FencingToken
  /**
   * Aborts with a {@link LockLostError} when the lock is released or lost. See {@link LossPolicy}.
   */
  readonly signal: AbortSignal
  /**
   * Aborts when another page requests the lock with `locks.revoke`, with that page's `reason`. When
   * it aborts, finish your work and release the lock before it is taken away.
   */
  readonly asked: AbortSignal
  /**
   * Returns an operation for a `multi`. It makes the whole transaction fail with `NoNode` once the
   * lock is no longer held.
   */
  guard(): Op
  /** Releases the lock. Resolves when its node is deleted. Idempotent. */
  release(): Promise<void>
}

/**
 * Creates the Hold for a lock or permits that this session has acquired; `path` is its node.
 * Rejects with NoNode if the node is gone or belongs to another session. If the connection is
 * interrupted during this call, the call waits for it to return, and the lock does not count as
 * lost.
 *
 * `fence` becomes the token's `zxid`, and must be higher than those of all earlier holders. The
 * default is the zxid of the node's creation.
 */
export async function openHold(
  client: ZnodeClient,
  name: string,
  mode: LockMode,
  path: string,
  policy: LossPolicy | undefined,
  signal?: AbortSignal,
  fence?: Zxid,
): Promise<Hold> {
  const end = new AbortController()
  const lose = (loss: LossCause): void => {
    if (!end.signal.aborted) end.abort(new LockLostError(name, loss))
  }
  // Aborts when another page asks for the lock, with the text that it wrote as the reason.
  const asked = new AbortController()
  /**
   * Reads the node and watches it. Another page writes into the node to request the lock, and
   * deletes the node to take the lock away.
   */
  const look = async (until?: AbortSignal): Promise<Stat> => {
    const read = (options: CallOptions) => client.getData(path, { ...options, watch: changed })
    const { data, stat } = await untilAnswered(client, read, until)
    if (stat.version > 0) asked.abort(textOrEmpty(data))
    return stat
  }
  const changed = ({ type }: WatchEvent): void => {
    if (type === 'NodeDeleted') lose('revoked')
    else if (!end.signal.aborted) look().catch((error: unknown) => lose(hasCode(error, 'NoNode') ? 'revoked' : 'lost'))
  }
  const deadline = policy === undefined ? holdDeadlines.get(client) : undefined
  let stat: Stat
  try {
    // The state listener below sees only later changes, so it would miss an interruption that has
    // already begun. In that case read again, which waits until the connection is back.
    do {
      if (deadline?.isInDoubt) {
        await untilAnswered(client, (options) => client.sync(path, options), signal)
        deadline.isInDoubt = false
      }
      stat = await look(signal)
    } while (deadline?.isInDoubt || (policy !== 'lost' && client.state === 'suspended'))
    if (end.signal.aborted || stat.ephemeralOwner !== client.sessionId)
      throw new KeeperError('NoNode', `not owned by this session: ${path}`, { path })
  } catch (error) {
    lose('lost')
    throw error
  }
  client.onState(
    ({ state }) => {
      if (state === 'lost' || state === 'closed') lose('lost')
      else if (state === 'suspended' && policy !== 'lost' && deadline === undefined) lose('suspended')
    },
    { signal: end.signal },
  )
  deadline?.add(() => lose('suspended'), end.signal)
  let released: Promise<void> | null = null
  const release = (): Promise<void> => {
    lose('released')
    released ??= deleteEphemeral(client, path)
    return released
  }
  return {
    name,
    mode,
    token: { zxid: fence ?? stat.czxid, path, version: stat.version },
    signal: end.signal,
    asked: asked.signal,
    guard: () => ({ op: 'check', path, version: -1 }),
    release,
    [Symbol.asyncDispose]: release,
  }
}

/**
 * Several locks that are held together, from `locks.acquireAll`. Losing one of them aborts the
 * set's `signal`. `await using` releases them.
 */
export interface HoldSet extends AsyncDisposable {
  /** The individual holds, in the order in which the locks were acquired. */
  readonly holds: readonly Hold[]
  /** Aborts as soon as the signal of any hold does, with the same reason. */
  readonly signal: AbortSignal
  /**
   * Returns the guards of all holds. A `multi` that includes them fails with `NoNode` once any of
   * the locks is no longer held.
   */
  guards(): readonly Op[]
  /** Releases all locks. Idempotent. */
  release(): Promise<void>
}

export function holdSet(holds: readonly Hold[]): HoldSet {
  const release = async (): Promise<void> => {
    await Promise.all(holds.map((hold) => hold.release()))
  }
  return {
    holds,
    signal: AbortSignal.any(holds.map(({ signal }) => signal)),
    guards: () => holds.map((hold) => hold.guard()),
    release,
    [Symbol.asyncDispose]: release,
  }
}
