import type { Zxid } from './zxid.ts'

/**
 * A change of one znode, as the task dispatcher learns of it: from the leader in its process when
 * that has prepared it, before it is proposed; elsewhere once it is committed.
 */
export interface PreparedChange {
  readonly kind: 'create' | 'setData' | 'delete'
  readonly path: string
  /** The node's data afterwards. Read it at once, because the bytes may be a view into a frame. */
  readonly data: Uint8Array | null
  /** The node's version afterwards; 0 if it is deleted. */
  readonly version: number
  readonly zxid: Zxid
  /** The leader's wall clock, milliseconds since 1970. */
  readonly time: number
}

/**
 * Gets what a leader prepares below one path: all changes of one turn together, in the order of the
 * log, before they are proposed. It returns true if it has just sent the replica more requests,
 * which then go into the same proposal. The final call has null: the replica does not lead (any
 * more), or another listener has taken this one's place. The changes that were reported may never
 * be committed. The listener must not throw.
 */
export type PreparedListener = (changes: readonly PreparedChange[] | null) => boolean
