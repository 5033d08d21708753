/** The lazy chunk of channels. A page loads it with its first channel or remote call. */
import { uncaught } from '../../client/state-listeners.ts'
import { portByteChannel } from '../../transport/port-byte-channel.ts'
import type { KeeperParts } from '../open-keeper.ts'
import { watchVisibility } from '../page/lifecycle.ts'
import type { ChannelUser, Subscription } from './channel.ts'
import { RelayConnection } from './relay-connection.ts'
import { RemoteCalls } from './remote-calls.ts'

export interface Messaging {
  /** Throws if ZooKeeper servers serve the page. */
  open(name: string, user: ChannelUser): Subscription
  readonly calls: RemoteCalls
}

export function startMessaging({ backend, sessions }: Pick<KeeperParts, 'backend' | 'sessions'>): Messaging {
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
          // Tests in Node have no document.
          ...(typeof document === 'undefined' ? {} : { watchView: watchVisibility }),
        })
  return {
    open: (name, user) => (connection as RelayConnection).open(name, user),
    get calls() {
      calls ??= new RemoteCalls(connection)
      return calls
    },
  }
}
