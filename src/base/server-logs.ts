/**
 * The replicators of this page or process whose ensembles may have a log at a signaling server.
 * Such a log holds no files, so workers then leave results in the tree.
 */
export const serverLogs: Set<object> = new Set()
