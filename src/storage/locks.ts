import { swallow } from '../base/debug.ts'
import { replicaLock } from '../base/liveness-locks.ts'
import { claimLock, type Identity } from './names.ts'

/** The part of the Web Locks API that is used here. */
export interface Locks {
  request<T>(
    name: string,
    options: { readonly ifAvailable?: boolean; readonly signal?: AbortSignal },
    callback: (lock: object | null) => Promise<T>,
  ): Promise<T>
  query(): Promise<{ readonly held?: readonly { readonly name?: string; readonly mode?: string }[] }>
}

/** Held until `release` is called or this worker dies. */
export interface HeldLock {
  release(): void
}

/** Takes the lock if it is free; otherwise returns null. */
export function tryLock(locks: Locks, name: string): Promise<HeldLock | null> {
  return hold(locks, name, { ifAvailable: true })
}

/**
 * Takes ownership of a replica, which `identity` names, or returns null if another worker owns it.
 *
 * A replica has two Web Locks. The *claim lock* decides who owns it, and no worker ever waits for
 * that lock. The *life lock* signals the owner's death: the owner holds it, and the other workers
 * of this browser wait for it in shared mode. One lock could not do both jobs, because a waiter in
 * a frozen tab is granted the life lock and does not release it.
 *
 * A new owner takes the life lock as soon as it is free. Until then the others cannot watch this
 * worker, and may notice its death a little later.
 *
 * Older versions take only the life lock, so this also returns null if that is held exclusively.
 */
export async function tryIdentity(locks: Locks, identity: Identity): Promise<HeldLock | null> {
  const claim = await tryLock(locks, claimLock(identity))
  if (claim === null) return null
  const life = replicaLock(identity)
  const immediate = await tryLock(locks, life)
  if (immediate !== null) return both(claim, () => immediate.release())
  // The life lock is taken. If only waiters hold it (in shared mode), this worker becomes the owner
  // now, and requests the life lock in the background.
  const { held = [] } = await locks.query()
  if (held.some(({ name, mode }) => name === life && mode !== 'shared')) {
    claim.release()
    return null
  }
  const over = new AbortController()
  const later = waitForLock(locks, life, over.signal)
  later.catch(swallow())
  return both(claim, () => {
    over.abort()
    later.then(
      (lock) => lock.release(),
      () => undefined,
    )
  })
}

/** Combines the two locks. Releases the life lock first, so that the next owner finds both free. */
const both = (claim: HeldLock, endLife: () => void): HeldLock => ({
  release() {
    endLife()
    claim.release()
  },
})

/** Waits for the lock. Rejects with the signal's reason. */
export async function waitForLock(locks: Locks, name: string, signal: AbortSignal | undefined): Promise<HeldLock> {
  const lock = await hold(locks, name, signal === undefined ? {} : { signal })
  // Never null: without `ifAvailable` a request is granted or rejected.
  return lock ?? waitForLock(locks, name, signal)
}

/** Requests a Web Lock, and keeps it by leaving the callback's promise pending until `release`. */
function hold(
  locks: Locks,
  name: string,
  options: { readonly ifAvailable?: boolean; readonly signal?: AbortSignal },
): Promise<HeldLock | null> {
  return new Promise((resolve, reject) => {
    locks
      .request(name, options, (lock) => {
        if (lock === null) {
          resolve(null)
          return Promise.resolve()
        }
        return new Promise<void>((release) => resolve({ release }))
      })
      .catch(reject)
  })
}
