import { type EnsembleId, isEnsembleId } from '../../base/ids.ts'
import { livenessLockOf } from '../../base/liveness-locks.ts'
import type { FormerSession } from '../../replica/service/service-api.ts'

/*
 * Records the sessions that pages of this browser have opened. A page holds a Web Lock for its
 * session, and the lock's name is the key of the record. A free lock means that the page is gone,
 * so the next page that opens ends that session without waiting for its timeout. The records are in
 * localStorage because its writes are synchronous, and work even while a page is closing.
 */

/**
 * The lock names of this page's own sessions. The page must not end these sessions even if their
 * locks are free: it holds no locks while it is in the back/forward cache, but may resume the
 * sessions afterwards.
 */
const own = new Set<string>()

/**
 * Records a session. The state `left` means that its page is closing gracefully, and is notifying
 * the other members itself. A session whose page has crashed stays `open`.
 */
export function markSession(lock: string, state: 'open' | 'left'): void {
  own.add(lock)
  inStorage((storage) => storage.setItem(lock, state))
}

/** Removes the records of sessions that have ended. */
export function forgetSessions(locks: readonly string[]): void {
  for (const lock of locks) own.delete(lock)
  inStorage((storage) => {
    for (const lock of locks) storage.removeItem(lock)
  })
}

/**
 * Returns the recorded sessions of this browser's other pages. Some of those pages may still be
 * open.
 */
export function sessionsOfOthers(): readonly FormerSession[] {
  const sessions: FormerSession[] = []
  inStorage((storage) => {
    for (let i = 0; i < storage.length; i++) {
      const lock = storage.key(i)
      if (lock !== null && isSessionLock(lock) && !own.has(lock))
        sessions.push({ lock, left: storage.getItem(lock) === 'left' })
    }
  })
  return sessions
}

function isSessionLock(name: string): boolean {
  const ensemble = name.split(':', 2)[1]
  return isEnsembleId(ensemble) && livenessLockOf(ensemble as EnsembleId, name)?.kind === 'session'
}

/**
 * Runs `use` on localStorage, and ignores errors. If localStorage is forbidden or full, the next
 * page cannot end a dead page's session early, and the session lasts until its timeout.
 */
function inStorage(use: (storage: Storage) => void): void {
  try {
    use(localStorage)
  } catch {
    // Ignored: the session timeout is the fallback.
  }
}
