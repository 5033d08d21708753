import { swallow } from '../base/debug.ts'
import type { EnsembleId } from '../base/ids.ts'
import { sessionLock } from '../base/liveness-locks.ts'
import type { Uptime } from '../base/uptime.ts'
import { isProbeDue, isProbeNear, mayEndStopped } from '../lifecycle/stops.ts'
import type { ReplicaService } from '../replica/service/service-api.ts'
import { markStopped, marksOfOthers, timeoutOfHidden } from './session-marks.ts'

/** The interval at which the records of hidden pages are read, in milliseconds. */
const LOOK_MS = 1000

type Sessions = Pick<ReplicaService, 'isSilent' | 'sessionEnded' | 'stir'>

/**
 * Ends the sessions of this browser's stopped pages when they time out. The leader would expire
 * them too, but every new leader grants a full timeout, and every new page may be a new leader.
 */
export class StoppedSessions {
  readonly #ensemble: EnsembleId
  readonly #replica: Sessions
  readonly #isServing: () => boolean
  /** The sessions that are being probed, or that this page has ended. */
  readonly #handled = new Set<string>()
  #lookedAt = Number.NEGATIVE_INFINITY

  constructor(ensemble: EnsembleId, replica: Sessions, isServing: () => boolean) {
    this.#ensemble = ensemble
    this.#replica = replica
    this.#isServing = isServing
  }

  /** Must be called on each tick while the replica serves, with the uptime of its worker. */
  ticked(uptime: Uptime): void {
    if (performance.now() - this.#lookedAt < LOOK_MS) return
    this.#lookedAt = performance.now()
    for (const [id] of marksOfOthers(this.#ensemble)) {
      const timesOutAt = this.#handled.has(id) ? null : timeoutOfHidden(sessionLock(this.#ensemble, id))
      if (timesOutAt === null) continue
      if (isProbeDue(timesOutAt, uptime, Date.now())) void this.#probe(id, timesOutAt)
      else if (isProbeNear(timesOutAt, Date.now())) this.#replica.stir().catch(swallow())
    }
  }

  async #probe(id: string, timesOutAt: number): Promise<void> {
    const lock = sessionLock(this.#ensemble, id)
    this.#handled.add(id)
    const isSilent = await this.#replica.isSilent(id).catch(swallow(false))
    const probe = { timesOutAt, timesOutAtAfter: timeoutOfHidden(lock), isSilent, isServing: this.#isServing() }
    // The mark must be stored first, because the page may wake before the end has taken effect.
    if (mayEndStopped(probe) && markStopped(lock)) void this.#replica.sessionEnded(id)
    else this.#handled.delete(id)
  }
}
