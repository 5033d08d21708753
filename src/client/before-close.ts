import type { ZnodeClient } from './api.ts'

/**
 * The writes that were put off in each session. `keeper.close()` calls these functions, and awaits
 * them before it ends the session. Each must resolve promptly, also without a quorum.
 */
export const beforeClose: WeakMap<ZnodeClient, Set<() => Promise<unknown>>> = new WeakMap()
