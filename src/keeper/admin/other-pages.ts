import type { EnsembleId } from '../../base/ids.ts'
import { livenessLockOf } from '../../base/liveness-locks.ts'

/** How long a page that was closed may still hold its locks, in milliseconds. */
const RELEASE_MS = 2000

/**
 * Resolves with true if another page of this browser runs a replica of this ensemble, and does not
 * release the replica's Web Lock within `RELEASE_MS`.
 *
 * `own` is the lock of this page's replica. All locks of the worker that holds it are ignored,
 * because that worker may also run the replicas of dead tabs.
 */
export async function runsElsewhere(ensemble: EnsembleId, own: string): Promise<boolean> {
  const signal = AbortSignal.timeout(RELEASE_MS)
  for (;;) {
    const { held = [] } = await navigator.locks.query()
    const exclusive = held.filter(({ mode }) => mode === 'exclusive')
    const worker = exclusive.find(({ name }) => name === own)?.clientId
    const other = exclusive.find(
      ({ name = '', clientId }) => clientId !== worker && livenessLockOf(ensemble, name)?.kind === 'replica',
    )?.name
    if (other === undefined) return false
    try {
      await navigator.locks.request(other, { mode: 'shared', signal }, () => undefined)
    } catch {
      return true
    }
  }
}
