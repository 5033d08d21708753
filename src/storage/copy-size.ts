/** The bytes that neither files nor growing writes may take, however small the tree is. */
export const RESERVE_BYTES = 4_000_000

/** The allowance for a znode's path, stat and ACL, in bytes. */
const NODE_BYTES = 256
/**
 * The allowance for the database's overhead and the next writes: a factor, and a number of bytes.
 */
const MARGIN_FACTOR = 1.25
const MARGIN_BYTES = 1_000_000

/** Estimates the space for a copy of this tree, in bytes. */
export const bytesOfCopy = (tree: { readonly znodes: number; readonly dataBytes: number }): number =>
  Math.ceil(MARGIN_FACTOR * (tree.dataBytes + NODE_BYTES * tree.znodes)) + MARGIN_BYTES
