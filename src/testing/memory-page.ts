import { KeeperError } from '../base/errors.ts'
import { type SessionId, sessionToHex } from '../base/ids.ts'
import type { ZnodeClient } from '../client/api.ts'
import type { Clock } from '../client/clock.ts'
import type { FramePipe } from '../client/frame-pipe.ts'
import { memoryPipe } from '../client/memory-pipe.ts'
import type { FileKeeper } from '../files/api.ts'
import type { Inspection } from '../keeper/api.ts'
import type { RelayPort } from '../keeper/backend.ts'
import { ClientBackend } from '../keeper/clients/client-backend.ts'
import type { ChannelRelay } from '../replica/channels/relay.ts'
import { portByteChannel } from '../transport/port-byte-channel.ts'
import { memoryPorts } from './memory-ports.ts'
import type { MemoryServer } from './memory-server.ts'

/**
 * The backend of one keeper in a TestEnsemble. It connects the keeper to the shared in-memory
 * server, channel relay and file store.
 */
export class MemoryPage extends ClientBackend {
  /** The server keeps the session alive, so the client sends no pings. */
  override readonly keptByHost = true
  /**
   * How many milliseconds channels wait for the last messages of a page that has left. In memory
   * none can still be in flight, so the departure is reported immediately.
   */
  readonly goneAfter = 0
  readonly files: FileKeeper
  /** The notice that the keeper emits if it waits long for a session. */
  readonly lateNotice = { code: 'NoQuorum', message: 'The test ensemble does not answer.' } as const
  /** The explanation in the `Unsupported` error of methods that need a replica. */
  protected override readonly why = 'this keeper is one of a TestEnsemble'
  readonly #name: string
  readonly #server: MemoryServer
  readonly #onClose: () => void
  readonly #relay: ChannelRelay
  /** The page's end of its latest connection to the server. */
  #pipe: FramePipe | null = null

  constructor(
    { name, id }: { readonly name: string; readonly id: string },
    parts: {
      readonly server: MemoryServer
      readonly clock: Clock
      readonly files: FileKeeper
      readonly relay: ChannelRelay
    },
    onClose: () => void,
  ) {
    super(parts.clock, id)
    this.#name = name
    this.#server = parts.server
    this.files = parts.files
    this.#relay = parts.relay
    this.#onClose = onClose
  }

  readonly connect = async (): Promise<FramePipe> => {
    if (this.failure !== null) throw this.failure
    const [here, there] = memoryPipe()
    this.#server.clientConnected(there, { from: 'page', address: '' })
    this.#pipe = here
    return here
  }

  readonly connectRelay = async (session: SessionId): Promise<RelayPort> => {
    const [port, there] = memoryPorts()
    // `false`: the limits for thin clients (pages without a replica) do not apply to this page.
    this.#relay.serve(portByteChannel(there), session, false)
    return { port, signal: this.over.signal }
  }

  /** Simulates a crash: closes the page's connections, and refuses new ones. */
  cut(reason: string): void {
    // The code SessionExpired keeps the client from opening a new session.
    this.failure = new KeeperError('SessionExpired', reason)
    this.#pipe?.close()
    this.over.abort()
  }

  /** Extends a client's inspection with the server's sessions and tree statistics. */
  override async inspect(client: ZnodeClient): Promise<Inspection> {
    const { sessions, znodes, dataBytes, watches, digest } = this.#server.status()
    return {
      ...(await super.inspect(client)),
      sessions: sessions.map((session) => ({ ...session, id: `0x${sessionToHex(session.id)}` })),
      tree: { znodes, dataBytes, watches, digest },
    }
  }

  override async close(): Promise<void> {
    this.#pipe?.close()
    await super.close()
    this.#onClose()
  }

  protected about(): Pick<Inspection, 'ensemble' | 'ensembleId' | 'server'> {
    return { ensemble: this.#name, ensembleId: '', server: 'memory' }
  }
}
