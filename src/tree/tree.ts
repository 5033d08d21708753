import { assert } from '../base/assert.ts'
import type { SessionId } from '../base/ids.ts'
import { parentOf } from '../base/paths.ts'
import type { Zxid } from '../base/zxid.ts'
import { type Acls, READ_ACL } from './acl.ts'
import type { Digest } from './digest.ts'
import { FrozenTree } from './frozen-tree.ts'
import { ownerKind } from './owner.ts'
import { CONFIG_PATH, nameOf, QUOTA_PATH } from './path.ts'
import { RecentData } from './recent-data.ts'
import { Children, systemZnode, Znode, type ZnodeFields } from './znode.ts'

const NONE: ReadonlySet<string> = new Set()

/** The heap that a node takes in Node besides its path and data, by the benchmark `tree`. */
const NODE_BYTES = 600

/** Estimates the memory that a node takes, in bytes. */
export const bytesOfNode = ({ path, data }: Pick<ZnodeFields, 'path' | 'data'>): number =>
  NODE_BYTES + path.length + (data?.length ?? 0)

/**
 * The znodes by path, with counts and indexes. Every change updates the *digest*, a sum of hashes
 * by which replicas compare their state. ZooKeeper: DataTree.
 */
export class ZnodeTree {
  readonly #nodes = new Map<string, Znode>()
  readonly #digest: Digest
  readonly #ephemerals = new Map<bigint, Set<string>>()
  /** Containers and TTL nodes, which the leader deletes once they are not needed any more. */
  readonly #reapable = new Set<string>()
  /** The copy-on-write views that snapshots are still reading. */
  readonly #frozen = new Set<FrozenTree>()
  readonly #recentData = new RecentData(this.#nodes)
  /**
   * The serial number of the last created node. Nodes are numbered in the order of their creation,
   * so that a frozen view can track how far it has read.
   */
  #serial = 0
  /**
   * The current *era*: the number of `freeze` calls so far. A Znode from an earlier era may be
   * shared with a frozen view, so it is copied before it is changed.
   */
  #era = 0
  #dataBytes = 0
  #pathBytes = 0

  constructor(digest: Digest) {
    this.#digest = digest
  }

  /** Creates the nodes that exist from the beginning. */
  createSystemNodes(): void {
    for (const path of ['/', '/zookeeper', QUOTA_PATH]) this.restore(systemZnode(path))
    this.restore(systemZnode(CONFIG_PATH, READ_ACL, -1))
    this.linkChildren()
  }

  get size(): number {
    return this.#nodes.size
  }

  get dataBytes(): number {
    return this.#dataBytes
  }

  /** The sum of `bytesOfNode` over all nodes. */
  get bytes(): number {
    return NODE_BYTES * this.#nodes.size + this.#pathBytes + this.#dataBytes
  }

  get(path: string): Znode | undefined {
    return this.#nodes.get(path)
  }

  ephemeralsOf(session: SessionId): ReadonlySet<string> {
    return this.#ephemerals.get(session) ?? NONE
  }

  get reapable(): ReadonlySet<string> {
    return this.#reapable
  }

  /**
   * Returns the data to store in a znode for the txn `zxid`: the txn's own bytes, or a copy (see
   * `RecentData`).
   */
  dataOf(path: string, inTxn: Uint8Array | null, zxid: Zxid): Uint8Array | null {
    return this.#recentData.add(path, inTxn, zxid)
  }

  /**
   * Creates a node. The parent must exist, and the node must not. `parentCreates` is the parent's
   * new count of children ever created.
   */
  create(fields: ZnodeFields, parentCreates: number): Znode {
    const node = this.restore(fields)
    const parent = this.#change(parentOf(fields.path))
    parent.creates = parentCreates
    parent.pzxid = fields.czxid
    join(node, parent)
    parent.children?.addBelow(1, node.data?.length ?? 0)
    this.#changed(parent)
    return node
  }

  remove(path: string, zxid: Zxid): Znode {
    const node = this.#nodes.get(path)
    assert(node !== undefined, 'a missing node is removed')
    for (const frozen of this.#frozen) frozen.keepReplaced(node)
    node.countIn(this.#digest, -1)
    this.#nodes.delete(path)
    this.#dataBytes -= node.data?.length ?? 0
    this.#pathBytes -= path.length
    this.#reapable.delete(path)
    const ephemerals = this.#ephemerals.get(node.owner)
    if (ephemerals?.delete(path) && ephemerals.size === 0) this.#ephemerals.delete(node.owner)
    const parent = this.#change(parentOf(path))
    parent.pzxid = zxid
    parent.children?.names.delete(nameOf(path))
    parent.children?.addBelow(-1, -(node.data?.length ?? 0))
    this.#changed(parent)
    return node
  }

  setData(path: string, data: Uint8Array | null, version: number, zxid: Zxid, time: number): Znode {
    const node = this.#change(path)
    node.version = version
    node.mzxid = zxid
    node.mtime = time
    return this.#replaceData(node, data)
  }

  /**
   * Changes a node's data without changing its versions, zxids or times. Used for quota statistics.
   */
  setStatistics(path: string, data: Uint8Array): void {
    this.#replaceData(this.#change(path), data)
  }

  #replaceData(node: Znode, data: Uint8Array | null): Znode {
    const grown = (data?.length ?? 0) - (node.data?.length ?? 0)
    this.#dataBytes += grown
    if (grown !== 0) node.siblings?.addBelow(0, grown)
    node.data = data
    node.hashData()
    return this.#changed(node)
  }

  setAcl(path: string, acl: Acls, aversion: number): Znode {
    const node = this.#change(path)
    node.acl = acl
    node.aversion = aversion
    // `hashRoot` recomputes the node's cached hash of its rarely changing fields, which include the
    // ACL.
    node.hashRoot()
    return this.#changed(node)
  }

  /**
   * Returns a copy-on-write view of the current nodes. A caller that does not read them all must
   * call `end()`.
   */
  freeze(): FrozenTree {
    const frozen = new FrozenTree(this.#nodes.values(), this.#era++, this.#serial, (ended) =>
      this.#frozen.delete(ended),
    )
    this.#frozen.add(frozen)
    return frozen
  }

  /**
   * Adds a node without linking it to its parent. `create` links it immediately afterwards, and
   * `linkChildren` links all nodes of a snapshot.
   */
  restore(fields: ZnodeFields): Znode {
    assert(!this.#nodes.has(fields.path), 'a node is created twice')
    const node = new Znode(fields, ++this.#serial, this.#era)
    node.hashRoot()
    this.#nodes.set(node.path, node)
    node.countIn(this.#digest, 1)
    this.#dataBytes += node.data?.length ?? 0
    this.#pathBytes += node.path.length
    this.#index(node)
    return node
  }

  #index({ owner, path }: Znode): void {
    const kind = ownerKind(owner)
    if (kind === 'container' || kind === 'ttl') this.#reapable.add(path)
    if (kind !== 'ephemeral') return
    const paths = this.#ephemerals.get(owner)
    if (paths === undefined) this.#ephemerals.set(owner, new Set([path]))
    else paths.add(path)
  }

  /**
   * Links all nodes of a snapshot to their parents. Returns false if a node has none, or if the
   * root is missing.
   */
  linkChildren(): boolean {
    for (const node of this.#nodes.values()) {
      if (node.path === '/') continue
      const parent = this.#nodes.get(parentOf(node.path))
      if (parent === undefined) return false
      join(node, parent)
    }
    // `above` links a node's `Children` to the `Children` that contains the node, so that subtree
    // totals can propagate upwards. It can only be set now, because a snapshot may list a child
    // before its parent.
    for (const { children, siblings } of this.#nodes.values()) if (children !== null) children.above = siblings
    for (const { siblings, data } of this.#nodes.values()) siblings?.addBelow(1, data?.length ?? 0)
    return this.#nodes.has('/')
  }

  /**
   * Returns a mutable version of this node, copied first if a frozen view may share it. Removes the
   * node from the digest until `#changed` is called.
   */
  #change(path: string): Znode {
    const node = this.#nodes.get(path)
    assert(node !== undefined, 'a missing node is changed')
    node.countIn(this.#digest, -1)
    if (node.era === this.#era) return node
    for (const frozen of this.#frozen) frozen.keepReplaced(node)
    const next = node.copyForEra(this.#era)
    this.#nodes.set(path, next)
    return next
  }

  /** Adds the node back to the digest after a change. */
  #changed(node: Znode): Znode {
    node.countIn(this.#digest, 1)
    return node
  }
}

/**
 * Adds a node to its parent's `Children`, which the node refers to as `siblings`. The caller
 * updates the subtree totals, with `addBelow`.
 */
function join(node: Znode, parent: Znode): void {
  if (parent.children === null) {
    parent.children = new Children()
    parent.children.above = parent.siblings
  }
  parent.children.names.add(nameOf(node.path))
  node.siblings = parent.children
}
