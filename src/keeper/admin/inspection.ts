import { sessionToHex } from '../../base/ids.ts'
import { formatZxid } from '../../base/zxid.ts'
import type { PageVote } from '../../member/server-log/page-vote.ts'
import type { MemberLink } from '../../mesh/connection.ts'
import type { Mesh } from '../../mesh/mesh.ts'
import type { ReplicaState } from '../../replica/api.ts'
import type { HeldFiles, Started } from '../../replica/service/service-api.ts'
import type { Inspection } from '../api.ts'

/**
 * Builds the result of `Keeper.inspect` from the replica's ids (`started`), the worker's state and
 * the page's connections. The type `Inspection` documents each field. If a signaling server is one
 * of the voters, `vote` supplies its name, which is listed among the device names.
 */
export function inspection(
  name: string,
  started: Pick<Started, 'ensemble' | 'replica' | 'forkedFrom' | 'incarnation' | 'browser'>,
  state: ReplicaState & { readonly held: HeldFiles },
  connections: ReturnType<Mesh['status']>,
  vote?: Pick<PageVote, 'names'>,
): Inspection {
  const devices = vote?.names(state.voters) ?? {}
  const { server, lastElection } = state
  const open = new Set(state.links.map(({ peer }) => peer))
  return {
    ensemble: name,
    ensembleId: started.ensemble,
    replica: started.replica,
    forkedFrom:
      started.forkedFrom === null
        ? null
        : { ensemble: started.forkedFrom.ensemble, zxid: formatZxid(started.forkedFrom.zxid) },
    incarnation: started.incarnation,
    browser: started.browser,
    role: state.role,
    leader: state.leader,
    parent: state.parent,
    epoch: state.epoch,
    zxid: {
      last: formatZxid(state.zxid.last),
      durable: formatZxid(state.zxid.durable),
      committed: formatZxid(state.zxid.committed),
      applied: formatZxid(state.zxid.applied),
    },
    ...(lastElection && {
      lastElection: {
        epoch: lastElection.epoch,
        last: formatZxid(lastElection.last),
        committed: formatZxid(lastElection.committed),
      },
    }),
    voters: state.voters,
    joint: state.joint,
    demoted: state.demoted,
    format: state.format,
    ...(Object.keys(devices).length > 0 && { devices }),
    links: [
      ...state.links.map(({ peer, bufferedBytes, sent, received }) => ({
        peer,
        state: 'open' as const,
        ...pathOf(connections.open.find((link) => link.peer === peer)),
        transferred: connections.transferred.get(peer) ?? false,
        bufferedBytes,
        sent,
        received,
      })),
      ...connections.connecting
        .filter((peer) => !open.has(peer))
        .map((peer) => ({
          peer,
          state: 'connecting' as const,
          transferred: connections.transferred.get(peer) ?? false,
          bufferedBytes: 0,
          sent: 0,
          received: 0,
        })),
    ],
    sessions: server.sessions.map((session) => ({ ...session, id: `0x${sessionToHex(session.id)}` })),
    tree: { znodes: server.znodes, dataBytes: server.dataBytes, watches: server.watches, digest: server.digest },
    storage: state.storage,
    files: { count: state.held.files, bytes: state.held.bytes },
    marks: state.marks,
  }
}

/** Describes a link's path. The page has no connection for a link that ends within its worker. */
function pathOf(link: MemberLink | undefined): Pick<MemberLink, 'route' | 'roundTrip'> {
  const route = link === undefined ? 'local' : (link.route ?? 'direct')
  return link?.roundTrip === undefined ? { route } : { route, roundTrip: Math.round(link.roundTrip) }
}
