// `tabkeeper` and `tabkeeper/node` each bundle a copy of this module. In Node, replicators run in
// one and task workers in the other, so the copies share their set through the global object.
const KEY: unique symbol = Symbol.for('tabkeeper:serverLogs')
const shared = globalThis as { [KEY]?: Set<object> }
shared[KEY] ??= new Set()

/**
 * The replicators of this page or process whose ensembles may have a log at a signaling server.
 * Such a log holds no files, so workers then leave results in the tree.
 */
export const serverLogs: Set<object> = shared[KEY]
