import { utf8 } from '../base/bytes.ts'
import { ERROR_CODES } from '../base/errors.ts'
import { LIMITS } from '../base/limits.ts'
import type { MultiReadOp, MultiResult } from '../jute/multi.ts'
import { ADD_WATCH_MODES, PERMISSIONS, WATCHER_TYPES } from '../jute/opcodes.ts'
import type { Request } from '../jute/protocol.ts'
import type { SimpleRequest } from '../jute/requests.ts'
import { allows, type Identity, maskedAcl } from '../tree/acl.ts'
import { CONFIG_PATH } from '../tree/path.ts'
import type { State } from '../tree/state.ts'
import type { Znode } from '../tree/znode.ts'
import { type Answer, failed, nothing } from './answers.ts'
import { configForZooKeeper } from './config-view.ts'
import type { ServerEnd } from './connection.ts'
import { TABLE, WATCH, type WatchIndex } from './watches.ts'

type NodeAt = (path: string) => Znode | undefined

/**
 * Answers one read from this replica's state, and sets the watch that it asks for. ZooKeeper:
 * FinalRequestProcessor.
 */
export function answerRead(state: State, watches: WatchIndex, connection: ServerEnd, request: Request): Answer {
  const { tree } = state
  const { identities, id } = connection
  const nodeAt: NodeAt = (path) => nodeFor(connection, tree.get(path))
  switch (request.kind) {
    case 'exists': {
      if (request.watch && !watches.add(connection, request.path, WATCH.data)) return failed('QuotaExceeded')
      const node = nodeAt(request.path)
      return node === undefined ? failed('NoNode') : { kind: 'exists', response: { stat: node.stat() } }
    }
    case 'getData': {
      const node = readable(nodeAt(request.path), identities)
      if (typeof node === 'string') return failed(node)
      if (request.watch && !watches.add(connection, request.path, WATCH.data)) return failed('QuotaExceeded')
      return { kind: 'getData', response: { data: node.data, stat: node.stat() } }
    }
    case 'getChildren':
    case 'getChildren2': {
      const node = readable(nodeAt(request.path), identities)
      if (typeof node === 'string') return failed(node)
      if (request.watch && !watches.add(connection, request.path, WATCH.child)) return failed('QuotaExceeded')
      const children = [...(node.children?.names ?? [])]
      return request.kind === 'getChildren'
        ? { kind: 'getChildren', response: { children } }
        : { kind: 'getChildren2', response: { children, stat: node.stat() } }
    }
    case 'getACL': {
      const node = readable(nodeAt(request.path), identities, PERMISSIONS.read | PERMISSIONS.admin)
      if (typeof node === 'string') return failed(node)
      const acl = allows(node.acl, PERMISSIONS.admin, identities) ? node.acl : maskedAcl(node.acl)
      return { kind: 'getACL', response: { acl, stat: node.stat() } }
    }
    case 'getAllChildrenNumber': {
      const node = readable(nodeAt(request.path), identities)
      if (typeof node === 'string') return failed(node)
      return { kind: 'getAllChildrenNumber', response: { totalNumber: node.children?.below ?? 0 } }
    }
    case 'getEphemerals': {
      const prefix = request.prefixPath.trim()
      const ephemerals = [...tree.ephemeralsOf(connection.session)]
      if (prefix === '' || prefix === '/') return { kind: 'getEphemerals', response: { ephemerals } }
      return { kind: 'getEphemerals', response: { ephemerals: ephemerals.filter((path) => path.startsWith(prefix)) } }
    }
    case 'multiRead':
      return multiRead(nodeAt, identities, request.ops)
    case 'whoAmI': {
      const clientInfo = identities.map(({ scheme, id: user }) => ({ authScheme: scheme, user: userOf(scheme, user) }))
      return { kind: 'whoAmI', response: { clientInfo } }
    }
    case 'addWatch':
      return addWatch(watches, connection, request)
    case 'checkWatches':
    case 'removeWatches': {
      const modes = modesOf(request.type)
      if (modes === 0) return failed('MarshallingError')
      const act = request.kind === 'checkWatches' ? 'has' : 'remove'
      // Both requests have an empty reply, so the one for `removeWatches` serves for either.
      return watches[act](id, request.path, modes) ? nothing('removeWatches') : failed('NoWatcher')
    }
    case 'sasl':
      // A reply without a token makes the client report AuthFailed once, as with a ZooKeeper server
      // without SASL.
      return { kind: 'sasl', response: { token: null } }
    case 'reconfig':
      // Voters are chosen automatically or by `keeper.reconfig`. A ZooKeeper server with its
      // default settings refuses this request too.
      return failed('ReconfigDisabled')
    default:
      return failed('Unimplemented')
  }
}

/**
 * The znode as the client of this connection sees it. TCP clients get /zookeeper/config in
 * ZooKeeper's own format, and keepers among them get the gateway's ensemble name in /zookeeper.
 */
function nodeFor(connection: ServerEnd, node: Znode | undefined): Znode | undefined {
  if (node === undefined || !connection.overTcp) return node
  if (node.path === CONFIG_PATH) return configForZooKeeper(node, connection.standalone)
  const { ensembleName, hasAdditions } = connection
  if (node.path !== '/zookeeper' || ensembleName === undefined || !hasAdditions) return node
  // Change a copy, not the tree's own znode.
  const shown = node.copyForEra(node.era)
  shown.data = utf8(ensembleName)
  return shown
}

/** Returns the znode if this connection's client may read it, otherwise the error's name. */
export const readableBy = (connection: ServerEnd, node: Znode | undefined): ReturnType<typeof readable> =>
  readable(nodeFor(connection, node), connection.identities)

function readable(
  node: Znode | undefined,
  identities: readonly Identity[],
  perms: number = PERMISSIONS.read,
): Znode | 'NoNode' | 'NoAuth' {
  if (node === undefined) return 'NoNode'
  return allows(node.acl, perms, identities) ? node : 'NoAuth'
}

const userOf = (scheme: string, id: string): string => (scheme === 'digest' ? (id.split(':', 1)[0] ?? '') : id)

/**
 * Answers a batch of reads. Fails with ThrottledOp if the results exceed LIMITS.messageBytesMax,
 * because clients accept no larger packet.
 */
function multiRead(nodeAt: NodeAt, identities: readonly Identity[], ops: readonly MultiReadOp[]): Answer {
  const results: MultiResult[] = []
  let bytes = 0
  for (const op of ops) {
    const result = readOne(nodeAt, identities, op)
    if (result.kind === 'getData') bytes += result.data?.length ?? 0
    if (result.kind === 'getChildren') for (const name of result.children) bytes += 4 + name.length
    if (bytes > LIMITS.messageBytesMax) return failed('ThrottledOp')
    results.push(result)
  }
  return { kind: 'multiRead', response: { results } }
}

function readOne(nodeAt: NodeAt, identities: readonly Identity[], op: MultiReadOp): MultiResult {
  const node = readable(nodeAt(op.path), identities)
  if (typeof node === 'string') return { kind: 'error', err: ERROR_CODES[node] }
  return op.kind === 'getData'
    ? { kind: 'getData', data: node.data, stat: node.stat() }
    : { kind: 'getChildren', children: [...(node.children?.names ?? [])] }
}

function addWatch(watches: WatchIndex, connection: ServerEnd, { path, mode }: SimpleRequest<'addWatch'>): Answer {
  if (mode !== ADD_WATCH_MODES.persistent && mode !== ADD_WATCH_MODES.persistentRecursive) {
    return failed('MarshallingError')
  }
  const modes = mode === ADD_WATCH_MODES.persistent ? WATCH.persistent : WATCH.recursive
  return watches.add(connection, path, modes) ? nothing('addWatch') : failed('QuotaExceeded')
}

/**
 * Returns the bits of all watch modes, one-shot or persistent, that a watcher type covers; 0 if the
 * type is unknown.
 */
function modesOf(type: number): number {
  if (type === WATCHER_TYPES.children) return TABLE.child
  if (type === WATCHER_TYPES.data) return TABLE.data
  return type === WATCHER_TYPES.any ? TABLE.data | TABLE.child : 0
}
