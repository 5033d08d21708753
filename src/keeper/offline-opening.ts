// Implements the option `offline` of `Keeper.open`: decides when a keeper opens without a session.
// Its worker then answers reads from the browser's newest log (replica/service/newest-tree.ts).
import { swallow } from '../base/debug.ts'
import { followLocalChanges } from '../client/local-changes.ts'
import { ZXID_PROBE } from '../client/offline-reads.ts'
import type { Sessions } from '../client/sessions.ts'
import type { Backend } from './backend.ts'
import type { CheckedOptions } from './options.ts'

export interface OfflineOpening {
  /**
   * Resolves when the keeper may open without a session, which may be never. `retired` aborts when
   * the secret has changed.
   */
  start(sessions: Sessions, retired: AbortSignal): Promise<void>
}

/** Returns null if the backend has no replica to read. */
export function offlineOpening(options: CheckedOptions, backend: Backend): OfflineOpening | null {
  const { askOffline, ensembleId } = backend
  if (askOffline === undefined) return null
  const start: OfflineOpening['start'] = (sessions, retired) =>
    new Promise((resolve) => {
      // After a change of the secret, this tab's next `open` waits, and so rejects with WrongSecret.
      // Otherwise an application that reopens or reloads on `SecretChanged` would do so forever.
      const mark = `tabkeeper:retired:${ensembleId}`
      retired.addEventListener('abort', () => inTabStorage((storage) => storage.setItem(mark, 'true')))
      // `forget`, `recover` and `changeSecret` need a session.
      const mustWait =
        options.heldHere || options.fork || options.needsSession || inTabStorage((storage) => storage.getItem(mark))
      const onData = (): void => {
        if (!mustWait) resolve()
      }
      const look = async (): Promise<void> => {
        // If the replica has failed, the session reports that.
        const [reply] = await askOffline([ZXID_PROBE]).catch(swallow([]))
        if (!reply || sessions.state === 'connected') return
        sessions.client.localDataChanged()
        onData()
      }
      const { onrenewed } = backend
      backend.onrenewed = () => {
        onrenewed?.()
        void look()
      }
      void look()
      followLocalChanges(sessions, askOffline, backend.clock, onData)
    })
  return { start }
}

/** Returns null if this page may not use sessionStorage. */
function inTabStorage<T>(use: (storage: Storage) => T): T | null {
  try {
    return use(sessionStorage)
  } catch {
    return null
  }
}
