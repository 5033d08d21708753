/** The lazy chunk of channels. A page loads it with its first channel or remote call. */
import { uncaught } from '../../client/state-listeners.ts'
import { portByteChannel } from '../../transport/port-byte-channel.ts'
import type { KeeperParts } from '../open-keeper.ts'
import { watchVisibility } from '../page/lifecycle.ts'
import type { Subscription } from './channel.ts'
import { RelayConnection } from './relay-connection.ts'
import { RemoteCalls } from './remote-calls.ts'

/** A page's channels and RPC, which share one connection to the replica. */
export interface Messaging {
  /**
   * Returns the subscription for a channel name. The caller must call its `enter` immediately.
   * Throws for a client of ZooKeeper servers.
   */
  open(name: string): Subscription
  readonly calls: RemoteCalls
}

export function startMessaging({ backend, sessions, context }: KeeperParts): Messaging {
  const { connectRelay, clock } = backend
  let calls: RemoteCalls | null = null
  const connection =
    connectRelay === undefined
      ? null
      : new RelayConnection({
          sessions,
          clock,
          connect: async (session, ticked) => {
            const { port, signal } = await connectRelay(session, ticked)
            const link = portByteChannel(port)
            signal.addEventListener('abort', () => link.close('the replica has ended'))
            if (signal.aborted) link.close('the replica has ended')
            return link
          },
          refused: uncaught,
          isLeaving: () => context.page?.state === 'frozen',
          goneAfter: backend.goneAfter,
          // Tests in Node have no document.
          ...(typeof document === 'undefined' ? {} : { watchView: watchVisibility }),
        })
  return {
    open: (name) => (connection as RelayConnection).open(name),
    get calls() {
      calls ??= new RemoteCalls(connection)
      return calls
    },
  }
}
