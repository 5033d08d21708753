// Notices that the page or process has not run for a while, and finds out whether its session has
// survived. Until then, the client may look connected although its session ended long ago.
import { hasCode } from '../base/errors.ts'
import type { Client } from './client.ts'
import type { Clock } from './clock.ts'

/** The shortest interval of the timer, in milliseconds. In Node, it keeps no process alive. */
const TICK_MIN_MS = 1050
/** The shortest gap that counts as a stop, in milliseconds. It is below any session timeout. */
const GAP_MIN_MS = 1500

/** Watches the session of one client. A *stop* is a gap of half its timeout between two ticks. */
export class StopDetector {
  readonly #client: Client
  readonly #clock: Clock
  readonly #confirmed: (stop: number) => void
  /** Null unless the timer runs. */
  #tickedAt: number | null = null
  #cancel = (): void => undefined
  /** The number of the latest stop. Stops are numbered from 1. */
  #latest = 0
  /** The number of the latest stop after which the session has proved to be alive. */
  #survived = 0

  /** `confirmed` is called when the session has proved to be alive after the stop of that number. */
  constructor(client: Client, clock: Clock, confirmed: (stop: number) => void) {
    this.#client = client
    this.#clock = clock
    this.#confirmed = confirmed
    client.onState(({ state }) => {
      // The server accepts a connection only for a live session.
      if (state === 'connected') this.#survived = this.#latest
      this.ticked()
      if (state !== 'lost' && state !== 'closed') return
      this.#cancel()
      this.#tickedAt = null
    })
  }

  get latest(): number {
    return this.#latest
  }

  get survived(): number {
    return this.#survived
  }

  /** Starts the timer, which runs until the session ends. */
  start(): void {
    this.#tickedAt = this.#clock.now()
    this.#schedule(this.#client.sessionTimeout / 8)
  }

  /** Records a tick of the host. The timer need not wake the thread while these keep coming. */
  hostTicked(): void {
    this.ticked()
    if (this.#tickedAt !== null) this.#schedule(this.#client.sessionTimeout / 3)
  }

  #schedule(ms: number): void {
    this.#cancel()
    this.#cancel = this.#clock.after(Math.max(TICK_MIN_MS, ms), () => {
      this.ticked()
      this.start()
    })
  }

  /**
   * True from a stop until the session has proved to be alive, and so forever if it has not. The
   * application's code may run before the first tick after a stop, so this counts as a tick.
   */
  isInDoubt(): boolean {
    this.ticked()
    return this.#survived < this.#latest
  }

  /** Records that the page runs. */
  ticked(): void {
    if (this.#tickedAt === null) return
    const gap = this.#clock.now() - this.#tickedAt
    this.#tickedAt += gap
    if (gap > Math.max(GAP_MIN_MS, this.#client.sessionTimeout / 2)) this.stopped()
  }

  /** Records a stop, and probes the session if there seems to be a connection. */
  stopped(): void {
    const client = this.#client
    if (client.state === 'connecting') return
    const stop = ++this.#latest
    if (client.state !== 'connected') return
    const answered = (error?: unknown): void => {
      // After these errors, the next connection decides.
      if (stop <= this.#survived || hasCode(error, 'ConnectionLoss', 'SessionExpired', 'SessionMoved')) return
      this.#survived = stop
      this.#confirmed(stop)
    }
    client.probe().then(answered, answered)
  }
}
