import type { SessionId } from '../../base/ids.ts'
import type { RunningReplica } from '../api.ts'

/**
 * Asks the leader to close sessions whose pages are definitely gone or have opened another session,
 * without waiting for the session timeout. The leader may have died with the page, so the request
 * is retried until the session is no longer in the tree.
 */
export class DeadSessionCloser {
  readonly #replica: Pick<RunningReplica, 'endSession' | 'inspect'>
  readonly #saidGoodbye: (session: SessionId) => void
  readonly #sessions = new Set<SessionId>()
  #serving = false

  constructor(replica: Pick<RunningReplica, 'endSession' | 'inspect'>, saidGoodbye: (session: SessionId) => void) {
    this.#replica = replica
    this.#saidGoodbye = saidGoodbye
  }

  /**
   * Requests that a session be closed. If its page closed gracefully (`said goodbye`), its running
   * tasks are simply requeued. If it crashed, the crash counts towards each task's `maxCrashes`.
   */
  add(session: SessionId, how: 'crashed' | 'said goodbye'): void {
    if (how === 'said goodbye') this.#saidGoodbye(session)
    this.#sessions.add(session)
    if (this.#serving) this.#replica.endSession(session)
  }

  /**
   * Call this when the replica starts or stops serving requests. When it starts, all pending
   * requests to close a session are sent again.
   */
  serving(yes: boolean): void {
    const again = yes && !this.#serving
    this.#serving = yes
    if (again) for (const session of this.#sessions) this.#replica.endSession(session)
  }

  /** Retries the sessions that still exist. Must be called regularly. */
  repeat(): void {
    if (!this.#serving || this.#sessions.size === 0) return
    const asked = [...this.#sessions]
    this.#replica.inspect().then(
      ({ server, serving }) => {
        const alive = new Set(server.sessions.map(({ id }) => id))
        for (const session of asked) {
          if (alive.has(session)) this.#replica.endSession(session)
          else if (serving) this.#sessions.delete(session)
        }
      },
      () => undefined,
    )
  }
}
