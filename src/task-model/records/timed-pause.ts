// A timed pause is stored with a queue's configuration, as the milliseconds that were left when
// that node was written. It never sets `paused`, so it cannot end a manual pause.
import type { NodeData } from '../../client/retrying/nodes.ts'
import { inTerm, type TermStart } from '../task-facts.ts'
import { parseObject } from './fields.ts'

export const PAUSE_MAX: number = 24 * 24 * 3600 * 1000

/** Returns the stored duration from the queue's root node, or 0. */
export function pausedFor(root: NodeData | null): number {
  const { pausedFor: ms } = parseObject(root?.data ?? null)
  return typeof ms === 'number' && ms > 0 ? Math.min(ms, PAUSE_MAX) : 0
}

/** Returns the end of the pause on the clock of this term's dispatcher, or 0 if there is none. */
export function pauseEnd(root: NodeData | null, term: TermStart): number {
  const ms = pausedFor(root)
  return root === null || ms === 0 ? 0 : inTerm(term, root.stat).mtime + ms
}
