import type { BroughtNode } from '../jute/headers.ts'
import type { WatchNotice } from './api.ts'

/** Not fields of the events, which applications may compare or print. */
const nodes = new WeakMap<WatchNotice, BroughtNode>()

/** Notes the znode that has come with this event, and returns the event. */
export function bring<E extends WatchNotice>(event: E, node: BroughtNode): E {
  nodes.set(event, node)
  return event
}

/**
 * The znode that the server has sent with this event: as it was right after the change. For a
 * one-shot watch that is the znode itself, for the creation of a task's lease the task's record.
 * Undefined: read it. ZooKeeper servers send none, and no server does for
 * changes that were missed while there was no connection.
 */
export const broughtBy = (event: WatchNotice): BroughtNode | undefined => nodes.get(event)
