import type { EnsembleId } from '../../base/ids.ts'
import { livenessLockOf } from '../../base/liveness-locks.ts'

/** How long a page that was closed may still hold its locks, in milliseconds. */
const RELEASE_MS = 2000

/**
 * Does another page of this browser run a replica of this ensemble, and is it not about to end?
 * `own`: the lock of this page's worker, which may also run the replicas of dead tabs.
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
