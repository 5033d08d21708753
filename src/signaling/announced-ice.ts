type Message = { readonly [field: string]: unknown }
type After = (ms: number, then: () => void) => () => void

// Times in milliseconds.

/** How long connections wait for the answer. The signaling server's own deadline is 2 s. */
const ANSWER_WITHIN = 2500
const REFRESH_MIN = 1000
const REFRESH_MAX = 86_400_000

/** Browsers refuse a whole configuration for one malformed address, or for more than 32. */
const ADDRESS = /^(stun|turn)s?:(?:[\w.-]+|\[[\da-f:.]+\])(?::(\d+))?(\?transport=(?:udp|tcp))?$/i
export const ADDRESSES_MAX = 16

/** A STUN or TURN server with one address. */
export interface IceServer {
  readonly urls: string
  readonly username?: string
  readonly credential?: string
}

/**
 * The STUN and TURN servers that one signaling server announces. They are requested on each
 * connection and before their credentials expire, and are kept while there is no connection.
 */
export class AnnouncedIce {
  servers: readonly IceServer[] = []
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
    if (partial !== true || this.servers.length === 0) this.servers = [own, iceServers].flat().flatMap(validServers)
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

/** Returns a server for each valid address of an untrusted entry. */
function validServers(entry: unknown): IceServer[] {
  const { urls: all, username, credential } = (entry ?? {}) as Message
  return [all].flat().flatMap((urls) => {
    if (typeof urls !== 'string') return []
    const [, kind, port = '1', transport] = ADDRESS.exec(urls) ?? []
    if (Number(port) < 1 || Number(port) > 65_535) return []
    if (kind === 'stun' && transport === undefined) return [{ urls }]
    return kind === 'turn' && isFilled(username) && isFilled(credential) ? [{ urls, username, credential }] : []
  })
}

const isFilled = (value: unknown): value is string => typeof value === 'string' && value !== ''
