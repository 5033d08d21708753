import type { SessionId } from '../base/ids.ts'
import { encodeLeaderRequest } from '../tree/request.ts'
import type { State } from '../tree/state.ts'

/** A znode as this replica has it. */
export interface ZnodeContent {
  readonly data: Uint8Array | null
  readonly version: number
  readonly children: Iterable<string>
}

/**
 * A hook that builds the cleanup requests of a session that is ending, for example to release its
 * tasks. Returns packets as the session's client would send them. `ephemerals` are the paths of the
 * session's ephemeral znodes.
 */
export type LastRequests = (
  ephemerals: Iterable<string>,
  read: (path: string) => ZnodeContent | null,
) => readonly Uint8Array[]

/**
 * An *origin* is the id of the connection that gets a request's reply. No connection has this one,
 * so these requests get no replies.
 */
const NO_ORIGIN = 0

/**
 * Returns the cleanup requests to send to the leader on behalf of a session whose client is gone or
 * is closing it. The first request detaches the session from its connection, so that late requests
 * from the client are rejected. The list is empty if there is no such session, or nothing to clean
 * up.
 */
export function lastRequests(state: State, session: SessionId, requestsOf: LastRequests): Uint8Array<ArrayBuffer>[] {
  const known = state.sessions.get(session)
  if (known === undefined) return []
  const packets = requestsOf(state.tree.ephemeralsOf(session), (path) => {
    const node = state.tree.get(path)
    if (node === undefined) return null
    return { data: node.data, version: node.version, children: node.children?.names ?? [] }
  })
  if (packets.length === 0) return []
  const { timeout, password } = known
  return [
    // Move the session to no connection, then send the packets as if its client had. `numberingId`
    // 0 and `repliesRead` null mean that no replies are stored for resending.
    encodeLeaderRequest({ kind: 'moveSession', session, origin: NO_ORIGIN, timeout, password, numberingId: 0 }),
    ...packets.map((packet) =>
      encodeLeaderRequest({ kind: 'client', session, origin: NO_ORIGIN, identities: [], packet, repliesRead: null }),
    ),
  ]
}
