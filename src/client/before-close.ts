import type { Zxid } from '../base/zxid.ts'
import type { ZnodeClient } from './api.ts'

/**
 * The writes that were put off in each session. `keeper.close()` calls these functions, and awaits
 * them before it ends the session. Each must resolve promptly, also without a quorum.
 */
export const beforeClose: WeakMap<ZnodeClient, Set<() => Promise<unknown>>> = new WeakMap()

/** Makes a call that the closing session's gate lets pass. */
export type WithClient = <T>(call: (client: ZnodeClient) => T) => T

/** Requeues a session's tasks. `raisedAt` is the zxid at which a newer version has appeared. */
export type Requeue = (withClient: WithClient, raisedAt: Zxid) => Promise<void>

/** Has an entry for each session that runs tasks, so that the client needs no code of the queue. */
export const requeueOf: WeakMap<ZnodeClient, Requeue> = new WeakMap()
