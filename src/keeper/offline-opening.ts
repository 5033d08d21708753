// Implements the option `offline` of `Keeper.open`: decides when a keeper opens without a session,
// and where its reads go meanwhile.
import { swallow } from '../base/debug.ts'
import { followLocalChanges } from '../client/local-changes.ts'
import type { AskOffline } from '../client/offline-reads.ts'
import type { Sessions } from '../client/sessions.ts'
import type { Backend } from './backend.ts'
import { type CheckedOptions, warnOfUnused } from './options.ts'
import { BrowserData } from './tab/browser-data.ts'

export interface OfflineOpening {
  /** Replaces the backend's `askOffline`. */
  readonly ask: AskOffline
  /**
   * Resolves when the keeper may open without a session, which may be never. `retired` aborts when
   * the secret has changed.
   */
  start(sessions: Sessions, retired: AbortSignal): Promise<void>
}

/** Returns null, with a warning, if the backend has no replica to read. */
export function offlineOpening(options: CheckedOptions, backend: Backend): OfflineOpening | null {
  const { askOffline, ensembleId } = backend
  if (askOffline === undefined) {
    warnOfUnused(options, ['offline'], 'only a member in a browser reads without a session')
    return null
  }
  let onNewer = (): void => undefined
  const data = new BrowserData(askOffline, () => onNewer())
  const start: OfflineOpening['start'] = (sessions, retired) =>
    new Promise((resolve) => {
      // After a change of the secret, this tab's next `open` waits, and so rejects with WrongSecret.
      // Otherwise an application that reopens or reloads on `SecretChanged` would do so forever.
      const mark = `tabkeeper:retired:${ensembleId}`
      retired.addEventListener('abort', () => inTabStorage((storage) => storage.setItem(mark, 'true')))
      // `forget`, `recover` and `changeSecret` need a session.
      const mustWait =
        options.heldHere || options.fork || options.needsSession || inTabStorage((storage) => storage.getItem(mark))
      onNewer = () => {
        if (sessions.state === 'connected') return data.reset()
        sessions.client.localDataChanged()
        if (!mustWait) resolve()
      }
      const closed = new AbortController()
      sessions.onState(({ state }) => {
        if (state === 'connected') data.reset()
        else if (state === 'closed') closed.abort()
      })
      if (ensembleId !== undefined) data.share(ensembleId, closed.signal)
      // If the replica has failed, the session reports that.
      const announce = (): void => void data.announce().catch(swallow())
      const { onrenewed } = backend
      backend.onrenewed = () => {
        onrenewed?.()
        announce()
      }
      announce()
      followLocalChanges(sessions, askOffline, backend.clock)
    })
  return { ask: data.ask, start }
}

/** Returns null if this page may not use sessionStorage. */
function inTabStorage<T>(use: (storage: Storage) => T): T | null {
  try {
    return use(sessionStorage)
  } catch {
    return null
  }
}
