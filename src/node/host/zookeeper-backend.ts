import { refuse } from '../../client/arguments.ts'
import type { Connector } from '../../client/frame-pipe.ts'
import { webSocketPipe } from '../../client/web-socket-pipe.ts'
import type { Inspection } from '../../keeper/api.ts'
import type { Backend, TabListener } from '../../keeper/backend.ts'
import { ServerBackend } from '../../keeper/clients/server-backend.ts'
import { checkServer } from '../../keeper/options.ts'
import { withoutQuery } from '../../signaling/fresh-addresses.ts'
import { keeperClock } from '../gateway/node-platform.ts'
import { dialFailure, parseAddresses } from '../net/address.ts'
import { connectTcp } from '../net/tcp-pipe.ts'
import { openWebSocket } from '../net/web-socket.ts'

/** In milliseconds. A silent server must leave time to try others before the session expires. */
const CONNECT_WITHIN = 3000
const HOUR = 3_600_000

/** The backend of a keeper in Node that is a client of ZooKeeper servers or gateways. */
export class ZooKeeperBackend extends ServerBackend {
  protected override readonly why = 'this process is a client of `server`'
  readonly #name: string
  /** The option `server` without a query, which may hold a secret. */
  readonly #server: string
  readonly #connectors: readonly Connector[]
  #next: number
  #lastFailure = 'no answer'

  constructor(ensemble: string, server: string, notice: TabListener['notice']) {
    super(keeperClock, notice)
    this.#connectors = connectorsOf(server)
    this.#name = ensemble
    this.#server = isProxy(server) ? withoutQuery(server) : server
    // A random start spreads the clients over the servers.
    this.#next = Math.floor(Math.random() * this.#connectors.length)
    // Between two connection attempts, nothing else keeps the process alive.
    const alive = setInterval(() => undefined, HOUR)
    this.over.signal.addEventListener('abort', () => clearInterval(alive))
  }

  get lateNotice(): Backend['lateNotice'] {
    return { code: 'LinkFailed', message: `No session with ${this.#server} yet: ${this.#lastFailure}.` }
  }

  readonly connect: Connector = async () => {
    const connect = this.#connectors[this.#next++ % this.#connectors.length] as Connector
    try {
      const pipe = await connect()
      this.#lastFailure = 'a server accepts connections, but may lack a quorum'
      return pipe
    } catch (error) {
      this.#lastFailure = dialFailure(error)
      throw error
    }
  }

  protected about(): Pick<Inspection, 'ensemble' | 'ensembleId' | 'server'> {
    return { ensemble: this.#name, ensembleId: '', server: this.#server }
  }
}

const isProxy = (server: string): boolean => /^wss?:\/\//i.test(server)

function connectorsOf(server: string): readonly Connector[] {
  if (isProxy(server)) {
    checkServer(server)
    return [webSocketPipe(server, openWebSocket)]
  }
  if (typeof server !== 'string' || server.includes('/'))
    throw refuse('server', "must be like 'zk1:2181,zk2:2181' without a chroot path, or the ws: address of a proxy")
  return parseAddresses(server, 'server', 2181).map(
    ({ host, port }) =>
      () =>
        connectTcp(host, port, { timeout: CONNECT_WITHIN }),
  )
}
