import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { type WebSocket, WebSocketServer } from 'ws'
import { type Access, decideAccess, routeIn } from '../../server/access.ts'
import type { Hub } from '../../server/hub.ts'
import type { IceAnswer } from '../../server/ice.ts'
import { DEFAULT_LIMITS, type Limits } from '../../server/limits.ts'
import { CLOSE, type Line, UNAUTHORIZED, WRONG_ORIGIN } from '../../server/line.ts'
import { addressOfClient } from '../net/address.ts'
import { crowdedNotice, dismiss, type HttpRefusal, OpenByAddress, refuseUpgrade } from '../net/admission.ts'
import type { SignalOptions } from './options.ts'
import type { PageIce } from './page-ice.ts'

export interface SocketOptions extends Pick<SignalOptions, 'authorize' | 'addressOf' | 'heartbeat'> {
  readonly limits: Limits
  /** Checks the origin and the token. */
  readonly admit: (request: IncomingMessage) => HttpRefusal | null
  /** Resolves with false if the load balancer should try another process. */
  readonly isAvailable: () => Promise<boolean>
}

const HEARTBEAT = 30_000
/**
 * A refused page gets a short-lived WebSocket, only to learn the reason (see `#refuse`). This is
 * the maximum number of such sockets at one time. Further refused pages get an HTTP error.
 */
const DISMISSING_MAX = 100

interface Upgrade {
  readonly request: IncomingMessage
  readonly socket: Duplex
  readonly head: Buffer
}

/**
 * The WebSocket layer of the signaling server. It admits or refuses connections, passes their
 * messages to the hub (the server's logic), and closes connections that miss a heartbeat.
 */
export class SignalSockets {
  readonly #hub: Hub
  readonly #ice: PageIce
  readonly #options: SocketOptions
  readonly #server: WebSocketServer
  /** Whether each client has sent anything since the last heartbeat. */
  readonly #clients = new Map<WebSocket, boolean>()
  /** The sockets of requests that wait for `authorize`. */
  readonly #waiting = new Set<Duplex>()
  readonly #openByAddress = new OpenByAddress()
  readonly #heartbeat: NodeJS.Timeout
  /** The number of refused pages whose WebSocket is open only to deliver the reason. */
  #dismissing = 0
  #isOpen = true
  /** The number of connections that were refused. */
  refused = 0

  constructor(hub: Hub, ice: PageIce, options: SocketOptions) {
    this.#ice = ice
    this.#hub = hub
    this.#options = options
    this.#server = new WebSocketServer({
      noServer: true,
      // Blocks of stored logs can be as large as the default limit, so the socket always allows
      // that size. If the configured limit is lower, the hub enforces it for signaling messages
      // only.
      maxPayload: Math.max(options.limits.messageBytesMax, DEFAULT_LIMITS.messageBytesMax),
      perMessageDeflate: false,
      clientTracking: false,
    })
    this.#heartbeat = setInterval(() => this.#beat(), options.heartbeat ?? HEARTBEAT).unref()
  }

  get size(): number {
    return this.#clients.size
  }

  /** Takes over an HTTP upgrade: accepts the connection or refuses it. */
  async upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    const { admit, addressOf, authorize = () => true, isAvailable } = this.#options
    const { refusals } = this.#hub
    const upgrade = { request, socket, head }
    socket.on('error', () => socket.destroy())
    const refusal = admit(request)
    if (refusal === '403 Forbidden') {
      refusals.wrongOrigin(request.headers.origin ?? '')
      return this.#refuse(upgrade, refusal, WRONG_ORIGIN)
    }
    if (refusal !== null) {
      refusals.wrongToken()
      return this.#refuse(upgrade, refusal, refusal === '401 Unauthorized' ? UNAUTHORIZED : null)
    }
    const address = addressOfClient(request, addressOf)
    const crowded = this.#crowded(address)
    if (crowded !== null) return this.#refuse(upgrade, '429 Too Many Requests', crowded)
    // Requests also count while they wait for `authorize`. Otherwise many concurrent requests could
    // exceed the limits together.
    this.#waiting.add(socket)
    this.#openByAddress.add(address, socket)
    socket.once('close', () => this.#waiting.delete(socket))
    const url = request.url ?? '/'
    // The route is the hash of the ensemble's name, from the URL. `authorize` may decide by it.
    const route = URL.canParse(url, 'http://server') ? routeIn(new URL(url, 'http://server')) : null
    const failed = (message: string): void => refusals.report('authorizeFailed', message)
    // `authorize` comes second, because it may need the same database.
    const serves = await isAvailable()
    const access = serves ? await decideAccess(() => authorize(request, route), route, failed) : null
    this.#waiting.delete(socket)
    if (!this.#isOpen || socket.destroyed) return void socket.destroy()
    if (!serves) {
      refusals.count('storeFailed')
      return this.#refuse(upgrade, '503 Service Unavailable', null)
    }
    if (access === null) {
      refusals.count('unauthorized')
      return this.#refuse(upgrade, '401 Unauthorized', UNAUTHORIZED)
    }
    const ice = this.#ice.of(request, route, address)
    this.#server.handleUpgrade(request, socket, head, (webSocket) => this.#connected(webSocket, access, ice))
  }

  /** Closes the open connections. Their pages reconnect. */
  release(reason: string): void {
    for (const socket of this.#clients.keys()) {
      socket.close(1001, reason)
      setTimeout(() => socket.terminate(), 500).unref()
    }
  }

  /** Closes all connections, and accepts no more. Idempotent. */
  close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    clearInterval(this.#heartbeat)
    this.release('the server ends')
    // An HTTP server does not close the sockets of upgrade requests, but waits for them when it
    // shuts down.
    for (const socket of this.#waiting) socket.destroy()
    this.#server.close()
  }

  /** Returns the reason if another connection from this address would exceed a limit, else null. */
  #crowded(address: string): string | null {
    const { connectionsPerAddress, connectionsMax } = this.#options.limits
    const { refusals } = this.#hub
    if (this.#openByAddress.count(address) >= connectionsPerAddress) {
      refusals.note('connectionsPerAddress', crowdedNotice(address, connectionsPerAddress))
      return 'too many connections from its address'
    }
    if (this.#clients.size + this.#waiting.size < connectionsMax) return null
    refusals.atLimit('connectionsMax', `Connections are refused: ${connectionsMax} are open, the most of this server`)
    return 'too many connections'
  }

  /**
   * Refuses an upgrade. Browsers hide the HTTP status from pages, so if there is a `reason`, a page
   * gets a WebSocket that closes with that reason. A page is recognized by its `Origin` header,
   * which browsers always send and other programs need not.
   */
  #refuse({ request, socket, head }: Upgrade, refusal: HttpRefusal, reason: string | null): void {
    this.refused += 1
    const isPage = request.headers.origin !== undefined
    if (reason === null || !isPage || this.#dismissing >= DISMISSING_MAX) return refuseUpgrade(socket, refusal)
    this.#dismissing += 1
    socket.once('close', () => void this.#dismissing--)
    this.#server.handleUpgrade(request, socket, head, (webSocket) => dismiss(webSocket, CLOSE.tryLater, reason))
  }

  #connected(socket: WebSocket, access: Access, ice: () => Promise<IceAnswer>): void {
    const client = this.#hub.connect(lineOf(socket), access, ice)
    const heard = (): void => void this.#clients.set(socket, true)
    heard()
    socket.on('message', (data, isBinary) => {
      heard()
      client.received(isBinary ? (data as Buffer) : String(data))
    })
    socket.on('pong', heard)
    socket.on('error', (error: NodeJS.ErrnoException) => {
      // The `ws` package itself closes a connection that sends too large a message or violates the
      // WebSocket protocol. Count that like the hub's own refusals.
      if (error.code?.startsWith('WS_ERR_')) {
        this.#hub.counts.cut += 1
        this.#hub.refusals.count(error.code.endsWith('_LENGTH') ? 'messageBytesMax' : 'badMessage')
      }
      socket.terminate()
    })
    socket.on('close', () => {
      this.#clients.delete(socket)
      client.closed()
    })
  }

  #beat(): void {
    for (const [socket, wasHeard] of this.#clients) {
      if (!wasHeard) socket.terminate()
      this.#clients.set(socket, false)
      socket.ping()
    }
  }
}

/** Adapts a WebSocket to the interface that the hub uses. */
const lineOf = (socket: WebSocket): Line => ({
  send: (message, sent) => socket.send(message, sent),
  unsentBytes: () => socket.bufferedAmount,
  close: (code, reason) => dismiss(socket, code, reason),
  pause: () => socket.pause(),
  resume: () => socket.resume(),
})
