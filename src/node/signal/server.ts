import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { swallow } from '../../base/debug.ts'
import { checkObject } from '../../client/arguments.ts'
import { GRANT_TERMS, TOPICS_IN_MEMORY_MAX } from '../../server/bootstrap.ts'
import { Hub } from '../../server/hub.ts'
import { DEFAULT_LIMITS } from '../../server/limits.ts'
import { type Address, checkAddress } from '../net/address.ts'
import { admission, refuseUpgrade } from '../net/admission.ts'
import { isAt, listenAt, logLine, refuseRequest } from '../net/http-server.ts'
import { answerStatus, type SignalHealth } from './health.ts'
import { readSignalOptions, type SignalOptions } from './options.ts'
import { PageIce } from './page-ice.ts'
import { SignalSockets } from './sockets.ts'
import { type Pages, SignalStorage } from './storage.ts'

/** A signaling server that {@link attachSignal} has added to your HTTP server. */
export interface AttachedSignal {
  /**
   * The server's state and counters, as `GET /health` returns them. Reading it starts a check of the
   * store. While no page is connected, `status` is the result of the previous check.
   */
  readonly health: SignalHealth
  /**
   * Resolves once the store of `keep` or `data` is open. Rejects with a `KeeperError`:
   * `StorageFailed`, or `Unsupported` if the database driver is missing.
   *
   * The server keeps trying to open the store even after a rejection. Until it succeeds, it
   * forwards signaling messages, but reports itself as failing and lets no page create an ensemble.
   */
  readonly ready: Promise<void>
  /**
   * The milliseconds left until pages may create ensembles, or 0 if they may now. A server that
   * starts without a stored list of ensembles first waits for members to report the ones that
   * exist, so that none is created twice.
   */
  readonly pause: number
  /**
   * Resolves after `close`, once the store is closed. Connections may take another half second to
   * end.
   */
  readonly closed: Promise<void>
  /**
   * Responds to a request for `/health` or `/metrics` under the option `path`. Call it from your
   * request listener.
   *
   * @returns True if it has responded. For any other request it does nothing and returns false.
   */
  handle(request: IncomingMessage, response: ServerResponse): boolean
  /**
   * Closes the signaling connections and the store, and accepts no new connections. The HTTP server
   * keeps running. Idempotent.
   */
  close(): void
}

/**
 * Adds a signaling server to an existing HTTP server. Ordinary requests, and WebSocket upgrades for
 * paths other than the option `path`, are left to the server's other listeners. The store opens in
 * the background: see {@link AttachedSignal.ready}.
 *
 * @throws `KeeperError` with `BadArguments` if an option is invalid.
 */
export function attachSignal(server: Server, options: SignalOptions = {}): AttachedSignal {
  return attach(server, readSignalOptions(options, true), null)
}

/**
 * Wires the hub (the server's logic) to its storage and its WebSockets. `listen` is the address of
 * a standalone server, or null if the HTTP server belongs to the application.
 */
function attach(server: Server, options: SignalOptions, listen: Address | null): AttachedSignal {
  const { path, keep, data, founding = {}, firstStart = false, notice = logLine } = options
  const admit = admission(options)
  const limits = { ...DEFAULT_LIMITS, ...options }
  const inMemory = (keep ?? data) === undefined && { topicsMax: TOPICS_IN_MEMORY_MAX }
  const hub = new Hub({
    limits,
    founding: { ...GRANT_TERMS, ...inMemory, ...founding },
    isComplete: firstStart,
    keepsLogs: keep !== undefined,
    notice,
  })
  const pages: Pages = { count: () => sockets.size, release: () => sockets.release('the database is unreachable') }
  const storage = new SignalStorage(hub, pages, options, notice, listen === null)
  const ice = new PageIce(options, limits, hub.refusals, notice)
  if (listen !== null) ice.warnIfMissing(listen.host)
  const sockets = new SignalSockets(hub, ice, { ...options, limits, admit, isAvailable: () => storage.acceptsPages() })
  const upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
    if (isAt(request, path)) sockets.upgrade(request, socket, head).catch(() => socket.destroy())
    // A standalone server has no other listener, so the socket would stay open.
    else if (listen !== null) {
      hub.refusals.note('path', `A connection was refused, because its path is not ${path} (path, --path).`)
      socket.on('error', () => socket.destroy())
      refuseUpgrade(socket, '404 Not Found')
    }
  }
  const health = (): SignalHealth => ({
    status: storage.works || inMemory ? 'ok' : 'failing',
    connections: sockets.size,
    topics: hub.topics,
    links: hub.links,
    relayedBytes: hub.relayedBytes,
    kept: { ensembles: hub.logs?.size ?? 0, bytes: hub.logs?.bytes ?? 0 },
    ...hub.counts,
    refused: sockets.refused,
    refusals: { ...hub.refusals.counts },
  })
  const prefixes = listen === null ? [path ?? ''] : [path ?? '', '']
  server.on('upgrade', upgrade)
  return {
    get health() {
      void storage.check()
      return health()
    },
    ready: storage.ready,
    get pause() {
      return hub.bootstrap.pause
    },
    closed: storage.closed,
    handle: (request, response) => answerStatus(request, response, prefixes, () => storage.check().then(health)),
    close: () => {
      server.off('upgrade', upgrade)
      sockets.close()
      ice.close()
      storage.close()
    },
  }
}

/**
 * A standalone signaling server, with its own HTTP server. Browsers find each other through it. It
 * also relays links between members that cannot connect directly, and, with the option `keep`,
 * stores the encrypted logs of ensembles. To use an existing HTTP server, see {@link attachSignal}.
 *
 * `GET /health` returns its state as JSON, and `GET /metrics` in the Prometheus format. Both are
 * also served under the option `path`.
 *
 * A process that cannot reach PostgreSQL, and has seen another process, closes its sockets and
 * answers 503, so that its pages move. If its store is only full or read-only, it continues to
 * signal and relay. It serves no logs from a read-only database, because it needs a commit to
 * verify that the synchronous standby has what it read.
 *
 * If LevelDB's write-ahead log is damaged, the server prints `StorageFailed` with the file and
 * offset, and keeps a copy of the file. Losing an ensemble's last write has the effect of a
 * restored backup. Other damage is found when a page reads the block.
 */
export class SignalServer {
  readonly #http: Server
  readonly #attached: AttachedSignal
  #address: Address

  /**
   * Opens the store, if any, and starts listening at `options.listen`. Resolves once the server
   * accepts connections.
   *
   * @throws `KeeperError` with `BadArguments` if an option is invalid.
   * @throws `KeeperError` with `StorageFailed` if the store of `keep` or `data` cannot be opened or
   * is not initialized.
   * @throws `KeeperError` with `Unsupported` if the driver for PostgreSQL or LevelDB is missing.
   * @throws Node's own error, such as `EADDRINUSE`, if the address cannot be bound.
   */
  static async start(options: SignalOptions & { readonly listen: Address }): Promise<SignalServer> {
    const { listen } = checkObject(options, 'options')
    checkAddress(listen, 'listen')
    const server = new SignalServer({ ...readSignalOptions(options, false), listen })
    try {
      await server.#attached.ready
      server.#address = await listenAt(server.#http, listen)
    } catch (error) {
      server.#attached.close()
      await server.#attached.closed.catch(swallow())
      throw error
    }
    return server
  }

  private constructor(options: SignalOptions & { readonly listen: Address }) {
    this.#address = options.listen
    this.#http = createServer((request, response) => {
      if (!this.#attached.handle(request, response)) refuseRequest(request, response, options.path)
    })
    this.#attached = attach(this.#http, options, options.listen)
  }

  /** The address that the server is bound to. If port 0 was requested, it has the actual port. */
  get address(): Address {
    return this.#address
  }

  /** The server's current state and counters, as `GET /health` returns them. */
  get health(): SignalHealth {
    return this.#attached.health
  }

  /**
   * The milliseconds left until pages may create ensembles, or 0 if they may now. See
   * {@link AttachedSignal.pause}.
   */
  get pause(): number {
    return this.#attached.pause
  }

  /** Closes all connections. Resolves when the port is free and the store is closed. */
  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#http.close(resolve))
    this.#attached.close()
    // Remove the upgrade listeners, so that Node treats late upgrades as ordinary requests.
    // `closeAllConnections` does not close a socket that was handed to an upgrade listener, so such
    // a socket would keep `closed` waiting.
    this.#http.removeAllListeners('upgrade')
    const cut = setTimeout(() => this.#http.closeAllConnections(), 500)
    await Promise.all([closed, this.#attached.closed])
    clearTimeout(cut)
  }
}
