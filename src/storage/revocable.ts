// Moves a log's Web Locks away from a worker that has stopped without releasing them. An owner
// agrees to that by holding a further lock, its *offer*. To *evict* it is to steal and release its
// other locks, after which the log is free, as if its tab had crashed. docs/protocol.md, "Taking
// over from a silent tab", explains why that is safe.

import { swallow } from '../base/debug.ts'
import { replicaLock } from '../base/liveness-locks.ts'
import { type HeldLock, holderOf, type LockState, type Locks, stealLock, tryLock, waitForLock } from './locks.ts'
import {
  adoptionLock,
  bootstrapLock,
  claimLock,
  type Identity,
  maintenanceLock,
  offeredBy,
  offerPrefix,
} from './names.ts'
import type { Recovered } from './txn-log.ts'

export interface Offer extends HeldLock {
  /** The name of the offer's lock. */
  readonly name: string
  /** See `TxnLog.isOwner`. It also works after `release`. */
  isOwner(): Promise<boolean>
}

/** Another worker's log, which that worker has offered. */
export interface OfferedLog {
  readonly identity: Identity
  readonly offer: string
}

/**
 * Offers a log whose `claim` this worker holds. The log must be open, fenced by a mark and without
 * a journal, because the worker may continue at any step after it was evicted. Resolves with null
 * if the browser does not say who holds a lock.
 */
export async function offerLog(
  locks: Locks,
  log: Pick<Recovered, keyof Identity | 'incarnation'>,
  claim: HeldLock,
): Promise<Offer | null> {
  const name = `${offerPrefix(log)}${log.incarnation}`
  const lockName = claimLock(log)
  const { release } = await waitForLock(locks, name, undefined)
  const self = holderOf(await locks.query(), name)
  if (self === undefined) {
    release()
    return null
  }
  let wasStolen = false
  void claim.stolen?.then(() => {
    wasStolen = true
  })
  // The query detects a steal before this worker is notified. `wasStolen` is still needed, because
  // this worker may reacquire the free lock when it looks for logs to delete.
  const isOwner = async (): Promise<boolean> => holderOf(await locks.query(), lockName) === self && !wasStolen
  return { name, release, isOwner: () => isOwner().catch(swallow(false)) }
}

/** True if a worker that has offered this log still has it open, even after an eviction. */
export const isOffered = ({ held = [] }: LockState, log: Identity): boolean =>
  held.some(({ name }) => name?.startsWith(offerPrefix(log)))

/** The locks that only one worker of a browser has, and that an eviction frees too. */
const dutiesOf = ({ ensemble }: Identity): string[] => [adoptionLock(ensemble), maintenanceLock(ensemble)]

/**
 * Lists the offers of other workers in `self`'s ensemble, as far as an eviction would free a lock.
 * A former owner may have woken briefly, and acquired the adoption or maintenance lock.
 */
export async function offeredLogs(locks: Locks, self: Identity): Promise<OfferedLog[]> {
  const state = await locks.query()
  const thisWorker = holderOf(state, claimLock(self))
  return (state.held ?? []).flatMap(({ name: offer = '', clientId }) => {
    const identity = offeredBy(offer)
    if (identity?.ensemble !== self.ensemble || clientId === thisWorker) return []
    const holdsAny = [claimLock(identity), ...dutiesOf(self)].some((name) => holderOf(state, name) === clientId)
    return holdsAny ? [{ identity, offer }] : []
  })
}

/**
 * Evicts the owners of these logs of the ensemble called `name`. Resolves with true if it has freed
 * any. Does nothing while another worker claims a log or evicts.
 */
export async function evictOwners(locks: Locks, name: string, logs: readonly OfferedLog[]): Promise<boolean> {
  const turn = await tryLock(locks, bootstrapLock(name))
  if (turn === null) return false
  try {
    return (await Promise.all(logs.map((log) => evictOwner(locks, log)))).includes(true)
  } finally {
    turn.release()
  }
}

async function evictOwner(locks: Locks, { identity, offer }: OfferedLog): Promise<boolean> {
  // A steal is unconditional. This waiting request keeps others from getting the lock between the
  // query and the steal, so that it cannot hit an owner that has made no offer.
  const over = new AbortController()
  const place = waitForLock(locks, claimLock(identity), over.signal).catch(swallow())
  let claim: HeldLock | undefined
  try {
    const state = await locks.query()
    const owner = holderOf(state, offer)
    if (owner === undefined) return false
    for (const name of dutiesOf(identity)) await takeFrom(locks, name, owner)
    if (holderOf(state, claimLock(identity)) !== owner) return false
    await takeFrom(locks, replicaLock(identity), owner)
    // The claim goes last, so that another tab can repeat an eviction that is interrupted.
    claim = await stealLock(locks, claimLock(identity))
    return true
  } finally {
    over.abort()
    claim?.release()
    void place.then((lock) => lock?.release())
  }
}

/**
 * Steals and releases a lock until `owner` neither holds it nor waits for it. A stopped worker
 * would be granted a waiting request later, and never release it.
 */
async function takeFrom(locks: Locks, name: string, owner: string): Promise<void> {
  for (;;) {
    const { held = [], pending = [] } = await locks.query()
    if (![...held, ...pending].some((lock) => lock.name === name && lock.clientId === owner)) return
    const stolen = await stealLock(locks, name)
    stolen.release()
  }
}
