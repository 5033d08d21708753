import { VERSION } from '../../base/build.ts'
import { randomReplica } from '../../base/random-replica.ts'
import { withoutRepeats } from '../../base/without-repeats.ts'
import type { Connector } from '../../client/frame-pipe.ts'
import type { ClientOptions } from '../../client/options.ts'
import { newerServer, OLDER_SERVER } from '../../client/other-version.ts'
import { onPageEvent } from '../../lifecycle/page-events.ts'
import { relayed } from '../../mesh/relay.ts'
import { openRelayedConnection, openRtcConnection } from '../../mesh/rtc-connection.ts'
import { ThinClientConnector, UnreachableError } from '../../mesh/thin-client-connector.ts'
import type { Inspection } from '../api.ts'
import type { AwakeClock } from '../awake-clock.ts'
import type { Backend, RelayPort, TabListener } from '../backend.ts'
import type { ClientSignaling } from '../joining/page-signaling.ts'
import type { CheckedOptions } from '../options.ts'
import { ClientBackend } from './client-backend.ts'
import type { ThinClientFiles } from './thin-client-files.ts'

interface ThinClientParts {
  readonly clock: AwakeClock
  readonly files: ThinClientFiles
  /** Reports why a member cannot be reached. */
  readonly failed: (message: string) => void
  readonly notice: TabListener['notice']
}

/**
 * The backend of a thin client: a page without a replica or storage. It connects, directly or
 * relayed, to any member of the ensemble that answers. The client's timers run in a worker, so that
 * its pings are not throttled while the page is hidden.
 */
export class ThinClient extends ClientBackend {
  readonly lateNotice: Backend['lateNotice']
  readonly files: ThinClientFiles
  readonly clientOptions: Partial<ClientOptions>
  readonly #name: string
  readonly #failed: ThinClientParts['failed']
  readonly #signaling: ClientSignaling
  readonly #connector: ThinClientConnector
  /** The newest connection's port for channel messages and RPC, until `connectRelay` takes it. */
  #talk: MessagePort | null = null
  /** The data channel behind that port. */
  #talkChannel: RTCDataChannel | null = null
  /** The `connectRelay` calls that wait for the next connection. */
  readonly #waiting: (() => void)[] = []

  constructor(options: CheckedOptions, signaling: ClientSignaling, { clock, files, failed, notice }: ThinClientParts) {
    super(clock)
    const onOlderServer = withoutRepeats((message) => notice({ code: 'Incompatible', message }))
    this.clientOptions = { onOlderServer }
    this.files = files
    this.#failed = failed
    this.#name = options.ensemble
    this.#signaling = signaling
    this.lateNotice = {
      code: 'LinkFailed',
      message: `No session with the ensemble "${options.ensemble}" yet: none of its members serves this page.`,
    }
    this.#connector = new ThinClientConnector({
      ...signaling.clients,
      ensemble: options.join ?? null,
      self: randomReplica(crypto),
      iceServers: signaling.iceServers,
      openConnection: options.iceTransportPolicy === 'relay' ? openRelayedConnection : openRtcConnection,
      after: (ms, then) => clock.after(ms, then),
      random: () => Math.random(),
      otherVersion: (version) =>
        version > VERSION
          ? notice({ code: 'UpdateNeeded', message: newerServer(version) })
          : onOlderServer(OLDER_SERVER),
      // Each new connection has two more data channels: `files` for the files of tasks, and `talk`
      // for channel messages and RPC, which `relayed` wraps in a MessagePort.
      files: (channel) => files.connected(channel),
      talk: (channel) => {
        this.#talkChannel = channel
        this.#talk = relayed(channel)
        for (const give of this.#waiting.splice(0)) give()
      },
    })
  }

  readonly connect: Connector = () =>
    this.#connector.connect().catch((error: unknown) => {
      if (error instanceof UnreachableError)
        this.#failed(`A member has answered, but cannot be reached: ${error.message}.`)
      throw error
    })

  /**
   * Resolves with the port for channel messages and RPC. Each connection to a member has one, so
   * this may wait for the next connection.
   */
  readonly connectRelay = async (): Promise<RelayPort> => {
    while (this.#talk === null) await new Promise<void>((resolve) => void this.#waiting.push(resolve))
    const port = this.#talk
    this.#talk = null
    return { port: port as unknown as RelayPort['port'], signal: this.over.signal }
  }

  override async join(): Promise<void> {
    await this.#connector.join()
    // Disconnect only if the page enters the back/forward cache; the client reconnects when it
    // returns. A page that is unloading keeps its connection, to send the request that closes its
    // session.
    const { signal } = this.over
    onPageEvent('pagehide', ({ persisted }) => persisted && this.#connector.hangUp(), { rank: 'session', signal })
  }

  override whenPageCloses(end: () => void): void {
    super.whenPageCloses(() => {
      end()
      // Chromium sends on another thread, and may kill the process before that thread has run.
      // Closing a data channel blocks until the thread has sent what was queued. The channel of the
      // session stays open, so that the member handles the last requests like any others.
      this.#talkChannel?.close()
    })
  }

  override async close(): Promise<void> {
    this.#connector.close()
    this.#signaling.end()
    await super.close()
  }

  protected about(): Pick<Inspection, 'ensemble' | 'ensembleId' | 'server'> {
    const { ensemble, member } = this.#connector
    return {
      ensemble: this.#name,
      ensembleId: ensemble ?? '',
      ...(member === null ? {} : { server: `replica ${member}` }),
    }
  }
}
