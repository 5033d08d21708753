import type { Connector } from '../../client/frame-pipe.ts'
import { webSocketPipe } from '../../client/web-socket-pipe.ts'
import type { Inspection } from '../api.ts'
import { AwakeClock } from '../awake-clock.ts'
import type { Backend, TabListener } from '../backend.ts'
import { reportBlockedServers } from '../joining/blocked-servers.ts'
import { ServerBackend } from './server-backend.ts'

/**
 * A page that is a client of ZooKeeper servers, through a WebSocket proxy. It has no replica, no
 * links to other pages, and no storage.
 */
export class ProxyClient extends ServerBackend {
  readonly connect: Connector
  readonly lateNotice: Backend['lateNotice']
  readonly #name: string
  /** The proxy's address without its query, which may hold a secret. */
  readonly #server: string

  constructor(ensemble: string, server: string, notice: TabListener['notice']) {
    super(new AwakeClock(), notice)
    this.#name = ensemble
    const { protocol, host, pathname } = new URL(server)
    this.#server = `${protocol}//${host}${pathname}`
    const connect = webSocketPipe(server, (url) => new WebSocket(url))
    const status = { url: server, open: false }
    this.connect = async () => {
      const pipe = await connect()
      status.open = true
      return pipe
    }
    void reportBlockedServers(
      { status: [status] },
      (message) => notice({ code: 'LinkFailed', message }),
      this.over.signal,
    )
    this.lateNotice = {
      code: 'LinkFailed',
      message: `No session yet: ${this.#server} cannot be reached or does not answer.`,
    }
  }

  protected about(): Pick<Inspection, 'ensemble' | 'ensembleId' | 'server'> {
    return { ensemble: this.#name, ensembleId: '', server: this.#server }
  }
}
