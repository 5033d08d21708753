import { type Connection, type ConnectionEvents, FAILED, type RelayRace } from '../../mesh/connection.ts'
import type { Channels } from '../../mesh/transfer-channels.ts'
import type { Negotiation } from '../../signaling/signal.ts'
import { MovableChannel } from './movable-channel.ts'
import {
  allowingParallel,
  headStartOf,
  type LinkServers,
  openThroughServer,
  type RelayedConnection,
} from './relayed-connection.ts'

/** The channels in the order of a ServerLink's ports. */
const NAMES = ['control', 'bulk', 'files', 'talk'] as const
/** How long the relay outlives `close`, in milliseconds, to encrypt and send the last messages. */
const LINGER = 250
/** In milliseconds. A Durable Object hibernates after ten idle seconds, which ends its links. */
const KEEP_ALIVE_EVERY = 5000

export const raceRelay =
  (servers: LinkServers): RelayRace =>
  (webRtc) =>
  (initiator, iceServers, events) =>
    new ClientConnection(servers, initiator, events, (own) => webRtc(initiator, iceServers, own))

/**
 * Either end of a connection between a member and a thin client or guest. WebRTC has a head start,
 * and then races a signaling server's relay. If the relay wins and WebRTC connects later, the
 * channels move without an interruption, because a new connection would abort a guest's tasks.
 *
 * The relay's public keys travel in the same encrypted signals as WebRTC's fingerprints, which
 * authenticates both routes alike.
 */
class ClientConnection implements Connection {
  readonly #servers: LinkServers
  readonly #initiator: boolean
  readonly #events: ConnectionEvents
  readonly #channels = NAMES.map(() => new MovableChannel(() => this.#review()))
  readonly #direct: Connection
  #webRtc: 'searching' | 'found' | 'failed' = 'searching'
  #relayed: RelayedConnection | null = null
  /** The relay is `possible` if both sides support it, and it has not been tried yet. */
  #relay: 'none' | 'possible' | 'connecting' | 'open' | 'over'
  #timer: ReturnType<typeof setTimeout> | undefined
  #keepAlive: ReturnType<typeof setInterval> | undefined
  #isClosed = false

  constructor(
    servers: LinkServers,
    initiator: boolean,
    events: ConnectionEvents,
    openDirect: (events: ConnectionEvents) => Connection,
  ) {
    this.#servers = servers
    this.#initiator = initiator
    this.#events = events
    this.#relay = !initiator && servers.links ? 'possible' : 'none'
    events.onchannels(Object.fromEntries(NAMES.map((name, i) => [name, this.#channels[i]])) as unknown as Channels)
    this.#direct = openDirect({
      onchannels: (channels) => {
        for (const [i, name] of NAMES.entries()) this.#channels[i]?.attachDirect(channels[name])
      },
      onsignal: (step) => events.onsignal(this.#relay === 'none' ? step : allowingParallel(step)),
      onroute: () => {
        if (this.#webRtc === 'searching') this.#webRtc = 'found'
      },
      onclose: (reason) => {
        this.#webRtc = 'failed'
        const mayRelay =
          this.#relay === 'possible' ? reason === FAILED : this.#relay !== 'none' && this.#relay !== 'over'
        if (this.#isDirect || !mayRelay) this.#end(reason)
      },
    })
  }

  signal(step: Negotiation): void {
    if (this.#isClosed) return
    if (step.type === 'socket') {
      if (!this.#initiator) this.#startRelay()
      return this.#relayed?.signal(step)
    }
    if (step.type === 'answer' && step.parallel && this.#initiator && this.#relay === 'none') {
      this.#relay = 'possible'
      const headStart = headStartOf(this.#servers)
      this.#timer = setTimeout(() => {
        // WebRTC gets more time for its handshakes once it has a path.
        if (this.#webRtc === 'found') this.#timer = setTimeout(() => this.#startRelay(), 3 * headStart)
        else this.#startRelay()
      }, headStart)
    }
    this.#direct.signal(step)
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    clearTimeout(this.#timer)
    this.#direct.close()
    for (const channel of this.#channels) channel.close()
    if (this.#relay === 'open') setTimeout(() => this.#closeRelay(), LINGER)
    else this.#closeRelay()
    // If this device's address has changed, the next connection needs a new signaling connection.
    this.#servers.check()
  }

  get #isDirect(): boolean {
    return this.#channels.some(({ isDirect }) => isDirect)
  }

  #startRelay(): void {
    if (this.#relay !== 'possible' || this.#isDirect) return
    this.#relay = 'connecting'
    const pairs = NAMES.map(() => new MessageChannel())
    this.#relayed = openThroughServer(this.#servers, {
      ports: pairs.map(({ port1 }) => port1),
      initiator: this.#initiator,
      onsignal: this.#events.onsignal,
      onopen: () => {
        this.#relay = 'open'
        this.#keepAlive = setInterval(() => this.#relayed?.keepAlive(), KEEP_ALIVE_EVERY)
        // `control` opens last, because its listeners start to use the other channels.
        for (const [i, { port2 }] of [...pairs.entries()].reverse()) this.#channels[i]?.attachRelay(port2)
      },
      onclose: () => {
        // The channels of an open relay learn of its end on their ports, after its last messages.
        if (this.#relay === 'open') return
        this.#relay = 'over'
        this.#review()
      },
    })
  }

  /** Closes the relay when it is no longer needed, and the connection when it has no route left. */
  #review(): void {
    if (this.#isClosed) return
    const needsRelay = this.#channels.some((channel) => channel.needsRelay)
    if (this.#channels[0]?.readyState === 'closed') this.#end('the connection closed')
    else if (this.#relay === 'over' && (needsRelay || this.#webRtc === 'failed')) this.#end(FAILED)
    else if (!this.#isDirect || needsRelay) return
    // Only the initiator knows that a relay which has not opened here has carried nothing.
    else if (this.#relay === 'open' ? this.#channels.every(({ isDelivered }) => isDelivered) : this.#initiator)
      this.#closeRelay()
  }

  #closeRelay(): void {
    clearInterval(this.#keepAlive)
    this.#relay = 'over'
    this.#relayed?.close('the relay was closed')
    this.#relayed = null
  }

  #end(reason: string): void {
    if (this.#isClosed) return
    this.close()
    this.#events.onclose(reason)
  }
}
