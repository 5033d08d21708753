import { textOrEmpty } from '../base/bytes.ts'
import { hasCode, KeeperError } from '../base/errors.ts'
import { confirmEvery, connectedLimit } from '../base/hold-timeouts.ts'
import type { Zxid } from '../base/zxid.ts'
import { unlessAborted } from '../client/abort.ts'
import type { CallOptions, Op, Stat, WatchEvent, ZnodeClient } from '../client/api.ts'
import { noteReleased } from '../client/retrying/after-stop.ts'
import type { PlaceInLine } from '../client/retrying/call-order.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import { deleteEphemeral } from '../client/retrying/nodes.ts'
import { sessionEnd, settleOutcome, untilAnswered } from '../client/retrying/retry.ts'
import { scopeOf } from '../client/scope.ts'
import type { LockMode } from './lock-queue.ts'

/**
 * Why a lock is no longer held.
 *
 * - `suspended`: the connection was interrupted, or the session may be about to expire.
 * - `lost`: the session has ended.
 * - `revoked`: another client has taken the lock away.
 * - `released`: this page has called `release()`.
 */
export type LossCause = 'suspended' | 'lost' | 'revoked' | 'released'

/**
 * The abort reason of the `signal` of a {@link Hold} or a {@link Leadership}, and the error of a
 * write that was refused because it was called under a lost lock or term. That write had no effect.
 */
export class LockLostError extends Error {
  /** Always `'LockLostError'`. */
  override readonly name = 'LockLostError'
  /** Always `'LockLost'`. */
  readonly code = 'LockLost'
  /** Why the lock is no longer held. */
  readonly loss: LossCause
  /** Set only if this is the error of a refused write, which has had no effect. */
  declare readonly outcome?: 'not-applied'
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
 * - `lost`: only when the session has ended. Another page may have the lock by then.
 *
 * Without a policy, a hold survives a short interruption, such as a change of the ensemble's
 * leader. Its signal aborts five to seven tenths of a session timeout after the last contact, before
 * the session can expire. It aborts immediately if the session timeout is 5 s or less, with the role
 * `client`, with the option `server`, and in a test ensemble. A page that is asleep learns of the
 * loss too late, so protect writes to other systems with the fencing token.
 *
 * The default is the same for permits, terms and partitions. A member that is still connected also
 * aborts such holds if no quorum has confirmed its session for almost a whole timeout. With
 * `suspended`, the signal also aborts after every freeze.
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
 *
 * A lock protects the page's writes until `release`: see {@link Locks}. So release a lost hold too.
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
   * lock is no longer held. Writes that replace or delete data without a version get it
   * automatically, so only other transactions need it, such as one that only creates nodes.
   */
  guard(): Op
  /**
   * Releases the lock, after the writes that were called under it have settled. Resolves when its
   * node is deleted. Idempotent.
   */
  release(): Promise<void>
}

/** A lock or permits that this session has acquired. */
interface Grant extends Pick<Hold, 'name' | 'mode'> {
  /** The path of the holder's node. */
  readonly path: string
  readonly policy: LossPolicy | undefined
  /**
   * The token's `zxid`, which must be higher than those of all earlier holders. The default is the
   * zxid of the node's creation.
   */
  readonly fence?: Zxid
  /**
   * A time before the session sent a write that has succeeded, by the context's clock. The session
   * cannot expire within one timeout of it. Null if the request has waited since that write.
   */
  readonly confirmedAt: number | null
  /** The hold does not open before the earlier requests have left this line, and then leaves it. */
  readonly place?: PlaceInLine | null
}

/** A hold, and what its `Section` needs to know and do besides. */
export interface OpenedHold {
  readonly hold: Hold
  /**
   * Aborts with a LockLostError when the page learns that the node is gone. The hold's own signal
   * may abort earlier, in an interruption that the session survives.
   */
  readonly gone: AbortSignal
  /** Aborts the hold's signal as `release` does, but keeps the node. */
  stop(): void
  /** Reports that a guard has found the node missing. */
  noteDeleted(): void
}

/** When a confirming write was sent, and for how many milliseconds after that a hold may open. */
interface Confirmation {
  readonly sentAt: number
  readonly ageMax: number
}

/** The confirmation with which each session has opened its latest hold. */
const newLastUsed = (): { confirmation?: Confirmation } => ({})

/**
 * Restarts the session's timeout at the leader, or rejects if the session or its node is gone. A
 * `sync` proves less: it also succeeds while the end of the session is proposed but not committed.
 */
async function confirmSession(client: ZnodeClient, path: string, signal: AbortSignal): Promise<void> {
  try {
    await untilAnswered(client, (options) => client.multi([{ op: 'check', path }], options), signal)
  } catch (error) {
    // A full disk must not stop the queue, because the next holder may be the one that makes room.
    if (!hasCode(error, 'QuotaExceeded')) throw error
    await settleOutcome(client, path, signal)
  }
}

/**
 * Creates the Hold for a grant. Rejects with NoNode if its node is gone or belongs to another
 * session. If the connection is interrupted during this call, the call waits for it to return, and
 * the lock does not count as lost.
 *
 * A waiting request learns of its turn by local reads, which also work while the leader does not
 * hear this page. So the hold opens only once the session has a recent confirmation.
 */
export async function openHold(
  { client, clock }: Pick<RecipeContext, 'client' | 'clock'>,
  grant: Grant,
  signal: AbortSignal,
): Promise<OpenedHold> {
  const { name, mode, path, policy, fence, place } = grant
  const end = new AbortController()
  const lose = (loss: LossCause): void => {
    if (!end.signal.aborted) end.abort(new LockLostError(name, loss))
  }
  const gone = new AbortController()
  let released: Promise<void> | null = null
  const vanish = (loss: LossCause): void => {
    if (gone.signal.aborted) return
    const error = new LockLostError(name, released === null ? loss : 'released')
    // The listeners of the hold's signal may write, so its section must know first.
    gone.abort(error)
    end.abort(error)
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
    if (type === 'NodeDeleted') vanish('revoked')
    else if (!gone.signal.aborted && released === null)
      look().catch((error: unknown) => vanish(hasCode(error, 'NoNode') ? 'revoked' : 'lost'))
  }
  const deadline = policy === undefined ? scopeOf(client).holdDeadline : undefined
  let confirmation: Confirmation = {
    sentAt: grant.confirmedAt ?? Number.NEGATIVE_INFINITY,
    ageMax: confirmEvery(client.sessionTimeout),
  }
  const lastUsed = scopeOf(client).part(newLastUsed)
  const age = (): number => clock.now() - confirmation.sentAt
  const isUnconfirmed = (): boolean => deadline?.isInDoubt === true || age() > confirmation.ageMax
  let stat: Stat
  try {
    // The state listener below sees only later changes, so it would miss an interruption that has
    // already begun. In that case read again, which waits until the connection is back.
    do {
      if (isUnconfirmed()) {
        // The limit doubles with each confirmation, so that a slow link gets its turn.
        const ageMax = Math.min(2 * confirmation.ageMax, connectedLimit(client.sessionTimeout))
        confirmation = { sentAt: clock.now(), ageMax }
        await confirmSession(client, path, signal)
        if (deadline !== undefined) deadline.isInDoubt = false
      }
      stat = await look(signal)
      if (place) {
        if (place.earlier !== null) await unlessAborted(place.earlier, signal)
        // Otherwise each request of a burst would confirm the session again, one after the other.
        const last = lastUsed.confirmation
        if (last !== undefined && last.sentAt >= confirmation.sentAt) confirmation = last
      }
    } while (isUnconfirmed() || (policy !== 'lost' && client.state === 'suspended'))
    // The session may have ended while earlier requests were pending.
    const over = sessionEnd(client)
    if (over !== null) throw over
    if (end.signal.aborted || stat.ephemeralOwner !== client.sessionId)
      throw new KeeperError('NoNode', `not owned by this session: ${path}`, { path })
  } catch (error) {
    vanish('lost')
    throw error
  }
  client.onState(
    ({ state }) => {
      if (state === 'lost' || state === 'closed') vanish('lost')
      else if (state === 'suspended' && policy !== 'lost' && deadline === undefined) lose('suspended')
    },
    { signal: gone.signal },
  )
  lastUsed.confirmation = confirmation
  place?.[Symbol.dispose]()
  scopeOf(client).owned?.claim(path)
  deadline?.add(() => lose('suspended'), end.signal, age())
  const stop = (): void => {
    if (!end.signal.aborted) noteReleased(client, path)
    lose('released')
  }
  const release = (): Promise<void> => {
    stop()
    released ??= deleteEphemeral(client, path).then(() => vanish('released'))
    return released
  }
  const hold: Hold = {
    name,
    mode,
    token: { zxid: fence ?? stat.czxid, path, version: stat.version },
    signal: end.signal,
    asked: asked.signal,
    guard: () => ({ op: 'check', path, version: -1 }),
    release,
    [Symbol.asyncDispose]: release,
  }
  return { hold, gone: gone.signal, stop, noteDeleted: () => vanish(sessionEnd(client) === null ? 'revoked' : 'lost') }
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
