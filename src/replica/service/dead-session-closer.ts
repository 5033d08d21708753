import type { SessionId } from '../../base/ids.ts'
import type { RunningReplica } from '../api.ts'

/**
 * Has the leader close sessions whose pages are gone for certain, or have another session now. The
 * leader may have died with the page, so the request is repeated until the session is not in the
 * tree any more.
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
   * `how`: the tasks that a page ran when it said goodbye are given back; those of a page that
   * crashed use up one of their crashes.
   */
  add(session: SessionId, how: 'crashed' | 'said goodbye'): void {
    if (how === 'said goodbye') this.#saidGoodbye(session)
    this.#sessions.add(session)
    if (this.#serving) this.#replica.endSession(session)
  }

  /** Can the replica handle requests now? */
  serving(yes: boolean): void {
    const again = yes && !this.#serving
    this.#serving = yes
    if (again) for (const session of this.#sessions) this.#replica.endSession(session)
  }

  /** Asks again for the sessions that still exist. To be called regularly. */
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
