import { type EnsembleId, isEnsembleId } from '../base/ids.ts'
import { livenessLockOf, sessionLock } from '../base/liveness-locks.ts'
import type { FormerSession } from '../replica/service/service-api.ts'

/*
 * Records the sessions that pages of this browser have opened. A page holds a Web Lock for its
 * session, and the lock's name is the key of the record. A free lock means that the page is gone,
 * so the next page that opens ends that session without waiting for its timeout. The records are in
 * localStorage because its calls are synchronous, and work while a page closes, freezes or resumes.
 */

/**
 * - `open`: the page runs, or has crashed unnoticed.
 * - `crashed`: another page has seen the session's lock become free without a goodbye.
 * - `left`: the page is closing gracefully, and is notifying the other members itself.
 * - `ending`: the page has left or was stopped, and another one has begun to end its session.
 * - A number: the page is frozen, and its session times out then, in milliseconds since 1970.
 */
export type SessionMark = 'open' | 'crashed' | 'left' | 'ending' | number

/**
 * The lock names of this page's own sessions. The page must not end these sessions even if their
 * locks are free: it holds no locks while it is in the back/forward cache, but may resume the
 * sessions afterwards.
 */
const own = new Set<string>()

/**
 * Records a session of this page, unless it is ending. Returns false if localStorage has refused
 * that.
 */
export function markSession(lock: string, mark: SessionMark): boolean {
  own.add(lock)
  return markOf(lock) === 'ending' || store(lock, mark)
}

export const markOf = (lock: string): string | null => inStorage((storage) => storage.getItem(lock))

/**
 * Shows the pages of these sessions, if they return, that the sessions are over. The records stay,
 * because this page may be left before it has ended the sessions.
 */
export function markEnding(locks: readonly string[]): void {
  for (const lock of locks) if (markOf(lock) === 'left') store(lock, 'ending')
}

/** Like `markEnding`, for the session of a stopped page. Returns false if that was refused. */
export const markStopped = (lock: string): boolean => store(lock, 'ending')

/** The key of a hidden page's deadline, which changes independently of the session's mark. */
const hiddenKey = (lock: string): string => lock.replace(':session:', ':hidden:')

/**
 * Records when the session of this hidden page times out if the page is stopped now, in
 * milliseconds since 1970. Null removes the record. So does a refusal, because the old time would
 * be too early.
 */
export function markHidden(lock: string, timesOutAt: number | null): void {
  if (timesOutAt === null || !store(hiddenKey(lock), timesOutAt))
    inStorage((storage) => storage.removeItem(hiddenKey(lock)))
}

/** Returns the time from `markHidden`, or null if there is none or the page is gone. */
export function timeoutOfHidden(lock: string): number | null {
  const timesOutAt = Number.parseInt(markOf(hiddenKey(lock)) ?? '', 10)
  return Number.isNaN(timesOutAt) || !['open', 'ending'].includes(markOf(lock) ?? '') ? null : timesOutAt
}

/** Records that the page of this session no longer runs, unless it has recorded that itself. */
export function markCrashed(lock: string): void {
  if (markOf(lock) === 'open') store(lock, 'crashed')
}

/** Removes the records of sessions that have ended. */
export function forgetSessions(locks: readonly string[]): void {
  for (const lock of locks) own.delete(lock)
  inStorage((storage) => {
    for (const key of [...locks, ...locks.map(hiddenKey)]) storage.removeItem(key)
  })
}

/** Removes the record of a session of this page, whose `id` has 16 hexadecimal digits. */
export const forgetOwnSession = (id: string): void => forgetSessions(sessionLocks().filter((lock) => lock.endsWith(id)))

/**
 * Treats the session of a closed keeper like that of a page that has left. The next keeper of its
 * ensemble, also in this page, ends it if that is still necessary, and removes its record.
 */
export const disownSession = (lock: string): void => void own.delete(lock)

/**
 * Returns the recorded sessions of this browser's other pages. Some of those pages may still be
 * open.
 */
export const sessionsOfOthers = (): readonly FormerSession[] =>
  locksOfOthers().map((lock) => ({ lock, left: !['open', 'crashed'].includes(markOf(lock) ?? '') }))

/** Returns the ids and marks of the other pages' sessions in this ensemble, sorted by id. */
export function marksOfOthers(ensemble: EnsembleId): readonly (readonly [string, string | null])[] {
  const prefix = sessionLock(ensemble, '')
  const locks = locksOfOthers().filter((lock) => lock.startsWith(prefix))
  return locks.sort().map((lock) => [lock.slice(prefix.length), markOf(lock)])
}

const locksOfOthers = (): readonly string[] => sessionLocks().filter((lock) => !own.has(lock))

function sessionLocks(): readonly string[] {
  const keys = inStorage((storage) => Array.from({ length: storage.length }, (_, at) => storage.key(at) ?? ''))
  return (keys ?? []).filter(isSessionLock)
}

function isSessionLock(name: string): boolean {
  const ensemble = name.split(':', 2)[1]
  return isEnsembleId(ensemble) && livenessLockOf(ensemble as EnsembleId, name)?.kind === 'session'
}

const store = (key: string, mark: SessionMark): boolean =>
  inStorage((storage) => storage.setItem(key, String(mark))) !== null

/**
 * Runs `use` on localStorage, and returns null on an error. If localStorage is forbidden or full,
 * the next page cannot end a dead page's session early, and the session lasts until its timeout.
 */
function inStorage<T>(use: (storage: Storage) => T): T | null {
  try {
    return use(localStorage)
  } catch {
    return null
  }
}
