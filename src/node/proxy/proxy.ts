import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { checkAmount, refuse } from '../../client/arguments.ts'
import { checkOptions, type WrongNames } from '../../client/known-options.ts'
import { NO_PLACE } from '../../client/web-socket-pipe.ts'
import { type Address, addressOfClient, checkAddress } from '../net/address.ts'
import {
  admission,
  CONNECTIONS_PER_ADDRESS,
  crowdedNotice,
  dismiss,
  type HttpRefusal,
  OpenByAddress,
  refuseUpgrade,
} from '../net/admission.ts'
import { answerHealth, listenAt } from '../net/http-server.ts'
import { bridge } from './bridge.ts'

export interface ProxyOptions {
  readonly listen: Address
  /** The ensemble's servers. For each connection the proxy chooses one at random. */
  readonly zookeeper: readonly Address[]
  /**
   * Origins of pages that may connect, such as `https://example.org`. Default: any. Programs that
   * send no origin may always connect.
   */
  readonly origins?: readonly string[]
  /**
   * If given, a connection must bring it: `?token=…`, or a subprotocol `token.…` in addition to
   * `tabkeeper`. Default: none is needed.
   */
  readonly token?: string
  /** The most connections from one address; default 1000. */
  readonly connectionsPerAddress?: number
  /**
   * The client's address, by which connections are limited. Needed behind a reverse proxy, where
   * the socket has the proxy's address. If it returns an empty text, the socket's address counts.
   */
  readonly addressOf?: (request: IncomingMessage) => string
  /** The largest WebSocket message, in bytes; default 2 MiB, more than the largest packet. */
  readonly frameBytesMax?: number
  /**
   * The most bytes a second, for each connection and direction. The proxy reads a faster sender
   * more slowly. Default: no limit.
   */
  readonly bytesPerSecond?: number
  /** Gets a message when an address has too many connections, once. */
  readonly notice?: (message: string) => void
}

const PROXY: WrongNames<ProxyOptions> = {
  listen: 'address port host',
  zookeeper: 'servers hosts upstream',
  origins: 'origin cors allowedOrigins',
  token: 'secret password',
  connectionsPerAddress: 'perAddress maxPerAddress',
  addressOf: 'ip clientAddress',
  frameBytesMax: 'maxPayload messageBytesMax',
  bytesPerSecond: 'rate throttle',
  notice: 'onNotice log',
}

const PROTOCOL = 'tabkeeper'
const FRAME_BYTES_MAX = 2 * 1024 * 1024

/**
 * Connects pages with a ZooKeeper ensemble: for each WebSocket it opens one TCP connection, and
 * passes whole packets on without looking into them. Sessions, ACLs and watches are the server's.
 * `GET /health` returns the proxy's state as JSON.
 */
export class WebSocketProxy {
  readonly #http: Server
  readonly #options: ProxyOptions
  readonly #sockets: WebSocketServer
  readonly #admit: (request: IncomingMessage) => HttpRefusal | null
  readonly #openByAddress = new OpenByAddress()
  #address: Address
  /** How often no ZooKeeper server could be reached. */
  #failures = 0
  #reported = false

  /** Resolves when the proxy listens. Rejects with BadArguments, or as a listening socket does. */
  static async start(options: ProxyOptions): Promise<WebSocketProxy> {
    const { listen, zookeeper } = checkOptions(options, PROXY)
    checkAddress(listen, 'listen')
    if (!Array.isArray(zookeeper) || zookeeper.length === 0)
      throw refuse('zookeeper', 'must be a list of one { host, port } at least')
    zookeeper.forEach((one, i) => void checkAddress(one, `zookeeper[${i}]`))
    for (const name of ['connectionsPerAddress', 'frameBytesMax', 'bytesPerSecond'] as const)
      checkAmount(options[name], name)
    for (const name of ['addressOf', 'notice'] as const)
      if (options[name] !== undefined && typeof options[name] !== 'function') throw refuse(name, 'must be a function')
    const proxy = new WebSocketProxy(options)
    proxy.#address = await listenAt(proxy.#http, listen)
    return proxy
  }

  private constructor(options: ProxyOptions) {
    this.#options = options
    this.#address = options.listen
    this.#admit = admission(options)
    this.#sockets = new WebSocketServer({
      noServer: true,
      maxPayload: Number(options.frameBytesMax ?? FRAME_BYTES_MAX),
      perMessageDeflate: false,
      handleProtocols: (offered) => (offered.has(PROTOCOL) ? PROTOCOL : false),
    })
    this.#http = createServer((request, response) => answerHealth(request, response, this.#health))
    this.#http.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head))
  }

  /** The address that the proxy is bound to, with the port that was chosen for port 0. */
  get address(): Address {
    return this.#address
  }

  /** The number of connected pages. */
  get connections(): number {
    return this.#sockets.clients.size
  }

  get #health(): object {
    return { status: 'ok', connections: this.connections, failures: this.#failures }
  }

  /** Closes all connections. Resolves when the port is free. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#http.close(resolve))
    for (const socket of this.#sockets.clients) socket.close(1001, 'the proxy ends')
    const cut = setTimeout(() => {
      for (const socket of this.#sockets.clients) socket.terminate()
      this.#http.closeAllConnections()
    }, 500)
    this.#sockets.close()
    await closed
    clearTimeout(cut)
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', () => socket.destroy())
    const address = addressOfClient(request, this.#options.addressOf)
    const open = this.#openByAddress.count(address)
    const places = this.#options.connectionsPerAddress ?? CONNECTIONS_PER_ADDRESS
    // If the proxy refused the WebSocket handshake, the page would learn no reason. So a page above
    // the limit gets a WebSocket that closes with the reason. That is a connection too, so above
    // twice the limit the request gets an HTTP error.
    const refusal = open >= 2 * places ? ('429 Too Many Requests' as const) : this.#admit(request)
    if (open >= places && !this.#reported) {
      this.#reported = true
      this.#options.notice?.(crowdedNotice(address, places))
    }
    if (refusal !== null) return refuseUpgrade(socket, refusal)
    this.#openByAddress.add(address, socket)
    this.#sockets.handleUpgrade(request, socket, head, (webSocket) => {
      if (open >= places) return dismiss(webSocket, NO_PLACE.code, NO_PLACE.reason)
      bridge(webSocket, {
        zookeeper: this.#options.zookeeper,
        bytesPerSecond: Number(this.#options.bytesPerSecond ?? Number.POSITIVE_INFINITY),
        failed: () => void this.#failures++,
      })
    })
  }
}
