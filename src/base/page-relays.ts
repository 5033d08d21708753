/**
 * The open connections whose frames this page forwards for its replica's worker. Nothing leaves
 * through them while the page is blocked.
 */
export const pageRelays: Set<object> = new Set()
