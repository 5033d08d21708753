// Classifies writes by their need for space, so that a nearly full disk can refuse some of them.
import type { MultiOp } from '../jute/multi.ts'
import { CREATE_FLAGS } from '../jute/opcodes.ts'
import type { Request } from '../jute/protocol.ts'
import type { ZnodeTree } from './tree.ts'

/**
 * A `neutral` write adds no lasting data: it creates ephemeral or nearly empty nodes, or replaces
 * data by about as much. A page needs such writes to start its workers, to take locks, and for
 * leases and checkpoints. A `releasing` write also deletes nodes, as when a worker ends an attempt.
 * A `moving` write begins with a deletion, and adds as little per node on average, although some
 * nodes get new data, as when a worker splits a batch.
 */
export type Growth = 'deleting' | 'releasing' | 'neutral' | 'moving' | 'growing'

/** Decides whether a write of so many bytes fits. It calls `growth` only if space is short. */
export type Admit = (bytes: number, growth: () => Growth) => boolean

/** The bytes that a neutral write may add to a node, and that its ephemeral nodes may have. */
export const NEUTRAL_BYTES = 512
export const EPHEMERAL_BYTES = 4096
/** The bytes that a node may have if a fenced write creates it, as for a prefetched lease. */
const MARK_BYTES = 16

export const isEphemeral = (flags: number): boolean =>
  flags === CREATE_FLAGS.ephemeral || flags === CREATE_FLAGS.ephemeralSequential

export function growthOf(request: Request, tree: ZnodeTree): Growth {
  const ops: readonly (Request | MultiOp)[] = request.kind === 'multi' ? request.ops : [request]
  const newBytesMax = ops[0]?.kind === 'check' ? MARK_BYTES : 0
  let addedNodes = 0
  let hasData = false
  let hasNewData = false
  let excess = 0
  for (const op of ops) {
    if (op.kind === 'delete' || op.kind === 'closeSession') addedNodes--
    if (!('data' in op)) continue
    const bytes = op.data?.length ?? 0
    const node = tree.get(op.path)
    const allowed = (node?.data?.length ?? 0) + NEUTRAL_BYTES
    let most = node === undefined ? newBytesMax : allowed
    if ('flags' in op) {
      addedNodes++
      if (isEphemeral(op.flags)) most = EPHEMERAL_BYTES
    }
    excess += bytes - allowed
    hasNewData ||= bytes > most
    hasData ||= bytes > 0
  }
  if (hasNewData) return ops[0]?.kind === 'delete' && excess <= 0 ? 'moving' : 'growing'
  if (addedNodes >= 0) return 'neutral'
  return hasData ? 'releasing' : 'deleting'
}
