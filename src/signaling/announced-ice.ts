import { needsCredentials, type ParsedIceServer, parseIceServers } from '../base/ice-servers.ts'

type Message = { readonly [field: string]: unknown }
type After = (ms: number, then: () => void) => () => void

// Times in milliseconds.

/** How long connections wait for the answer. The signaling server's own deadline is 2 s. */
const ANSWER_WITHIN = 2500
const REFRESH_MIN = 1000
const REFRESH_MAX = 86_400_000

/** Browsers refuse a whole configuration for more than 32 addresses. */
export const ADDRESSES_MAX = 16

/**
 * The STUN and TURN servers that one signaling server announces. They are requested on each
 * connection and before their credentials expire, and are kept while there is no connection.
 */
export class AnnouncedIce {
  servers: readonly ParsedIceServer[] = []
  /** Resolves when the current connection's answer has arrived, or is overdue. Otherwise null. */
  pending: Promise<void> | null = null
  readonly #host: string
  readonly #ask: () => void
  readonly #after: After
  #resolve = (): void => undefined
  #stopTimer = (): void => undefined

  /** `url` is the signaling server's address, and `ask` sends it the request. */
  constructor(url: string, ask: () => void, after: After) {
    this.#host = new URL(url).hostname
    this.#ask = ask
    this.#after = after
  }

  connected(): void {
    this.#ask()
    this.pending = new Promise((resolve) => {
      this.#resolve = resolve
    })
    this.#stopTimer = this.#after(ANSWER_WITHIN, () => this.stop())
  }

  /** Takes the answer. A `partial` one lacks credentials, so it does not replace an earlier one. */
  answered({ iceServers, stunPort, refreshAfter, partial }: Message): void {
    // The signaling server does not know its own public name, so it announces only its STUN port.
    const own = typeof stunPort === 'number' ? [{ urls: `stun:${this.#host}:${stunPort}` }] : []
    if (partial !== true || this.servers.length === 0)
      this.servers = parseIceServers([own, iceServers]).servers.filter((one) => !needsCredentials(one))
    this.stop()
    if (typeof refreshAfter !== 'number') return
    this.#stopTimer = this.#after(Math.min(REFRESH_MAX, Math.max(REFRESH_MIN, refreshAfter)), this.#ask)
  }

  /** Ends the wait for an answer, and cancels the next request. */
  stop(): void {
    this.#stopTimer()
    this.#resolve()
    this.pending = null
  }
}
