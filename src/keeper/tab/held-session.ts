import type { EnsembleId } from '../../base/ids.ts'
import { sessionLock } from '../../base/liveness-locks.ts'
import { holdLock } from './page-locks.ts'
import { forgetSessions, markSession } from './session-marks.ts'

/**
 * A session of this page, and its lock. When the lock is free, another page of this browser ends
 * the session.
 */
export class HeldSession {
  /** 16 hexadecimal digits. */
  readonly id: string
  /**
   * Resolves when the lock is held, or was released before. A frozen tab may keep it from this
   * page. Then other pages learn only from this page's goodbye that the session has ended.
   */
  readonly held: Promise<void>
  /** Releases the lock at once. */
  readonly release: () => void
  readonly #lock: string

  constructor(ensemble: EnsembleId, id: string) {
    this.id = id
    this.#lock = sessionLock(ensemble, id)
    const { held, release } = holdLock(this.#lock)
    this.held = held
    this.release = release
  }

  /**
   * Notes the session for the next page, which ends each noted session whose lock is free. So call
   * this only when the lock is held.
   */
  note(): void {
    markSession(this.#lock, 'open')
  }

  saidGoodbye(): void {
    markSession(this.#lock, 'left')
  }

  /** The page has another session now. */
  replaced(): void {
    this.release()
    forgetSessions([this.#lock])
  }
}
