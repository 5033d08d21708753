import type { EnsembleId } from '../base/ids.ts'
import { sessionLock } from '../base/liveness-locks.ts'
import { holdLock } from './page-locks.ts'
import { disownSession, forgetSessions, markHidden, markOf, markSession, type SessionMark } from './session-marks.ts'

/**
 * A session of this page, with the Web Lock that shows that the page is alive. When the lock
 * becomes free, another page of this browser ends the session without waiting for its timeout.
 */
export class HeldSession {
  /** The session id, as 16 hexadecimal digits. */
  readonly id: string
  /**
   * Resolves when the lock is acquired, or when `release` is called first. The lock may never be
   * acquired, because a frozen tab can block it. In that case, other pages cannot detect the
   * session's end by the lock, and rely on the goodbye message that this page sends when it closes.
   */
  readonly held: Promise<void>
  /** False once the lock was released. */
  isHeld = true
  /** True if the last `mark` has reached localStorage. */
  isMarked = false
  readonly #release: () => void
  readonly #lock: string

  constructor(ensemble: EnsembleId, id: string) {
    this.id = id
    this.#lock = sessionLock(ensemble, id)
    const { held, release } = holdLock(this.#lock)
    this.held = held
    this.#release = release
  }

  /** Releases the lock immediately. */
  release(): void {
    this.isHeld = false
    this.#release()
  }

  /**
   * Records the session in localStorage. The next page that opens ends every recorded session whose
   * lock is free, so first call this while the lock is held.
   */
  mark(mark: SessionMark): void {
    this.isMarked = markSession(this.#lock, mark)
  }

  /** Records when the session of this hidden page would time out, or with null that it would not. */
  markHidden(timesOutAt: number | null): void {
    markHidden(this.#lock, timesOutAt)
  }

  /** Unlike `wasEnded`, this stays false if the application clears localStorage. */
  get isEnding(): boolean {
    return markOf(this.#lock) === 'ending'
  }

  /** True if the record shows that another page has ended the session. */
  get wasEnded(): boolean {
    return this.isMarked && (markOf(this.#lock) ?? 'ending') === 'ending'
  }

  /** Leaves the record to the next keeper, because this one is closed. */
  disown(): void {
    disownSession(this.#lock)
  }

  /**
   * Releases the lock and removes the session from localStorage, because the page has a new
   * session.
   */
  replaced(): void {
    this.release()
    forgetSessions([this.#lock])
  }
}
