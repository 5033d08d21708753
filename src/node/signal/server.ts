import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { checkObject } from '../../client/arguments.ts'
import { GRANT_TERMS, TOPICS_IN_MEMORY_MAX } from '../../server/bootstrap.ts'
import { Hub } from '../../server/hub.ts'
import { DEFAULT_LIMITS, withDefaults } from '../../server/limits.ts'
import { type Address, checkAddress } from '../net/address.ts'
import { admission, refuseUpgrade } from '../net/admission.ts'
import { listenAt, logLine, pathOf, refuseRequest } from '../net/http-server.ts'
import { answerStatus, type SignalHealth } from './health.ts'
import { checkSignalOptions, type SignalOptions } from './options.ts'
import { SignalSockets } from './sockets.ts'
import { SignalStorage } from './storage.ts'

/** Signaling on an HTTP server that the caller has. */
export interface AttachedSignal {
  readonly health: SignalHealth
  /**
   * Resolves once the store of `keep` or `data` is open. Rejects with StorageFailed, or with
   * Unsupported if the driver is missing. The server keeps trying even then. Until it succeeds, it
   * passes signals on, but is unhealthy and lets no page create an ensemble.
   */
  readonly ready: Promise<void>
  /**
   * For how many more milliseconds no page may found an ensemble; 0: pages may now. After a start
   * without records, members first report the ensembles that exist.
   */
  readonly pause: number
  /** Resolves after `close`, once the store is closed. Connections may take another half second. */
  readonly closed: Promise<void>
  /**
   * Answers a request for `/health` or `/metrics` under `path`. Returns false, and does nothing,
   * for any other request.
   */
  handle(request: IncomingMessage, response: ServerResponse): boolean
  /** Closes the signaling connections and accepts no more; the HTTP server runs on. Idempotent. */
  close(): void
}

/**
 * Adds signaling to `server`. Ordinary requests, and upgrades to other paths than `path`, are left
 * to its other listeners. Throws BadArguments.
 */
export function attachSignal(server: Server, options: SignalOptions = {}): AttachedSignal {
  checkSignalOptions(options, true)
  return attach(server, options, true)
}

function attach(server: Server, options: SignalOptions, keepsTrying: boolean): AttachedSignal {
  const { path, keep, data, founding = {}, firstStart = false, notice = logLine } = options
  const admit = admission(options)
  const limits = withDefaults(options, DEFAULT_LIMITS)
  const inMemory = (keep ?? data) === undefined && { topicsMax: TOPICS_IN_MEMORY_MAX }
  const hub = new Hub({
    limits,
    founding: withDefaults(founding, { ...GRANT_TERMS, ...inMemory }),
    isComplete: firstStart,
    keepsLogs: keep !== undefined,
    notice,
  })
  const storage = new SignalStorage(hub, options, notice, keepsTrying)
  const sockets = new SignalSockets(hub, { ...options, limits, admit, attempted: storage.attempted })
  const upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
    if (path !== undefined && pathOf(request) !== path) return
    sockets.upgrade(request, socket, head).catch(() => socket.destroy())
  }
  const health = (): SignalHealth => ({
    status: storage.works || inMemory ? 'ok' : 'failing',
    connections: sockets.size,
    topics: hub.topics,
    links: hub.links,
    kept: { ensembles: hub.logs?.size ?? 0, bytes: hub.logs?.bytes ?? 0 },
    ...hub.counts,
    refused: sockets.refused,
    refusals: { ...hub.refusals.counts },
  })
  server.on('upgrade', upgrade)
  return {
    get health() {
      return health()
    },
    ready: storage.ready,
    get pause() {
      return hub.bootstrap.pause
    },
    closed: storage.closed,
    handle: (request, response) => answerStatus(request, response, path ?? '', health),
    close: () => {
      server.off('upgrade', upgrade)
      sockets.close()
      storage.close()
    },
  }
}

/**
 * A signaling server with its own HTTP server. `GET /health` returns its state as JSON, and
 * `GET /metrics` for Prometheus. Both are also answered under `path`.
 */
export class SignalServer {
  readonly #http: Server
  readonly #attached: AttachedSignal
  #address: Address

  /**
   * Resolves when the server listens. Rejects with BadArguments, with StorageFailed or Unsupported
   * (`keep`, `data`), or with Node's error, such as EADDRINUSE.
   */
  static async start(options: SignalOptions & { readonly listen: Address }): Promise<SignalServer> {
    const { listen } = checkObject(options, 'options')
    checkAddress(listen, 'listen')
    checkSignalOptions(options, false)
    const server = new SignalServer(options)
    try {
      await server.#attached.ready
      server.#address = await listenAt(server.#http, listen)
    } catch (error) {
      server.#attached.close()
      await server.#attached.closed.catch(() => undefined)
      throw error
    }
    return server
  }

  private constructor(options: SignalOptions & { readonly listen: Address }) {
    this.#address = options.listen
    this.#http = createServer((request, response) => {
      if (!this.#attached.handle(request, response) && !answerStatus(request, response, '', () => this.health))
        refuseRequest(request, response, options.path)
    })
    this.#attached = attach(this.#http, options, false)
    // Signaling takes only upgrades to `path`. Nothing else answers the others here, and their
    // sockets would stay open.
    this.#http.on('upgrade', (request, socket) => {
      if (options.path === undefined || pathOf(request) === options.path) return
      socket.on('error', () => socket.destroy())
      refuseUpgrade(socket, '404 Not Found')
    })
  }

  /** The address that the server is bound to, with the port that was chosen for port 0. */
  get address(): Address {
    return this.#address
  }

  /** What `GET /health` returns. */
  get health(): SignalHealth {
    return this.#attached.health
  }

  /** See `AttachedSignal.pause`. */
  get pause(): number {
    return this.#attached.pause
  }

  /** Closes all connections. Resolves when the port is free and the store is closed. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#http.close(resolve))
    this.#attached.close()
    // From now on Node answers upgrades as ordinary requests. `closed` would wait for a socket that
    // was handed over.
    this.#http.removeAllListeners('upgrade')
    const cut = setTimeout(() => this.#http.closeAllConnections(), 500)
    await Promise.all([closed, this.#attached.closed])
    clearTimeout(cut)
  }
}
