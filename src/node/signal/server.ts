import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { Duplex } from 'node:stream'
import { checkObject } from '../../client/arguments.ts'
import { type Address, checkAddress } from '../net/address.ts'
import { refuseUpgrade } from '../net/admission.ts'
import { answerHealth, listenAt, pathOf } from '../net/http-server.ts'
import { type SignalHealth, SignalHub, type SignalOptions } from './hub.ts'
import { checkSignalOptions } from './options.ts'

/** Signaling on an HTTP server that the caller has. */
export interface AttachedSignal {
  readonly health: SignalHealth
  /**
   * Resolves once the directory `data` is read, which says which topics have an ensemble. Rejects
   * with StorageFailed, or with Unsupported if there is no LevelDB for this platform; signaling
   * then remembers nothing across a restart.
   */
  readonly ready: Promise<void>
  /**
   * For how many more milliseconds no page may found an ensemble; 0: pages may now. After a start
   * without records, members first report the ensembles that exist.
   */
  readonly pause: number
  /**
   * Resolves after `close`, once the directory is closed. Connections may take another half second.
   */
  readonly closed: Promise<void>
  /** Closes the signaling connections and accepts no more; the HTTP server runs on. Idempotent. */
  close(): void
}

/**
 * Adds signaling to `server`. Ordinary requests, and upgrades to other paths than `path`, are left
 * to its other listeners. Throws BadArguments.
 */
export function attachSignal(server: Server, options: SignalOptions = {}): AttachedSignal {
  checkSignalOptions(options, true)
  const attached = attach(server, options)
  attached.ready.catch((error: unknown) =>
    options.notice?.(`${String(error)}; without it the server remembers nothing`),
  )
  return attached
}

function attach(server: Server, options: SignalOptions): AttachedSignal {
  const { path } = options
  const hub = new SignalHub(options)
  const upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer): void => {
    if (path !== undefined && pathOf(request) !== path) return
    hub.upgrade(request, socket, head).catch(() => socket.destroy())
  }
  server.on('upgrade', upgrade)
  return {
    get health() {
      return hub.health
    },
    ready: hub.ready,
    get pause() {
      return hub.pause
    },
    closed: hub.closed,
    close: () => {
      server.off('upgrade', upgrade)
      hub.close()
    },
  }
}

/** A signaling server with its own HTTP server. `GET /health` returns its state as JSON. */
export class SignalServer {
  readonly #http: Server
  readonly #attached: AttachedSignal
  #address: Address

  /**
   * Resolves when the server listens. Rejects with BadArguments, with StorageFailed or Unsupported
   * (`data`), or with Node's error, such as EADDRINUSE.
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
    this.#http = createServer((request, response) => answerHealth(request, response, this.health))
    this.#attached = attach(this.#http, options)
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

  /** Closes all connections. Resolves when the port is free and the directory is closed. */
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
