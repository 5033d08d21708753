import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import { PERMISSIONS } from '../jute/opcodes.ts'
import type { SimpleRequest } from '../jute/requests.ts'
import { allows } from '../tree/acl.ts'
import type { ZnodeChange } from '../tree/apply.ts'
import type { State } from '../tree/state.ts'
import type { Znode } from '../tree/znode.ts'
import { type Answer, failed, nothing } from './answers.ts'
import type { ServerEnd } from './connection.ts'
import type { RecentChanges } from './recent.ts'
import { WATCH, type WatchIndex } from './watches.ts'

/** A change that a client missed while it was disconnected. */
interface MissedChange {
  readonly type: ZnodeChange['type']
  readonly path: string
  readonly zxid: Zxid
}

type WatchesRequest = SimpleRequest<'setWatches' | 'setWatches2' | 'resumeWatches'>

interface Restored {
  readonly missed: readonly MissedChange[]
  readonly answer: Answer
}

/**
 * Restores the watches of a client that has reconnected. Returns the events that the client missed,
 * and the answer to its request. Returns `'more'` instead if further packets of the request are
 * expected, and `'full'` if the client exceeds the watch limit of a connection.
 */
export function restoreWatches(
  state: State,
  watches: WatchIndex,
  recent: RecentChanges,
  connection: ServerEnd,
  request: WatchesRequest,
): Restored | 'more' | 'full' {
  let restored: Restored
  if (request.kind === 'resumeWatches') {
    if (!connection.addResumeRequest(request)) return 'full'
    if (!request.last) return 'more'
    restored = resumeWatches(state, watches, recent, connection)
  } else {
    restored = { missed: setWatches(state, watches, connection, request), answer: nothing('setWatches') }
  }
  return watches.isFull(connection.id) ? 'full' : restored
}

/**
 * Sets watches as ZooKeeper does. `relativeZxid` is the last zxid that the client saw. A one-shot
 * watch fires immediately if its znode has changed since, and is set otherwise. If the client may
 * not read the changed znode, the watch is dropped without an event. Persistent watches are set,
 * but do not report what happened meanwhile. ZooKeeper: DataTree.setWatches.
 */
function setWatches(state: State, watches: WatchIndex, connection: ServerEnd, request: WatchesRequest): MissedChange[] {
  const { identities } = connection
  const since = request.relativeZxid
  const missed: MissedChange[] = []
  const fireOrSet = (path: string, modes: number, changed: (node: Znode) => MissedChange | null): void => {
    const node = state.tree.get(path)
    const event = node === undefined ? { type: 'NodeDeleted' as const, path, zxid: state.applied } : changed(node)
    if (event === null) watches.add(connection, path, modes)
    else if (node === undefined || allows(node.acl, PERMISSIONS.read, identities)) missed.push(event)
  }
  for (const path of request.dataWatches) {
    fireOrSet(path, WATCH.data, ({ mzxid }) => (mzxid > since ? { type: 'NodeDataChanged', path, zxid: mzxid } : null))
  }
  for (const path of request.existWatches) {
    const node = state.tree.get(path)
    if (node === undefined) watches.add(connection, path, WATCH.data)
    else if (allows(node.acl, PERMISSIONS.read, identities))
      missed.push({ type: 'NodeCreated', path, zxid: node.czxid })
  }
  for (const path of request.childWatches) {
    fireOrSet(path, WATCH.child, ({ pzxid }) =>
      pzxid > since ? { type: 'NodeChildrenChanged', path, zxid: pzxid } : null,
    )
  }
  if (request.kind !== 'setWatches') {
    for (const path of request.persistentWatches) watches.add(connection, path, WATCH.persistent)
    for (const path of request.persistentRecursiveWatches) watches.add(connection, path, WATCH.recursive)
  }
  return missed
}

/**
 * Handles Tabkeeper's protocol extension `resumeWatches`. Sets all watches, and returns the changes
 * that they would have reported had the client stayed connected, each once and in order. If
 * `recent` no longer has all those changes, or this connection has already resumed once, it falls
 * back to `setWatches`. The error in the answer then tells the client that events may be missing.
 */
function resumeWatches(state: State, watches: WatchIndex, recent: RecentChanges, connection: ServerEnd): Restored {
  const { id, identities, hasResumed } = connection
  // A long request arrives in several packets, which the connection has buffered.
  const requests = connection.takeResuming()
  let since = Number.POSITIVE_INFINITY as Zxid
  for (const { relativeZxid } of requests) if (relativeZxid < since) since = relativeZxid as Zxid
  // Replay only once per connection, because scanning all changes takes milliseconds.
  if (hasResumed || !recent.reaches(since)) {
    const missed = requests.flatMap((request) => setWatches(state, watches, connection, request))
    // These events are unordered, so omit their zxids. A zxid would imply that the client has seen
    // everything before it.
    return { missed: missed.map((one) => ({ ...one, zxid: ZXID_NONE })), answer: failed('DataInconsistency') }
  }
  for (const request of requests) {
    for (const path of [...request.dataWatches, ...request.existWatches]) watches.add(connection, path, WATCH.data)
    for (const path of request.childWatches) watches.add(connection, path, WATCH.child)
    for (const path of request.persistentWatches) watches.add(connection, path, WATCH.persistent)
    for (const path of request.persistentRecursiveWatches) watches.add(connection, path, WATCH.recursive)
  }
  const missed: MissedChange[] = []
  for (const change of recent.after(since)) {
    const { zxid, type, path, acl } = change
    if (watches.fireFor(id, change) && allows(acl, PERMISSIONS.read, identities)) missed.push({ type, path, zxid })
  }
  return { missed, answer: nothing('resumeWatches') }
}
