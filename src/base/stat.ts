import type { SessionId } from './ids.ts'
import type { Zxid } from './zxid.ts'

/** The metadata of a node, as in ZooKeeper's `Stat`. */
export interface Stat {
  /** The zxid of the write that created the node. */
  readonly czxid: Zxid
  /** The zxid of the last change of the node's data. */
  readonly mzxid: Zxid
  /** The zxid of the last change of the node's list of children. */
  readonly pzxid: Zxid
  /** When the node was created: milliseconds since 1970, by the leader's clock. */
  readonly ctime: number
  /** When the node's data last changed: milliseconds since 1970, by the leader's clock. */
  readonly mtime: number
  /** The number of changes of the node's data. Pass it as `version` for a conditional write. */
  readonly version: number
  /** The number of changes of the node's list of children. */
  readonly cversion: number
  /** The number of changes of the node's ACL. */
  readonly aversion: number
  /**
   * The session that owns an ephemeral node, or `0n` for other nodes. In JSON it is `0x` and 16
   * hexadecimal digits, as in `inspect()`.
   */
  readonly ephemeralOwner: SessionId
  /** The length of the node's data, in bytes. */
  readonly dataLength: number
  /** The number of the node's children. */
  readonly numChildren: number
}
