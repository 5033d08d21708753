import { type EnsembleId, isEnsembleId } from '../../base/ids.ts'
import { livenessLockOf } from '../../base/liveness-locks.ts'
import type { FormerSession } from '../../replica/service/service-api.ts'

/*
 * Notes the sessions that pages of this browser have opened, each by the name of its lock. The next
 * page ends those whose lock is free. The notes are in localStorage because that is written at
 * once, also while a page is being closed.
 */

/**
 * The sessions of this document. In the back/forward cache it holds no locks, and it may come back
 * to its sessions: so it must not end them itself.
 */
const own = new Set<string>()

/** Notes a session. `left`: its page says goodbye now. */
export function markSession(lock: string, state: 'open' | 'left'): void {
  own.add(lock)
  inStorage((storage) => storage.setItem(lock, state))
}

/** Removes the notes of sessions that are over. */
export function forgetSessions(locks: readonly string[]): void {
  for (const lock of locks) own.delete(lock)
  inStorage((storage) => {
    for (const lock of locks) storage.removeItem(lock)
  })
}

/** All noted sessions of other pages of this browser. Some of those pages may still live. */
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
 * Uses localStorage if the page may. Where it may not, or where that is full, the sessions that
 * only the next page could end live until their timeout.
 */
function inStorage(use: (storage: Storage) => void): void {
  try {
    use(localStorage)
  } catch {
    // See above.
  }
}
