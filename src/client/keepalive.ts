import type { Clock } from './clock.ts'

interface KeepaliveTerms {
  /**
   * Whether to send pings and expect replies. If false, the other end keeps the session alive, and
   * only the handshake has a timeout.
   */
  readonly pings: boolean
  readonly ping: () => void
  /** Called when nothing has arrived for `ms` milliseconds. */
  readonly silent: (ms: number) => void
}

/**
 * Keeps the session of one connection alive, and detects a dead connection. It sends a ping when
 * nothing was sent for a tenth of the session timeout, and calls `silent` when nothing has arrived
 * for two thirds. ZooKeeper: ClientCnxn.SendThread.
 *
 * A server that dies may not have reported the last ping to the leader. So the time for a failover
 * is the remaining third, less the ping interval and the delay of that report. ZooKeeper's interval
 * of a third would leave nothing, and giving up earlier would disconnect from slow servers.
 */
export class Keepalive {
  readonly #clock: Clock
  readonly #terms: KeepaliveTerms
  #timeout = 0
  #sentAt: number
  #receivedAt: number
  #cancel: (() => void) | null = null

  constructor(clock: Clock, terms: KeepaliveTerms) {
    this.#clock = clock
    this.#terms = terms
    this.#sentAt = this.#receivedAt = clock.now()
  }

  /**
   * Starts the handshake timeout: calls `silent` after `ms` milliseconds, unless `start` or `stop`
   * comes first.
   */
  expectAnswer(ms: number): void {
    this.#cancel = this.#clock.after(ms, () => this.#terms.silent(ms))
  }

  /** Starts pinging after the handshake. `timeout` is the session timeout in milliseconds. */
  start(timeout: number): void {
    this.stop()
    this.#timeout = timeout
    if (this.#terms.pings) this.#schedule()
  }

  sent(): void {
    this.#sentAt = this.#clock.now()
  }

  received(): void {
    this.#receivedAt = this.#clock.now()
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = null
  }

  #schedule(): void {
    const due = Math.min(this.#sentAt + this.#timeout / 10, this.#receivedAt + (this.#timeout * 2) / 3)
    this.#cancel = this.#clock.after(Math.max(1, due - this.#clock.now()), () => this.#check(due))
  }

  #check(due: number): void {
    const now = this.#clock.now()
    // A timer that fires far too late means that the page was frozen, and replies may be waiting
    // unread. So do not count that time as silence; the server decides whether the session has
    // expired.
    if (now - due > this.#timeout / 3) this.#receivedAt = now
    const silence = now - this.#receivedAt
    if (silence >= (this.#timeout * 2) / 3) {
      this.#terms.silent(silence)
      return
    }
    if (now - this.#sentAt >= this.#timeout / 10) this.#terms.ping()
    this.#schedule()
  }
}
