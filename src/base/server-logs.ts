// `tabkeeper` and `tabkeeper/node` each bundle a copy of this module. In Node, replicators run in
// one and task workers in the other, so the copies share their set through the global object.
const KEY: unique symbol = Symbol.for('tabkeeper:serverLogs')

/** What a task worker may ask a replicator. */
interface ServerLog {
  /** Resolves with true if the tree takes less than `TREE_SHARE` of the quota and of its limit. */
  readonly hasRoom: () => Promise<boolean>
}

/**
 * The share of the quota, and of `treeBytesMax`, that results may fill. A log needs three times the
 * size of its tree, or it is compacted more often.
 */
export const TREE_SHARE: number = 1 / 3
/** The bytes that an unknown quota is taken to have: the smallest default, that on Cloudflare. */
export const ASSUMED_QUOTA: number = 32 * 1024 * 1024

const shared = globalThis as { [KEY]?: Set<ServerLog> }
shared[KEY] ??= new Set()

/**
 * The replicators of this page or process whose ensembles may have a log at a signaling server.
 * Such a log holds no files, so workers then leave results in the tree.
 */
export const serverLogs: Set<ServerLog> = shared[KEY]
