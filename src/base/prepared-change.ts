import type { Zxid } from './zxid.ts'

/**
 * A change of one znode, as reported to the dispatcher, which assigns tasks to workers. A
 * dispatcher in the leader's process gets the change as soon as it is *prepared* (validated and
 * given a zxid), before it is proposed. Any other dispatcher gets it once it is committed.
 */
export interface PreparedChange {
  readonly kind: 'create' | 'setData' | 'delete'
  readonly path: string
  /**
   * The node's data after the change. Read it immediately, because it may be a view into a frame.
   */
  readonly data: Uint8Array | null
  /** The node's version after the change, or 0 if the node is deleted. */
  readonly version: number
  readonly zxid: Zxid
  /** The leader's wall clock, milliseconds since 1970. */
  readonly time: number
}

/**
 * Receives the changes that a leader prepares below one path, before they are proposed: in log
 * order, batched for each turn of the replica's loop. These changes may never be committed.
 *
 * The listener returns true if it has just sent the replica more requests, which then go into the
 * same proposal. It must not throw. Its final call has null, when the replica is not or no longer
 * the leader, or when another listener replaces it.
 */
export type PreparedListener = (changes: readonly PreparedChange[] | null) => boolean
