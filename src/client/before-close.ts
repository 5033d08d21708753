import type { Zxid } from '../base/zxid.ts'
import type { ZnodeClient } from './api.ts'

/** Makes a call that the closing session's gate lets pass. */
export type WithClient = <T>(call: (client: ZnodeClient) => T) => T

/** Requeues a session's tasks. `raisedAt` is the zxid at which a newer version has appeared. */
export type Requeue = (withClient: WithClient, raisedAt: Zxid) => Promise<void>
