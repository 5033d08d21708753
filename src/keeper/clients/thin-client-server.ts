import { portPipe } from '../../client/port-pipe.ts'
import { statusOf } from '../../mesh/partners.ts'
import { relayed } from '../../mesh/relay.ts'
import { type AcceptorParts, ThinClientAcceptor } from '../../mesh/thin-client-acceptor.ts'
import type { Started, WorkerEvent } from '../../replica/service/service-api.ts'
import type { WorkerHost } from '../../tab/worker-host.ts'
import type { clientFilesChunk } from '../lazy.ts'

type State = Extract<WorkerEvent, { kind: 'changed' }>['state']

/**
 * Accepts WebRTC connections from thin clients (pages without a replica), and forwards their
 * packets to this page's worker. Unlike the page's own client, they must keep their sessions alive
 * with pings.
 */
export class ThinClientServer {
  readonly #acceptor: ThinClientAcceptor
  readonly #started: Started

  constructor(
    host: WorkerHost,
    started: Started,
    parts: Omit<AcceptorParts, 'ensemble' | 'self' | 'incarnation' | 'now' | 'files'>,
    loadFiles: typeof clientFilesChunk,
  ) {
    const { ensemble, replica: self, incarnation } = started
    this.#started = started
    // Serves the data channel over which a client transfers the files of tasks. Returns a function
    // that stops serving it.
    const files = (channel: RTCDataChannel): (() => void) => {
      let end = (): void => channel.close()
      // Load the code for files on the client's first message. No message is missed meanwhile,
      // because the client waits for a response before it sends more.
      channel.onmessage = async () => {
        channel.onmessage = null
        try {
          const { serveFilesTo } = await loadFiles()
          if (channel.readyState === 'open') end = serveFilesTo(channel, host.replica.connectFiles)
        } catch {
          channel.close()
        }
      }
      return () => end()
    }
    const about = { ensemble, self, incarnation, now: () => performance.now(), files }
    // For each accepted client, `client` carries its ZooKeeper packets, and `talk` is its data
    // channel for messages between pages. Both are bridged to the worker through MessagePorts.
    this.#acceptor = new ThinClientAcceptor({ ...parts, ...about }, (client, talk) => {
      const { port1, port2 } = new MessageChannel()
      const pipe = portPipe(port1)
      pipe.onframe = (frame) => client.send(new Uint8Array(frame))
      pipe.onclose = () => client.close()
      client.onframe = (frame) => pipe.send(new Uint8Array(frame))
      client.onclose = () => pipe.close()
      const relayPort = relayed(talk)
      // If the replica is not serving, close the connection, so that the client tries another
      // member.
      host.replica.connectClient(port2, 'peer', relayPort).catch(() => client.close())
    })
  }

  join(): Promise<void> {
    return this.#acceptor.join()
  }

  ticked(): void {
    this.#acceptor.ticked()
  }

  /** Updates the role that is advertised to clients. A replica that is not serving accepts none. */
  changed(state: State): void {
    this.#acceptor.roleChanged(state.serving ? statusOf(this.#started.replica, state).stands : null)
  }

  /** Closes all connections synchronously, as a `pagehide` handler requires. */
  close(): void {
    this.#acceptor.close()
  }
}
