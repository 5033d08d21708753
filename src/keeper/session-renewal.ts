// A *keeper* is a page's connection to an ensemble. It opens a new session by itself when its
// session is lost. This file has the related duties of the page: taking each session's Web Lock,
// and reporting slow connections.
import { swallow } from '../base/debug.ts'
import { NO_SESSION, sessionToHex } from '../base/ids.ts'
import type { Clock } from '../client/clock.ts'
import type { Sessions } from '../client/sessions.ts'
import type { Backend } from './backend.ts'

/** How long a page waits for a session before a notice reports the reason, in milliseconds. */
export const LATE_MS = 3000
/** How often a delayed notice is reconsidered, in milliseconds. */
const RECHECK_MS = 250

/**
 * Calls `report` after `LATE_MS`, or later if the backend still expects a leader then. Returns a
 * function that cancels the call.
 */
export function afterLongWait(clock: Clock, backend: Pick<Backend, 'expectsLeader'>, report: () => void): () => void {
  const check = (): void => {
    if (backend.expectsLeader) cancel = clock.after(RECHECK_MS, check)
    else report()
  }
  let cancel = clock.after(LATE_MS, check)
  return () => cancel()
}

/**
 * Tracks the sessions that a keeper gets after it has opened. It acquires each session's Web Lock,
 * by which other tabs detect a crash of this page, and emits a notice if connecting takes long.
 */
export function attendSessions(
  sessions: Sessions,
  backend: Backend,
  notice: (late: Backend['lateNotice']) => void,
): void {
  let { sessionId } = sessions.client
  let cancelNotice = (): void => undefined
  const attend = ({ state }: Pick<Sessions, 'state'>): void => {
    cancelNotice()
    if (state === 'connecting') cancelNotice = afterLongWait(backend.clock, backend, () => notice(backend.lateNotice))
    else if (state === 'connected' && sessionId !== sessions.client.sessionId) {
      sessionId = sessions.client.sessionId
      // Do not wait for the lock, which a frozen tab may be holding. Even without the lock, the
      // session ends promptly if this page closes normally, because the page announces that.
      backend.holdSession(sessionToHex(sessionId), sessions.client.sessionTimeout).catch(swallow())
    }
  }
  sessions.onState(attend)
  if (sessionId === NO_SESSION) attend(sessions)
}

/** Returns a signal that aborts when the keeper of these sessions is closed. */
export function untilClosed(sessions: Pick<Sessions, 'state' | 'onState'>): AbortSignal {
  if (sessions.state === 'closed') return AbortSignal.abort()
  const closed = new AbortController()
  sessions.onState(({ state }) => {
    if (state === 'closed') closed.abort()
  })
  return closed.signal
}
