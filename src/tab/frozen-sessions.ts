import { swallow } from '../base/debug.ts'
import type { EnsembleId } from '../base/ids.ts'
import { sessionLock } from '../base/liveness-locks.ts'
import type { ReplicaService } from '../replica/service/service-api.ts'
import { forgetSessions, markOf, marksOfOthers } from './session-marks.ts'

/** The time in which a write to localStorage reaches the other tabs, in milliseconds. */
const SPREAD_MS = 250
/** The interval at which frozen pages are checked while they have sessions, in milliseconds. */
const LOOK_MS = 1000

type Sessions = Pick<ReplicaService, 'hasTasks' | 'sessionEnded'>

/**
 * Ends the sessions of this browser's frozen pages gracefully, in two cases:
 *
 * - The session has timed out. The leader would expire it too, but every new leader grants a full
 *   timeout. So a tab that was frozen yesterday would keep its locks from a new tab for that long.
 * - It still has tasks, because the page's last writes were lost. An expiry would count as a crash.
 */
export class FrozenSessions {
  readonly #ensemble: EnsembleId
  readonly #replica: Sessions
  /** When to read the records next, in milliseconds since 1970. */
  #lookAt = Number.POSITIVE_INFINITY
  /** The marks that the last look has found, by session. */
  #seen = new Map<string, string | null>()

  constructor(ensemble: EnsembleId, replica: Sessions) {
    this.#ensemble = ensemble
    this.#replica = replica
  }

  /**
   * Call this when this page has recorded its session, and when another may have frozen. Because of
   * the delay, a page that resumes just now either sees this page's record, or is seen to run.
   */
  lookSoon(): void {
    this.#lookAt = Date.now() + SPREAD_MS
  }

  /** Must be called regularly while the replica serves. */
  ticked(): void {
    const now = Date.now()
    if (now < this.#lookAt) return
    this.#lookAt = Number.POSITIVE_INFINITY
    const before = this.#seen
    this.#seen = new Map(marksOfOthers(this.#ensemble))
    for (const [id, mark] of this.#seen) {
      const timesOutAt = Number.parseInt(mark ?? '', 10)
      if (Number.isNaN(timesOutAt)) continue
      this.#lookAt = now + LOOK_MS
      if (now >= timesOutAt + SPREAD_MS) this.#end(id, mark)
      // The page's own writes get until the second look to return its tasks.
      else if (before.get(id) === mark) this.#replica.hasTasks(id).then((has) => has && this.#end(id, mark), swallow())
    }
  }

  #end(id: string, mark: string | null): void {
    const lock = sessionLock(this.#ensemble, id)
    if (markOf(lock) !== mark) return
    forgetSessions([lock])
    void this.#replica.sessionEnded(id)
  }
}
