/**
 * The code for channels and remote calls, as a lazy chunk: a page loads it only when it first uses
 * one of them.
 */
import { uncaught } from '../../client/state-listeners.ts'
import { watchVisibility } from '../../tab/page/lifecycle.ts'
import { portByteChannel } from '../../transport/port-byte-channel.ts'
import type { KeeperParts } from '../parts.ts'
import type { Subscription } from './channel.ts'
import { RelayConnection } from './relay-connection.ts'
import { RemoteCalls } from './remote-calls.ts'

/** A page's channels and RPC, which share one connection to the replica. */
export interface Messaging {
  /**
   * Returns the page's subscription for a channel name. The caller must immediately register itself
   * with the subscription's `enter`. Throws if the page is a client of ZooKeeper servers, which
   * have no channels.
   */
  open(name: string): Subscription
  readonly calls: RemoteCalls
  /** Null for a client of ZooKeeper servers. */
  readonly connection: Pick<RelayConnection, 'hasUnsent' | 'untilSent'> | null
}

export function startMessaging({ backend, sessions, context }: KeeperParts): Messaging {
  // `connectRelay` opens a port to the replica, which forwards messages between pages. A client of
  // ZooKeeper servers has none.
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
    connection,
    get calls() {
      calls ??= new RemoteCalls(connection)
      return calls
    },
  }
}
