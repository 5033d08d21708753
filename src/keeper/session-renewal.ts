import { KeeperError } from '../base/errors.ts'
import { sessionToHex } from '../base/ids.ts'
import { type Connector, SessionEndedError } from '../client/frame-pipe.ts'
import type { Sessions } from '../client/sessions.ts'
import type { Backend } from './backend.ts'
import type { CheckedOptions } from './options.ts'

/** After how many milliseconds without a session a notice tells why. */
export const LATE_MS = 3000

/** The `Sessions` of this page's keepers that have lost a session, by server and ensemble. */
const renewed = new Map<string, Set<Sessions>>()

const keyOf = ({ ensemble, server = '' }: CheckedOptions): string => `${server} ${ensemble}`

/**
 * Ends the new sessions of this page's keepers that had lost one. Applications open another keeper
 * when one is `lost`, and often do not close the old one. But the old one gets another session by
 * itself, so the page's memberships and task workers would exist twice. Resolves when these
 * sessions have ended.
 */
export async function endRenewed(options: CheckedOptions): Promise<void> {
  const sessions = [...(renewed.get(keyOf(options)) ?? [])]
  renewed.delete(keyOf(options))
  const reason = `another keeper of "${options.ensemble}" was opened in this page after this one had lost its session`
  await Promise.all(sessions.map((each) => each.close(reason)))
}

/**
 * For each session that a keeper gets after its first one: holds the lock, and gives a notice if
 * the session takes long. Also notes for `endRenewed` that the keeper has lost one.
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
  sessions.onState(({ state }) => {
    cancelNotice()
    if (state === 'lost') renewed.set(key, (renewed.get(key) ?? new Set()).add(sessions))
    else if (state === 'closed') renewed.get(key)?.delete(sessions)
    else if (state === 'connecting') cancelNotice = backend.clock.after(LATE_MS, () => notice(backend.lateNotice))
    else if (state === 'connected' && sessionId !== sessions.client.sessionId) {
      sessionId = sessions.client.sessionId
      // This does not wait for the lock, which a frozen tab may keep. The page's goodbye is enough
      // for others to end the session.
      backend.holdSession(sessionToHex(sessionId), sessions.client.sessionTimeout).catch(() => undefined)
    }
  })
}

/**
 * Connects a keeper's client. A page that is left while it connects may come back from the
 * back/forward cache. Its replica has ended, but another one will start: so the client gets a
 * `ConnectionLoss`, after which it tries again.
 */
export const connectorOf =
  (backend: Pick<Backend, 'connect' | 'failure'>): Connector =>
  async () => {
    try {
      return await backend.connect()
    } catch (error) {
      if (backend.failure?.code === 'Closed' && !(error instanceof SessionEndedError))
        throw new KeeperError('ConnectionLoss', backend.failure.message)
      throw error
    }
  }
