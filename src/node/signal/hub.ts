import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { type WebSocket, WebSocketServer } from 'ws'
import { addressOfClient } from '../net/address.ts'
import {
  admission,
  CONNECTIONS_PER_ADDRESS,
  crowdedNotice,
  dismiss,
  type HttpRefusal,
  OpenByAddress,
  refuseUpgrade,
} from '../net/admission.ts'
import { RateLimit } from '../net/rate-limit.ts'
import { LogService, registryFolder } from '../server-log/log-service.ts'
import { Bootstrap } from './bootstrap.ts'
import type { GrantTerms } from './grants.ts'
import { type LinkEnd, SignalLinks } from './links.ts'
import { parseSignalMessage, type SignalMessage } from './messages.ts'
import { Topics } from './topics.ts'

export interface SignalOptions {
  /**
   * The path that accepts connections, such as `/signal`. Default: every path. Requests to other
   * paths are left to the server's other listeners.
   */
  readonly path?: string
  /**
   * Origins of pages that may connect, such as `https://example.org`. Default: any. Programs that
   * send no origin may always connect.
   */
  readonly origins?: readonly string[]
  /** If given, a connection must bring it: `?token=…`. Default: none is needed. */
  readonly token?: string
  /**
   * Decides whether a request may connect, after its origin and token were accepted. `false` or a
   * rejection refuses it.
   */
  readonly authorize?: (request: IncomingMessage) => boolean | Promise<boolean>
  /**
   * The client's address, by which connections are limited. Needed behind a reverse proxy, where
   * the socket has the proxy's address. If it returns an empty text, the socket's address counts.
   */
  readonly addressOf?: (request: IncomingMessage) => string
  /** The most connections from one address; default 1000. */
  readonly connectionsPerAddress?: number
  /** The most connections in all; default 10 000. */
  readonly connectionsMax?: number
  /**
   * The most messages a second from one connection; default 100. A burst of ten seconds' worth is
   * allowed; above it, the server closes the connection.
   */
  readonly messagesPerSecond?: number
  /** The largest message, in bytes; default 64 KiB. */
  readonly messageBytesMax?: number
  /**
   * The server also carries links between members that find no direct way to each other, encrypted.
   * This is what one end may send, in bytes a second; default 4 MiB. 0: the server carries none.
   */
  readonly linkBytesPerSecond?: number
  /** The most topics that one connection may subscribe to; default 64. */
  readonly topicsPerConnection?: number
  /**
   * How often the server pings each client, in milliseconds; default 30 000. It disconnects a
   * client that has sent nothing since the ping before.
   */
  readonly heartbeat?: number
  /**
   * A directory in which the server records which topics have an ensemble, so that a restart needs
   * no pause. Without records, no page may found an ensemble in the first 30 s, in which members
   * report the existing ones. Default: nothing is recorded.
   */
  readonly data?: string
  /**
   * A directory in which the server keeps the data of all ensembles that have a secret, sealed by
   * their pages. A device that is opened alone reads there what the others have saved. It has what
   * `data` has, too. An empty one is refused without `firstStart`. Default: nothing is kept.
   */
  readonly keep?: string
  /** The most that the server keeps in all, in bytes; default 10 GiB. */
  readonly keepBytes?: number
  /**
   * The most that the server keeps of one ensemble, in bytes; default 256 MiB. While a new snapshot
   * arrives, it may be twice that. A page may use 8 MiB more to take the vote back.
   */
  readonly keepBytesPerEnsemble?: number
  /**
   * Deletes what is kept of an ensemble when no page has visited it for so many days; days on which
   * this server did not run do not count. If the ensemble's vote was here, devices that come back
   * later can write only after `recover`. Default: nothing is ever deleted.
   */
  readonly keepDays?: number
  /**
   * States that no ensemble exists yet, so that the first page may found one at once. Not for a
   * restart.
   */
  readonly firstStart?: boolean
  /** Gets a message when the directory cannot be used, or when connections exceed a limit. */
  readonly notice?: (message: string) => void
  /** The times and limits by which the server decides which page may found an ensemble. */
  readonly founding?: Partial<GrantTerms>
}

/** The state of a signaling server, and how often things have happened since its start. */
export interface SignalHealth {
  readonly status: 'ok'
  /** Clients that are connected now. */
  readonly connections: number
  /** Topics that have a subscriber now. */
  readonly topics: number
  /** Links between members that the server carries now. */
  readonly links: number
  /** The ensembles of which the server keeps data, and how much. */
  readonly kept: { readonly ensembles: number; readonly bytes: number }
  /** Messages that clients have published. */
  readonly published: number
  /** Permissions to found an ensemble. */
  readonly granted: number
  /** Connections that were not accepted. */
  readonly refused: number
  /** Connections that were closed because of what they sent. */
  readonly cut: number
}

const LIMITS = {
  connectionsMax: 10_000,
  /** Pages above a limit that are being told so; all others get an HTTP error. */
  dismissingMax: 100,
  messagesPerSecond: 100,
  burstSeconds: 10,
  messageBytesMax: 64 * 1024,
  bytesPerSecond: 1024 * 1024,
  linkBytesPerSecond: 4 * 1024 * 1024,
  topicsPerConnection: 64,
  topicsMax: 100_000,
  subscribersMax: 10_000,
  /** Bytes that may wait for one receiver. A receiver that reads more slowly is disconnected. */
  bufferedBytesMax: 4 * 1024 * 1024,
  heartbeat: 30_000,
} as const

/**
 * WebSocket close codes: the message was not one of this protocol; it exceeded a limit; there is no
 * place for another connection now.
 */
const BAD_DATA = 1007
const OVER_LIMIT = 1008
const TRY_LATER = 1013

interface Client {
  readonly socket: WebSocket
  readonly messages: RateLimit
  readonly bytes: RateLimit
  /** Null: this connection is for signals. */
  link: LinkEnd | null
  alive: boolean
}

/**
 * Introduces pages to each other with the y-webrtc signaling protocol (subscribe, unsubscribe,
 * publish, ping), and decides which page may found an ensemble. It does not look into published
 * messages, and does not return them to their sender.
 */
export class SignalHub {
  readonly #options: SignalOptions
  readonly #sockets: WebSocketServer
  readonly #admit: (request: IncomingMessage) => HttpRefusal | null
  readonly #topics: Topics<Client>
  readonly #bootstrap: Bootstrap
  /** Null: this server carries no links. */
  readonly #links: SignalLinks | null
  /** Null: this server keeps no logs. */
  readonly #logService: LogService | null
  readonly #clients = new Set<Client>()
  /** The sockets of requests that wait for `authorize`. */
  readonly #waiting = new Set<Duplex>()
  readonly #openByAddress = new OpenByAddress()
  readonly #heartbeat: NodeJS.Timeout
  /** Pages above a limit that are being told so. */
  #dismissing = 0
  /** The limits of which a message has told. */
  readonly #reported = new Set<'address' | 'all'>()
  #counts = { published: 0, granted: 0, refused: 0, cut: 0 }
  #open = true
  /**
   * Resolves once the directories are read. Rejects with StorageFailed or Unsupported; the hub then
   * works without them.
   */
  readonly ready: Promise<void>

  constructor(options: SignalOptions) {
    this.#options = options
    this.#admit = admission(options)
    this.#topics = new Topics({
      topicsMax: LIMITS.topicsMax,
      topicsPerSubscriber: options.topicsPerConnection ?? LIMITS.topicsPerConnection,
      subscribersMax: LIMITS.subscribersMax,
    })
    const { keep } = options
    this.#logService = keep === undefined ? null : new LogService(keep, options)
    this.#bootstrap = new Bootstrap(keep === undefined ? options : { data: registryFolder(keep), ...options })
    this.ready = Promise.all([this.#logService?.ready, this.#bootstrap.ready]).then(() => undefined)
    const linkBytes = options.linkBytesPerSecond ?? LIMITS.linkBytesPerSecond
    this.#links = linkBytes === 0 ? null : new SignalLinks(linkBytes)
    this.#sockets = new WebSocketServer({
      noServer: true,
      maxPayload: options.messageBytesMax ?? LIMITS.messageBytesMax,
      perMessageDeflate: false,
      clientTracking: false,
    })
    this.#heartbeat = setInterval(() => this.#beat(), options.heartbeat ?? LIMITS.heartbeat)
    this.#heartbeat.unref()
  }

  /** Milliseconds until the first page may found an ensemble. */
  get pause(): number {
    return this.#bootstrap.pause
  }

  get health(): SignalHealth {
    const links = this.#links?.open ?? 0
    const kept = this.#logService?.kept ?? { ensembles: 0, bytes: 0 }
    return { status: 'ok', connections: this.#clients.size, topics: this.#topics.size, links, kept, ...this.#counts }
  }

  /** Takes over an HTTP upgrade: accepts the connection or refuses it. */
  async upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    socket.on('error', () => socket.destroy())
    const refusal = this.#admit(request)
    if (refusal !== null) return this.#refuse(socket, refusal)
    const address = addressOfClient(request, this.#options.addressOf)
    const crowded = this.#crowded(address)
    if (crowded !== null) return this.#dismiss(request, socket, head, crowded)
    // Requests count while they wait for `authorize`, too: otherwise many simultaneous ones would
    // exceed the limits together.
    this.#waiting.add(socket)
    this.#openByAddress.add(address, socket)
    socket.once('close', () => this.#waiting.delete(socket))
    const { authorize } = this.#options
    const authorized = authorize === undefined || (await isAuthorized(authorize, request))
    this.#waiting.delete(socket)
    if (!authorized) return this.#refuse(socket, '401 Unauthorized')
    if (!this.#open || socket.destroyed) return void socket.destroy()
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) => this.#connected(webSocket))
  }

  /**
   * Resolves after `close`, once the directories are closed. Connections may take another half
   * second.
   */
  get closed(): Promise<void> {
    return this.#bootstrap.closed.then(() => this.#logService?.close())
  }

  /** Closes all connections, and accepts no more. Idempotent. */
  close(): void {
    if (!this.#open) return
    this.#open = false
    clearInterval(this.#heartbeat)
    for (const { socket } of this.#clients) {
      socket.close(1001, 'the server ends')
      setTimeout(() => socket.terminate(), 500).unref()
    }
    // An HTTP server does not close sockets that it has handed over, but waits for them when it
    // ends.
    for (const socket of this.#waiting) socket.destroy()
    this.#sockets.close()
    this.#bootstrap.close()
    void this.#logService?.close()
  }

  /** Why there is no place for one more connection from this address. Null: there is one. */
  #crowded(address: string): string | null {
    const perAddress = this.#options.connectionsPerAddress ?? CONNECTIONS_PER_ADDRESS
    const inAll = this.#options.connectionsMax ?? LIMITS.connectionsMax
    if (this.#openByAddress.count(address) >= perAddress) {
      this.#report('address', crowdedNotice(address, perAddress))
      return 'too many connections from its address'
    }
    if (this.#clients.size + this.#waiting.size < inAll) return null
    this.#report('all', `Connections are refused: ${inAll} are open, the most of this server (connectionsMax).`)
    return 'too many connections'
  }

  #report(limit: 'address' | 'all', message: string): void {
    if (!this.#reported.has(limit)) this.#options.notice?.(message)
    this.#reported.add(limit)
  }

  /**
   * Refuses a connection for which there is no place. Browsers hide the HTTP status from pages, so
   * a page gets a WebSocket that closes with the reason. Browsers send an origin, other programs
   * need not.
   */
  #dismiss(request: IncomingMessage, socket: Duplex, head: Buffer, reason: string): void {
    const isPage = request.headers.origin !== undefined
    if (!isPage || this.#dismissing >= LIMITS.dismissingMax) return this.#refuse(socket, '429 Too Many Requests')
    this.#counts.refused += 1
    this.#dismissing += 1
    socket.once('close', () => void this.#dismissing--)
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) => dismiss(webSocket, TRY_LATER, reason))
  }

  #refuse(socket: Duplex, refusal: HttpRefusal): void {
    this.#counts.refused += 1
    refuseUpgrade(socket, refusal)
  }

  #connected(socket: WebSocket): void {
    const now = performance.now()
    const rate = Number(this.#options.messagesPerSecond ?? LIMITS.messagesPerSecond)
    const client: Client = {
      socket,
      messages: new RateLimit(rate, rate * LIMITS.burstSeconds, now),
      bytes: new RateLimit(LIMITS.bytesPerSecond, LIMITS.bytesPerSecond * LIMITS.burstSeconds, now),
      link: null,
      alive: true,
    }
    this.#clients.add(client)
    socket.on('message', (data, binary) => {
      client.alive = true
      if (client.link === null) this.#received(client, String(data), binary)
      else if (!(binary && data instanceof Uint8Array && client.link.pass(data)))
        this.#cut(client, BAD_DATA, 'not a message of a link')
    })
    socket.on('pong', () => {
      client.alive = true
    })
    socket.on('error', (error) => {
      // ws itself closes connections that send too large a message, or none of the WebSocket
      // protocol.
      if ('code' in error && String(error.code).startsWith('WS_ERR_')) this.#counts.cut += 1
      socket.terminate()
    })
    socket.on('close', () => {
      this.#clients.delete(client)
      this.#topics.leave(client)
    })
  }

  #received(client: Client, text: string, binary: boolean): void {
    if (client.socket.readyState !== client.socket.OPEN) return
    const now = performance.now()
    if (!client.messages.take(1, now) || !client.bytes.take(text.length, now))
      return this.#cut(client, OVER_LIMIT, 'too much at once')
    const message = binary ? null : parseSignalMessage(text)
    if (message === null) return this.#cut(client, BAD_DATA, 'not a message of this protocol')
    this.#handle(client, message, text)
  }

  #handle(client: Client, message: SignalMessage, text: string): void {
    switch (message.type) {
      case 'subscribe':
        for (const topic of message.topics)
          if (!this.#topics.subscribe(client, topic)) return this.#cut(client, OVER_LIMIT, 'too many topics')
        return
      case 'unsubscribe':
        for (const topic of message.topics) this.#topics.unsubscribe(client, topic)
        return
      case 'publish':
        this.#counts.published += 1
        for (const other of this.#topics.subscribers(message.topic)) if (other !== client) this.#send(other, text)
        return
      case 'ping':
        return this.#send(
          client,
          JSON.stringify({
            type: 'pong',
            ...(message.links && { links: this.#links !== null }),
            ...(message.links && this.#logService?.works && { keeps: true }),
          }),
        )
      case 'link':
        this.#topics.leave(client)
        client.link = this.#links?.join(message.id, client.socket) ?? null
        return
      case 'keep':
        this.#topics.leave(client)
        client.link = this.#logService?.join(client.socket, message.topic, message.ensemble) ?? null
        if (client.link === null) this.#cut(client, TRY_LATER, 'this server keeps nothing')
        return
      case 'found':
      case 'founded':
        void this.#grant(client, message)
        return
      case 'other':
        return
    }
  }

  async #grant(client: Client, message: Extract<SignalMessage, { readonly type: 'found' | 'founded' }>): Promise<void> {
    const { topic, claim } = message
    const answer =
      message.type === 'found'
        ? await this.#bootstrap.found(topic, message.claim)
        : await this.#bootstrap.founded(topic, message.ensemble, claim)
    if (answer.type === 'grant') this.#counts.granted += 1
    this.#send(client, JSON.stringify({ ...answer, topic, claim }))
  }

  #send(client: Client, text: string): void {
    if (client.socket.bufferedAmount > LIMITS.bufferedBytesMax) return client.socket.terminate()
    client.socket.send(text)
  }

  #cut(client: Client, code: number, reason: string): void {
    // Messages that were already in flight may give more reasons to close the same connection.
    if (client.socket.readyState === client.socket.OPEN) this.#counts.cut += 1
    this.#topics.leave(client)
    dismiss(client.socket, code, reason)
  }

  #beat(): void {
    for (const client of this.#clients) {
      if (!client.alive) client.socket.terminate()
      client.alive = false
      client.socket.ping()
    }
  }
}

/** False also if `authorize` fails. */
async function isAuthorized(
  authorize: (request: IncomingMessage) => boolean | Promise<boolean>,
  request: IncomingMessage,
): Promise<boolean> {
  try {
    return (await authorize(request)) === true
  } catch {
    return false
  }
}
