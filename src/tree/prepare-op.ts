import { ERROR_CODES, type ErrorCode } from '../base/errors.ts'
import type { SessionId } from '../base/ids.ts'
import { parentOf } from '../base/paths.ts'
import type { Zxid } from '../base/zxid.ts'
import type { MultiOp } from '../jute/multi.ts'
import { CREATE_FLAGS, PERMISSIONS } from '../jute/opcodes.ts'
import type { SimpleRequest } from '../jute/requests.ts'
import type { TreeTxn } from '../jute/txns.ts'
import { type Acls, aclBytes, allows, fixedAcl, type Identity } from './acl.ts'
import type { Draft, Overlay } from './overlay.ts'
import { CONTAINER, isTtl, ownerKind, PERSISTENT, ttlOwner } from './owner.ts'
import { isSpecialPath, isValidPath, sequenceSuffix } from './path.ts'
import type { State } from './state.ts'

/** Thrown for a request that cannot be carried out. `code` is the error that the client gets. */
export class PrepareError extends Error {
  override readonly name = 'PrepareError'
  readonly code: number

  constructor(code: keyof typeof ERROR_CODES & ErrorCode) {
    super(code)
    this.code = ERROR_CODES[code]
  }
}

export type TreeRequest = MultiOp | SimpleRequest<'setACL'>

/**
 * How a leader checks requests. All replicas should have the same options, but only those of the
 * current leader take effect.
 */
export interface PrepareOptions {
  /** TTL nodes are allowed (ZooKeeper's `extendedTypesEnabled`). */
  readonly extendedTypes: boolean
  readonly enforceQuota: boolean
}

/** The context in which one operation is validated. */
export interface OpContext {
  readonly state: State
  readonly overlay: Overlay
  readonly options: PrepareOptions
  readonly zxid: Zxid
  readonly session: SessionId
  readonly identities: readonly Identity[]
  /**
   * How many more bytes the ACLs of this request may take when they are stored. They can be much
   * longer than the request, because one short entry of the scheme `auth` expands to all identities
   * that the session has authenticated.
   */
  aclBudget: number
}

/**
 * Validates one operation, with the checks in ZooKeeper's order, and returns its txn. Records its
 * effect in the overlay, the leader's view of changes that are not applied yet. Throws
 * PrepareError. ZooKeeper: pRequest2Txn.
 */
export function prepareOp(context: OpContext, op: TreeRequest): TreeTxn {
  switch (op.kind) {
    case 'create':
    case 'create2':
    case 'createContainer':
    case 'createTTL':
      return create(context, op)
    case 'delete':
      return remove(context, op.path, op.version)
    case 'setData': {
      const { overlay, state, options, zxid } = context
      const node = existing(context, op.path)
      permit(context, node.acl, PERMISSIONS.write)
      const grown = (op.data?.length ?? 0) - (state.tree.get(op.path)?.data?.length ?? 0)
      if (options.enforceQuota && state.quotas.exceeded(op.path, 0, grown)) throw new PrepareError('QuotaExceeded')
      const version = nextVersion(node.version, op.version)
      overlay.setNode(zxid, op.path, { ...node, version, mzxid: zxid })
      return { kind: 'setData', path: op.path, data: op.data, version }
    }
    case 'setACL': {
      if (!isValidPath(op.path)) throw new PrepareError('BadArguments')
      const acl = validAcl(context, op.acl)
      const node = existing(context, op.path)
      permit(context, node.acl, PERMISSIONS.admin)
      const version = nextVersion(node.aversion, op.version)
      context.overlay.setNode(context.zxid, op.path, { ...node, acl, aversion: version })
      return { kind: 'setACL', path: op.path, acl, version }
    }
    case 'check': {
      const node = existing(context, op.path)
      permit(context, node.acl, PERMISSIONS.read)
      nextVersion(node.version, op.version)
      return { kind: 'check' }
    }
    case 'checkZxid': {
      const node = existing(context, op.path)
      permit(context, node.acl, PERMISSIONS.read)
      if (node.mzxid !== op.mzxid) throw new PrepareError('BadVersion')
      return { kind: 'check' }
    }
  }
}

function existing({ overlay }: OpContext, path: string): Draft {
  if (!isValidPath(path)) throw new PrepareError('BadArguments')
  const node = overlay.node(path)
  if (node === undefined) throw new PrepareError('NoNode')
  return node
}

function permit({ identities }: OpContext, acl: Acls, perms: number): void {
  if (!allows(acl, perms, identities)) throw new PrepareError('NoAuth')
}

function validAcl(context: OpContext, acl: Acls): Acls {
  const fixed = fixedAcl(acl, context.identities)
  context.aclBudget -= aclBytes(fixed ?? [])
  // `fixed` is the expanded ACL, or null if it is invalid. The budget is enforced because a txn
  // that is too large to be replicated would stop the ensemble.
  if (fixed === null || context.aclBudget < 0) throw new PrepareError('InvalidACL')
  return fixed
}

/**
 * Returns the version after `current`, or throws BadVersion if `current` is not `expected`. −1
 * means "any version", so the counter skips that value when it wraps (ZOOKEEPER-4743).
 */
function nextVersion(current: number, expected: number): number {
  if (expected !== -1 && expected !== current) throw new PrepareError('BadVersion')
  const next = (current + 1) | 0
  return next === -1 ? 0 : next
}

type Create = SimpleRequest<'create' | 'create2' | 'createContainer' | 'createTTL'>

function create(context: OpContext, op: Create): TreeTxn {
  const { overlay, state, options, zxid } = context
  const { sequential, owner } = createMode(context, op)
  // A sequential path may end with a slash, because its number follows.
  if (!isValidPath(sequential ? `${op.path}1` : op.path)) throw new PrepareError('BadArguments')
  const acl = validAcl(context, op.acl)
  const parentPath = parentOf(op.path)
  const parent = existing(context, parentPath)
  permit(context, parent.acl, PERMISSIONS.create)
  // The sequence number is `creates`, the count of children ever created in the parent. Refuse it
  // once it has overflowed: a negative suffix would sort first, and a lock recipe would have two
  // holders.
  if (sequential && parent.creates < 0) throw new PrepareError('QuotaExceeded')
  const path = sequential ? op.path + sequenceSuffix(parent.creates) : op.path
  if (!isValidPath(path)) throw new PrepareError('BadArguments')
  if (overlay.node(path) !== undefined) throw new PrepareError('NodeExists')
  if (ownerKind(parent.owner) === 'ephemeral') throw new PrepareError('NoChildrenForEphemerals')
  if (options.enforceQuota && state.quotas.exceeded(path, 1, op.data?.length ?? 0))
    throw new PrepareError('QuotaExceeded')
  const parentCreates = (parent.creates + 1) | 0
  overlay.setNode(zxid, parentPath, { ...parent, creates: parentCreates, numChildren: parent.numChildren + 1 })
  const counts = { version: 0, creates: 0, aversion: 0, numChildren: 0 }
  overlay.setNode(zxid, path, { exists: true, ...counts, acl, owner, czxid: zxid, mzxid: zxid })
  return { kind: 'create', path, data: op.data, acl, owner, parentCreates }
}

/**
 * Decodes the create flags. `owner` is the stored `ephemeralOwner`: a session, or a marker for the
 * node's kind.
 */
function createMode(
  { session, options }: OpContext,
  op: Create,
): { readonly sequential: boolean; readonly owner: bigint } {
  const withTtl = op.flags === CREATE_FLAGS.persistentWithTtl || op.flags === CREATE_FLAGS.persistentSequentialWithTtl
  // Only TTL nodes may have a TTL (ZooKeeper: EphemeralType.validateTTL).
  if (op.kind === 'createTTL' && !withTtl && op.ttl >= 0) throw new PrepareError('BadArguments')
  switch (op.flags) {
    case CREATE_FLAGS.persistent:
    case CREATE_FLAGS.persistentSequential:
      return { sequential: op.flags === CREATE_FLAGS.persistentSequential, owner: PERSISTENT }
    case CREATE_FLAGS.ephemeral:
    case CREATE_FLAGS.ephemeralSequential:
      return { sequential: op.flags === CREATE_FLAGS.ephemeralSequential, owner: session }
    case CREATE_FLAGS.container:
      return { sequential: false, owner: CONTAINER }
    case CREATE_FLAGS.persistentWithTtl:
    case CREATE_FLAGS.persistentSequentialWithTtl: {
      if (!options.extendedTypes) throw new PrepareError('Unimplemented')
      if (op.kind !== 'createTTL' || !isTtl(op.ttl)) throw new PrepareError('BadArguments')
      return { sequential: op.flags === CREATE_FLAGS.persistentSequentialWithTtl, owner: ttlOwner(op.ttl) }
    }
    default:
      throw new PrepareError('BadArguments')
  }
}

function remove(context: OpContext, path: string, version: number): TreeTxn {
  if (isSpecialPath(path) || !isValidPath(path)) throw new PrepareError('BadArguments')
  const parent = existing(context, parentOf(path))
  permit(context, parent.acl, PERMISSIONS.delete)
  const node = existing(context, path)
  nextVersion(node.version, version)
  if (node.numChildren > 0) throw new PrepareError('NotEmpty')
  noteRemoval(context.overlay, context.zxid, path)
  return { kind: 'delete', path }
}

/**
 * Records in the overlay that the node will be deleted, and its parent will have one child fewer.
 */
export function noteRemoval(overlay: Overlay, zxid: Zxid, path: string): void {
  const node = overlay.node(path)
  const parent = overlay.node(parentOf(path))
  if (node === undefined || parent === undefined) return
  overlay.setNode(zxid, path, { ...node, exists: false })
  overlay.setNode(zxid, parentOf(path), { ...parent, numChildren: parent.numChildren - 1 })
}
