import { backoff } from '../base/backoff.ts'
import { AnnouncedIce } from './announced-ice.ts'

export interface SocketEnd {
  readonly code?: number
  readonly reason?: string
}

/** The subset of WebSocket that is used. The browser's class and those of packages satisfy it. */
export interface ServerSocket {
  readonly readyState: number
  readonly bufferedAmount?: number
  binaryType: string
  send(data: string | Uint8Array<ArrayBuffer>): void
  close(): void
  onopen: ((event: never) => void) | null
  onmessage: ((event: never) => void) | null
  onclose: ((event: never) => void) | null
  addEventListener?(type: 'close', listener: (event: SocketEnd) => void): void
}

export interface ConnectionParts {
  /** May throw where the platform refuses the address. */
  readonly connect: (url: string) => ServerSocket
  /** Starts a timer, and returns a function that cancels it. */
  readonly after: (ms: number, then: () => void) => () => void
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  /** Monotonic milliseconds. Default: `performance.now`. */
  readonly now?: () => number
}

/** Times in milliseconds. */
export const CONNECTION = {
  /**
   * The backoff after the first failure. It doubles with each further one, up to `backoffMax`. The
   * actual pause is random, between 0 and the backoff.
   */
  backoffMin: 500,
  backoffMax: 30_000,
  /**
   * The maximum backoff while `hurry` is set, that is, while the page needs the server to write.
   */
  backoffHurried: 4000,
  /** The timeout for opening a connection. */
  openWithin: 10_000,
  /** The ping interval. If nothing arrives between two pings, the connection counts as dead. */
  pingEvery: 25_000,
  /** The ping interval while `hurry` is set. Two round trips are added to it. */
  pingHurried: 3000,
  /** How long `check` waits for an answer. Two round trips are added to it. */
  checkWithin: 1000,
} as const

/** The maximum length of an incoming message, in characters. Longer ones are ignored. */
const MESSAGE_LENGTH_MAX = 128 * 1024
/** The cap on a measured round trip, in milliseconds. A slower pong was delayed by an outage. */
const ROUND_TRIP_MAX = 5000
const CONNECTING = 0
const OPEN = 1

/** A server closes a connection with this code if it refuses it. */
const TRY_LATER = 1013

/** Returns the server's reason if this close event is a refusal, and null otherwise. */
export const refusalOf = ({ code, reason }: SocketEnd = {}): string | null => (code === TRY_LATER && reason) || null

export interface ConnectionListener {
  opened(): void
  /** The server has refused the connection. Not called again until it has accepted one. */
  refused(reason: string): void
  /** Receives each JSON object from the server. Its fields are not validated. */
  received(message: { readonly [field: string]: unknown }): void
}

/**
 * A WebSocket connection to one signaling server. It detects a dead connection by pings, and
 * reconnects with randomized exponential backoff until `end` is called. The server's pong lists the
 * features that it offers.
 */
export class ServerConnection {
  readonly url: string
  readonly ice: AnnouncedIce
  readonly #parts: ConnectionParts
  readonly #listener: ConnectionListener
  #socket: ServerSocket | null = null
  #stopTimer: () => void = () => {}
  /** Cancels the deadline of `check`. Null if no check is running. */
  #stopCheck: (() => void) | null = null
  #failures = 0
  /** True if any message has arrived since the last ping. */
  #answered = true
  /** When the oldest unanswered ping was sent, or null. */
  #pingedAt: number | null = null
  /** True until the first pong arrives on this connection. */
  #isNew = true
  /**
   * The round-trip time of the last ping, in milliseconds. Until a connection's first pong, it is
   * the time that the connection took to open.
   */
  roundTrip = 0
  /** When the latest socket has opened, in monotonic milliseconds. */
  openedAt: number = Number.NEGATIVE_INFINITY
  #links = false
  #keeps = false
  #retires = false
  /** Why the server refuses this connection. */
  #refusal: string | null = null
  #hurry = false
  #ended = false

  constructor(url: string, parts: ConnectionParts, listener: ConnectionListener) {
    this.url = url
    this.ice = new AnnouncedIce(url, () => this.say({ type: 'ice' }), parts.after)
    this.#parts = parts
    this.#listener = listener
    this.#connect()
  }

  get open(): boolean {
    return this.#socket?.readyState === OPEN
  }

  /** True while the WebSocket is still opening. */
  get connecting(): boolean {
    return this.#socket?.readyState === CONNECTING
  }

  /**
   * True while the first pong, which lists the server's features, is expected soon: the connection
   * is open or is being opened without a previous failure, and no pong has arrived on it yet.
   */
  get greeting(): boolean {
    return this.#isNew && (this.open || (this.connecting && this.#failures === 0))
  }

  /** True if connected to a server that relays links between members. */
  get links(): boolean {
    return this.open && this.#links
  }

  /** True if connected to a server that stores the logs of ensembles. */
  get keeps(): boolean {
    return this.open && this.#keeps
  }

  /**
   * True if connected to a server that can retire topics: close the publish/subscribe channel of an
   * ensemble whose secret has changed.
   */
  get retires(): boolean {
    return this.open && this.#retires
  }

  /** Why the server refuses this connection. Null if it accepts it, or has not answered. */
  get refusal(): string | null {
    return this.#refusal
  }

  /**
   * Set to true while the page cannot write without this server. The connection then pings more
   * often and reconnects sooner.
   */
  set hurry(hurry: boolean) {
    const isNew = hurry && !this.#hurry
    this.#hurry = hurry
    // Reschedule the reconnection, which may be up to half a minute away.
    if (isNew && this.#socket === null) this.#again()
    // Ping now: a router may have dropped the connection, which only a missing pong reveals.
    else if (isNew && this.#socket !== null && this.open) this.#ping(this.#socket)
  }

  /**
   * Pings now, and reconnects unless the server answers promptly. Call it if this device's address
   * may have changed, because a socket of the old address reports no error.
   */
  check(): void {
    if (!this.open || this.#stopCheck !== null) return
    this.#stopCheck = this.#parts.after(CONNECTION.checkWithin + 2 * this.roundTrip, () => this.reconnect())
    this.#sendPing()
  }

  /** Replaces the socket immediately, and resets the backoff. */
  reconnect(): void {
    if (this.#ended) return
    this.#drop()
    this.#failures = 0
    this.#connect()
  }

  /** Sends a message; does nothing while there is no connection. */
  say(message: object): void {
    if (this.open) this.#socket?.send(JSON.stringify(message))
  }

  /** Closes the connection permanently. Messages that were already sent are still delivered. */
  end(): void {
    this.#ended = true
    this.#drop()
  }

  #connect(): void {
    let socket: ServerSocket
    try {
      socket = this.#parts.connect(this.url)
    } catch {
      return this.#again()
    }
    this.#socket = socket
    this.#timer(CONNECTION.openWithin, () => this.#lost(socket))
    const began = this.#now()
    this.#isNew = true
    socket.onopen = () => {
      this.openedAt = this.#now()
      this.roundTrip = this.openedAt - began
      this.#pingedAt = null
      this.ice.connected()
      this.#ping(socket)
      this.#listener.opened()
    }
    socket.onmessage = ({ data }: { readonly data: unknown }) => {
      this.#answered = true
      this.#endCheck()
      this.#failures = 0
      this.#refusal = null
      const message = parse(data)
      if (message?.['type'] === 'pong') {
        if (this.#pingedAt !== null) this.roundTrip = Math.min(ROUND_TRIP_MAX, this.#now() - this.#pingedAt)
        this.#pingedAt = null
        this.#isNew = false
        this.#links = message['links'] === true
        this.#keeps = message['keeps'] === true
        this.#retires = message['retires'] === true
        if (message['ice'] !== true) this.ice.stop()
      } else if (message?.['type'] === 'ice') this.ice.answered(message)
      if (message !== null) this.#listener.received(message)
    }
    socket.onclose = (end?: SocketEnd) => {
      const reason = refusalOf(end)
      if (reason !== null) this.#refused(reason)
      this.#lost(socket)
    }
  }

  #refused(reason: string): void {
    const isNew = this.#refusal === null
    this.#refusal = reason
    if (isNew) this.#listener.refused(reason)
  }

  #ping(socket: ServerSocket): void {
    this.#answered = false
    this.#sendPing()
    const within = this.#hurry ? CONNECTION.pingHurried + 2 * this.roundTrip : CONNECTION.pingEvery
    this.#timer(within, () => (this.#answered ? this.#ping(socket) : this.#lost(socket)))
  }

  #sendPing(): void {
    this.#pingedAt ??= this.#now()
    // With `links: true`, the pong lists all of the server's features.
    this.say({ type: 'ping', links: true })
  }

  #endCheck(): void {
    this.#stopCheck?.()
    this.#stopCheck = null
  }

  #now(): number {
    return this.#parts.now?.() ?? performance.now()
  }

  #lost(socket: ServerSocket): void {
    if (this.#socket !== socket) return
    this.#drop()
    this.#again()
  }

  /** Schedules the next attempt to connect. */
  #again(): void {
    if (this.#ended) return
    const longest = this.#hurry ? CONNECTION.backoffHurried : CONNECTION.backoffMax
    const most = backoff(CONNECTION.backoffMin, this.#failures, longest)
    this.#failures += 1
    this.#timer(this.#parts.random() * most, () => this.#connect())
  }

  #drop(): void {
    this.#stopTimer()
    this.#endCheck()
    this.ice.stop()
    const socket = this.#socket
    this.#socket = null
    if (socket === null) return
    socket.onopen = null
    socket.onmessage = null
    socket.onclose = null
    socket.close()
  }

  /** Replaces the only timer, which is the opening timeout, the next ping or the backoff. */
  #timer(ms: number, then: () => void): void {
    this.#stopTimer()
    this.#stopTimer = this.#parts.after(ms, then)
  }
}

function parse(data: unknown): { readonly [field: string]: unknown } | null {
  if (typeof data !== 'string' || data.length > MESSAGE_LENGTH_MAX) return null
  try {
    const value: unknown = JSON.parse(data)
    const isObject = typeof value === 'object' && value !== null && !Array.isArray(value)
    return isObject ? (value as { readonly [field: string]: unknown }) : null
  } catch {
    return null
  }
}
