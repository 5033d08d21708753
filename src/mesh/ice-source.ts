import { ElapsedTime } from '../base/elapsed-time.ts'
import { needsCredentials, parseIceServers } from '../base/ice-servers.ts'
import { withoutRepeats } from '../base/without-repeats.ts'

/**
 * The STUN and TURN servers for WebRTC connections: a list, or a function that returns one.
 * The function may also return the parsed response of a TURN provider's API, such as
 * `{ iceServers }`. A URL that WebRTC would refuse is left out, with the notice `LinkFailed`.
 *
 * Use a function for credentials that expire. Its result is cached for a minute. If it throws,
 * returns no array, or takes longer than 5 seconds, the previous result is used, or no servers if
 * there is none.
 */
export type IceServers =
  | readonly RTCIceServer[]
  | (() =>
      | readonly RTCIceServer[]
      | { readonly iceServers: readonly RTCIceServer[] }
      | Promise<readonly RTCIceServer[] | { readonly iceServers: readonly RTCIceServer[] }>)

// Times in milliseconds.

/** How long the function's result is cached, counted from the call. */
const FRESH_MS = 60_000
/** The delay before a function that failed is called again. */
const RETRY_MS = 5000
/** How long a connection waits for the function's result. */
const ANSWER_WITHIN = 5000

/**
 * Provides the STUN and TURN servers for each connection. If they come from a function, its result
 * is cached for a minute. After it threw or returned no array, it is retried after 5 s.
 */
export class IceSource {
  readonly #servers: IceServers
  readonly #failed: (why: string) => void
  readonly #leftOut: (message: string) => void
  /** This clock includes the time that the machine sleeps, because credentials expire then too. */
  readonly #elapsed = new ElapsedTime({ now: () => performance.now(), wall: () => Date.now() })
  #latest: readonly RTCIceServer[] = []
  #askAgainAt = Number.NEGATIVE_INFINITY
  #asking: Promise<readonly RTCIceServer[]> | null = null

  /**
   * `failed` is called with the reason when the function throws, returns no array, or times out.
   * Its previous result is used then.
   */
  constructor(servers: IceServers, failed: (why: string) => void) {
    this.#servers = servers
    this.#failed = failed
    this.#leftOut = withoutRepeats(failed)
    if (typeof servers !== 'function') this.#take(servers)
  }

  /**
   * Returns the servers, or a promise if the function must be awaited. The promise never rejects:
   * on failure it resolves with the previous result, or with no servers if there was none.
   */
  servers(): readonly RTCIceServer[] | Promise<readonly RTCIceServer[]> {
    if (typeof this.#servers !== 'function') return this.#latest
    if (this.#elapsed.now() < this.#askAgainAt) return this.#asking ?? this.#latest
    this.#askAgainAt = this.#elapsed.now() + FRESH_MS
    const asking = this.#latestAfter(this.#ask(this.#servers)).finally(() => {
      if (this.#asking === asking) this.#asking = null
    })
    this.#asking = asking
    return asking
  }

  /** Waits for the function, but not longer than ANSWER_WITHIN, and returns the latest servers. */
  async #latestAfter(asked: Promise<void>): Promise<readonly RTCIceServer[]> {
    let timer: ReturnType<typeof setTimeout> | undefined
    const late = new Promise<void>((resolve) => {
      timer = setTimeout(() => {
        this.#failed(`The function iceServers has not answered for ${ANSWER_WITHIN / 1000} s.`)
        resolve()
      }, ANSWER_WITHIN)
    })
    await Promise.race([asked, late])
    clearTimeout(timer)
    return this.#latest
  }

  #take(given: unknown): void {
    const { servers, unusable, isMalformed } = parseIceServers(given)
    if (servers.length === 0 && (isMalformed || typeof given === 'string'))
      throw new TypeError('iceServers gave no array')
    if (isMalformed) this.#leftOut('An entry of iceServers is left out, because it has no `urls`.')
    for (const url of unusable)
      this.#leftOut(
        `${JSON.stringify(url)} in iceServers is left out: write stun:HOST:PORT or turn:HOST:PORT?transport=tcp.`,
      )
    for (const { urls } of servers.filter(needsCredentials))
      this.#leftOut(`"${urls}" in iceServers is left out: it needs a username and a credential.`)
    this.#latest = servers.filter((one) => !needsCredentials(one))
  }

  async #ask(ask: Exclude<IceServers, readonly RTCIceServer[]>): Promise<void> {
    try {
      this.#take(await ask())
    } catch (error) {
      this.#askAgainAt = this.#elapsed.now() + RETRY_MS
      this.#failed(`The function iceServers failed: ${String(error)}`)
    }
  }
}

/** Returns the source of ICE servers: the process's `own` option, or the `announced` ones. */
export function chooseIceServers(
  own: IceServers | undefined,
  announced: { readonly iceServers: IceSource['servers'] } | null,
  failed: (why: string) => void,
): IceSource['servers'] {
  if (own === undefined) return () => announced?.iceServers() ?? []
  const source = new IceSource(own, failed)
  return () => source.servers()
}
