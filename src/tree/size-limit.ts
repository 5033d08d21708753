// Decides which writes a tree refuses once it has reached its size limit.
import type { SessionId } from '../base/ids.ts'
import type { MultiOp } from '../jute/multi.ts'
import { CREATE_FLAGS } from '../jute/opcodes.ts'
import type { Request } from '../jute/protocol.ts'
import { EPHEMERAL_BYTES, isEphemeral, NEUTRAL_BYTES } from './growth.ts'
import { bytesOfNode, type ZnodeTree } from './tree.ts'

// The patterns match at any depth, because a client may have a chroot.
/** The nodes of locks, workers, files and the library's other features. */
const LIBRARY = /\/tk(\/|$)/
/** Those among them that hold the application's values: cells, counters and items of plain queues. */
const VALUE = /\/tk\/(cells|counters|queues\/[^/]+)\//
const TASK_OR_SCHEDULE = /\/tk\/q\/[^/]+\/(t\/[^/]+|s)\/[^/]+$/
const LEASE = /\/tk\/q\/[^/]+\/a\/[^/]+\/[^/]+\.\d+$/

const SEQUENTIAL: readonly number[] = [
  CREATE_FLAGS.persistentSequential,
  CREATE_FLAGS.ephemeralSequential,
  CREATE_FLAGS.persistentSequentialWithTtl,
]

/** A session with fewer ephemeral nodes may create small ones, as a ZooKeeper client's lock does. */
const EPHEMERALS_MAX = 10_000

/**
 * True if the write adds more to the application's data and tasks than it removes from them.
 *
 * A transaction that checks or deletes a task's lease never counts, whatever else it writes. It
 * belongs to a task that was admitted earlier, and finishing tasks is how a queue frees memory.
 *
 * Nor does a write that creates an existing node. Its caller needs the answer `NodeExists`, to find
 * what an earlier page has stored, or an earlier try whose reply was lost.
 */
export function addsData(request: Request, tree: ZnodeTree, session: SessionId): boolean {
  const ops: readonly (Request | MultiOp)[] = request.kind === 'multi' ? request.ops : [request]
  if (ops.some((op) => (op.kind === 'check' || op.kind === 'delete') && LEASE.test(op.path))) return false
  return !createsExisting(ops, tree) && ops.reduce((sum, op) => sum + addedBytes(op, tree, session), 0) > 0
}

function createsExisting(ops: readonly (Request | MultiOp)[], tree: ZnodeTree): boolean {
  const deleted = new Set<string>()
  for (const op of ops) {
    if (op.kind === 'delete') deleted.add(op.path)
    if (!('flags' in op) || SEQUENTIAL.includes(op.flags)) continue
    if (tree.get(op.path) !== undefined && !deleted.has(op.path)) return true
  }
  return false
}

const holdsValue = (path: string): boolean => !LIBRARY.test(path) || VALUE.test(path)

/** Returns the bytes by which the operation changes the application's data and tasks. */
function addedBytes(op: Request | MultiOp, tree: ZnodeTree, session: SessionId): number {
  if (op.kind !== 'delete' && !('data' in op)) return 0
  const { path } = op
  if (op.kind === 'setData') {
    const bytes = op.data?.length ?? 0
    const grown = bytes - (tree.get(path)?.data?.length ?? 0)
    // A small node may change freely, so that a counter can gain a digit.
    return holdsValue(path) && (grown < 0 || bytes > NEUTRAL_BYTES) ? grown : 0
  }
  if (!holdsValue(path) && !TASK_OR_SCHEDULE.test(path)) return 0
  if (op.kind === 'delete') {
    const node = tree.get(path)
    return node === undefined ? 0 : -bytesOfNode(node)
  }
  if (!('flags' in op)) return 0
  const bytes = op.data?.length ?? 0
  const isLock = isEphemeral(op.flags) && bytes <= EPHEMERAL_BYTES && tree.ephemeralsOf(session).size < EPHEMERALS_MAX
  const isParentOfLocks = op.flags === CREATE_FLAGS.container && bytes === 0
  return isLock || isParentOfLocks ? 0 : bytesOfNode(op)
}
