import type { ReplicaServer } from '../sessions/orders.ts'
import { lastZxid } from '../zab/history.ts'
import { presentConfig } from '../zab/leaving.ts'
import { FIRST_FORMAT, formatOf } from '../zab/membership.ts'
import type { Peer } from '../zab/peer.ts'
import { upstreamOf } from './announcer.ts'
import type { ReplicaState } from './api.ts'
import type { PeerLinks } from './peer-links.ts'

/** Returns what the replica will vote with, once its pending writes are on disk. */
export const electionState = (peer: Peer): NonNullable<ReplicaState['lastElection']> => ({
  epoch: peer.currentEpoch,
  last: lastZxid(peer.history),
  committed: peer.committed,
})

/** Returns the replica's state as plain data, for `keeper.inspect()`. */
export function inspectReplica(
  peer: Peer,
  server: ReplicaServer,
  role: Pick<ReplicaState, 'role' | 'leader' | 'serving' | 'lastElection'>,
  links: PeerLinks,
  marks: ReadonlyMap<string, number>,
  storage: ReplicaState['storage'],
): ReplicaState {
  const config = presentConfig(peer)
  return {
    ...role,
    ...upstreamOf(peer),
    epoch: { accepted: peer.acceptedEpoch, current: peer.currentEpoch },
    zxid: {
      last: lastZxid(peer.history),
      durable: peer.durable.zxid,
      committed: peer.committed,
      applied: server.applied,
    },
    voters: config?.voters ?? [],
    joint: config !== null && config.oldVoters !== null,
    demoted: peer.demoted,
    format: config === null ? FIRST_FORMAT : formatOf(config),
    links: links.all().map((link) => ({
      peer: link.peer,
      link: link.id,
      bufferedBytes: link.bufferedBytes,
      sent: link.sent,
      received: link.received,
    })),
    server: server.status(),
    marks: Object.fromEntries(marks),
    storage,
  }
}
