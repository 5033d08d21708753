import type { PreparedListener } from '../base/prepared-change.ts'
import type { ReplicaServer } from '../sessions/orders.ts'

/**
 * Feeds the changes that a leader has prepared (validated and turned into transactions), but not
 * yet proposed, to one listener: the dispatcher, which assigns tasks to workers. It can thus react
 * without waiting for the commit. The state machine (`server`) collects the changes, and this class
 * hands them over once per turn, that is, per iteration of the replica's loop. Watches would also
 * encode and decode every change again on the leader's thread.
 */
export class PreparedFeed {
  readonly #server: ReplicaServer
  #listener: PreparedListener | null = null
  /** True if the last `deliver` has returned true. */
  #isWaiting = false

  constructor(server: ReplicaServer) {
    this.#server = server
  }

  /**
   * Starts feeding the changes under the path `below`. The listener is called with null when the
   * feed ends.
   */
  follow(below: string, listener: PreparedListener): void {
    this.end()
    this.#server.followPrepared?.(below)
    this.#listener = listener
  }

  /**
   * Passes the changes prepared in this turn to the listener, which may react by sending requests.
   * Those reach the replica a few microtasks later. Returns true if the replica should wait for
   * them, by postponing the rest of this turn until the next turn, so that everything is proposed
   * together. It never returns true twice in a row.
   */
  deliver(): boolean {
    if (this.#listener === null) return false
    const changes = this.#server.takePrepared?.() ?? []
    // The listener returns true if it has sent requests.
    const hasAsked = changes.length > 0 && this.#listener(changes)
    this.#isWaiting = hasAsked && !this.#isWaiting
    return this.#isWaiting
  }

  /** Ends the feed, because the replica has stopped leading or another listener takes over. */
  end(): void {
    const listener = this.#listener
    this.#listener = null
    this.#isWaiting = false
    listener?.(null)
  }
}
