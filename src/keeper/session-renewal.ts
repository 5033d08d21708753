// A *keeper* is a page's connection to an ensemble. It opens a new session by itself when its
// session is lost. This file has the related duties of the page: taking each session's Web Lock,
// reporting slow connections, and closing keepers that the application has replaced.
import { swallow } from '../base/debug.ts'
import { NO_SESSION, sessionToHex } from '../base/ids.ts'
import type { Clock } from '../client/clock.ts'
import type { Sessions } from '../client/sessions.ts'
import type { Backend } from './backend.ts'
import type { CheckedOptions } from './options.ts'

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

/** The `Sessions` of this page's keepers that have lost a session, by server and ensemble. */
const renewed = new Map<string, Set<Sessions>>()

const keyOf = ({ ensemble, server = '' }: CheckedOptions): string => `${server} ${ensemble}`

/**
 * Closes the sessions of this page's earlier keepers for the same ensemble, but only of keepers
 * that have lost a session at some time. Resolves when those sessions have ended.
 *
 * Applications open a new keeper when one is `lost`, and often do not close the old one. The old
 * one renews its session by itself, so the page's memberships and task workers would exist twice.
 */
export async function endRenewed(options: CheckedOptions): Promise<void> {
  const sessions = [...(renewed.get(keyOf(options)) ?? [])]
  renewed.delete(keyOf(options))
  const reason = `another keeper of "${options.ensemble}" was opened in this page after this one had lost its session`
  await Promise.all(sessions.map((each) => each.close(reason)))
}

/**
 * Tracks the sessions that a keeper gets after it has opened. It acquires each session's Web Lock,
 * by which other tabs detect a crash of this page, emits a notice if connecting takes long, and
 * records lost sessions for `endRenewed`.
 */
export function attendSessions(
  sessions: Sessions,
  backend: Backend,
  options: CheckedOptions,
  notice: (late: Backend['lateNotice']) => void,
): void {
  const key = keyOf(options)
  let { sessionId } = sessions.client
  let cancelNotice = (): void => undefined
  const attend = ({ state }: Pick<Sessions, 'state'>): void => {
    cancelNotice()
    if (state === 'lost') renewed.set(key, (renewed.get(key) ?? new Set()).add(sessions))
    else if (state === 'closed') renewed.get(key)?.delete(sessions)
    else if (state === 'connecting')
      cancelNotice = afterLongWait(backend.clock, backend, () => notice(backend.lateNotice))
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
