/**
 * The key under which a `check` operation of the library names the `mzxid` that its node must have.
 * A version alone also matches a node that was deleted and created again. ZooKeeper servers lack
 * this condition, and check only that the node exists.
 */
export const LAST_CHANGE: unique symbol = Symbol.for('tabkeeper.lastChange')

export interface LastChangeCheck {
  readonly op: 'check'
  readonly path: string
  readonly [LAST_CHANGE]?: number
}

/** Returns an operation that fails with BadVersion unless the node last changed at `mzxid`. */
export const unchangedSince = (path: string, mzxid: number): LastChangeCheck => ({
  op: 'check',
  path,
  [LAST_CHANGE]: mzxid,
})
