import type { ReplicaId } from '../../base/ids.ts'
import { uncaught } from '../../client/state-listeners.ts'
import { portByteChannel } from '../../transport/port-byte-channel.ts'
import { rtcByteChannel } from '../../transport/rtc-byte-channel.ts'
import type { RelayPort } from '../backend.ts'
import type { KeeperParts } from '../open-keeper.ts'
import { watchVisibility } from '../page/lifecycle.ts'
import type { ChannelUser, Subscription } from './channel.ts'
import { RelayConnection } from './relay-connection.ts'
import { RemoteCalls } from './remote-calls.ts'

// What a page needs to talk to others. It loads this with its first channel, and with the first
// service that has functions.

export interface Messaging {
  /** Throws where ZooKeeper servers serve the page. */
  open(name: string, user: ChannelUser): Subscription
  readonly calls: RemoteCalls
}

const SERVED_BY_OLD =
  'The page that serves this one runs an earlier build of this library, and passes on nothing that pages say: reload that page.'

/** `deaf`: gets a notice about a page that can hear nothing. */
export function startMessaging(
  { backend, sessions }: Pick<KeeperParts, 'backend' | 'sessions'>,
  deaf: (message: string, peer?: ReplicaId) => void,
): Messaging {
  const { connectRelay, clock } = backend
  let calls: RemoteCalls | null = null
  let channelTo: RelayPort['channelTo']
  const connection =
    connectRelay === undefined
      ? null
      : new RelayConnection({
          sessions,
          clock,
          connect: async (session, ticked) => {
            const { port, signal, channelTo: direct } = await connectRelay(session, ticked)
            channelTo = direct
            const link = portByteChannel(port)
            signal.addEventListener('abort', () => link.close('the replica has ended'))
            if (signal.aborted) link.close('the replica has ended')
            return link
          },
          openDirect: (peer) => {
            const channel = channelTo?.(peer)
            return channel?.readyState === 'open' ? rtcByteChannel(channel) : null
          },
          refused: uncaught,
          // Tests in Node have no document.
          ...(typeof document === 'undefined' ? {} : { watchView: watchVisibility }),
          deaf: (member) => {
            if (member === null) return deaf(SERVED_BY_OLD)
            const why = 'runs an earlier build of this library, and neither hears nor says anything in channels'
            deaf(`The page of replica ${member} ${why}: reload that page.`, member)
          },
        })
  return {
    open: (name, user) => (connection as RelayConnection).open(name, user),
    get calls() {
      calls ??= new RemoteCalls(connection)
      return calls
    },
  }
}
