import type { BroughtNode } from '../jute/headers.ts'
import type { WatchNotice } from './api.ts'

/**
 * The znodes that a replica has piggybacked on watch events, which saves the client a read. They
 * are not fields of the events, because applications may compare or print those.
 */
const nodes = new WeakMap<WatchNotice, BroughtNode>()

/** Attaches the piggybacked znode to the event, and returns the event. */
export function bring<E extends WatchNotice>(event: E, node: BroughtNode): E {
  nodes.set(event, node)
  return event
}

/**
 * Returns the znode that the server sent with this event, as it was right after the change. For a
 * one-shot watch it is the watched znode; for the creation of a task's lease it is the task's
 * record. If this returns undefined, the caller must read the node: ZooKeeper servers never send
 * it, and no server does for changes that were missed during a disconnect.
 */
export const broughtBy = (event: WatchNotice): BroughtNode | undefined => nodes.get(event)
