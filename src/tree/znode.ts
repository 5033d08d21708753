import type { Stat } from '../base/stat.ts'
import type { Zxid } from '../base/zxid.ts'
import { type Acls, OPEN_ACL } from './acl.ts'
import type { Digest } from './digest.ts'
import { hash } from './hash.ts'
import { PERSISTENT, visibleOwner } from './owner.ts'

/**
 * The fields of a node that are in snapshots and in the *digest*, the sum of hashes by which
 * replicas compare their state.
 */
export interface ZnodeFields {
  readonly path: string
  readonly data: Uint8Array | null
  readonly acl: Acls
  /** The session of an ephemeral node, 0 for a persistent one, or a container or TTL marker. */
  readonly owner: bigint
  readonly czxid: Zxid
  readonly mzxid: Zxid
  readonly pzxid: Zxid
  readonly ctime: number
  readonly mtime: number
  readonly version: number
  /**
   * How many children were ever created in this node: ZooKeeper's stored cversion. The visible
   * cversion counts deletions too.
   */
  readonly creates: number
  readonly aversion: number
}

/**
 * The children of a node, and the totals of its whole subtree, which serve `getAllChildrenNumber`
 * and initialize quotas. All versions of a node share one object.
 */
export class Children {
  readonly names = new Set<string>()
  /** The `Children` object of the node's parent. Null for the root. */
  above: Children | null = null
  /** The number of nodes in the subtree, without the node itself. */
  below = 0
  /** The size of their data, in bytes. */
  bytes = 0

  /** Adds these differences to the totals of this subtree and of all its ancestors. */
  addBelow(nodes: number, bytes: number): void {
    for (let at: Children | null = this; at !== null; at = at.above) {
      at.below += nodes
      at.bytes += bytes
    }
  }
}

/**
 * One version of a node. The tree is copy-on-write while a snapshot is being read from it (see
 * FrozenTree), so a node can have an old version for the snapshot and a current one. Only ZnodeTree
 * changes a version, and only if no snapshot shares it. The one exception is RecentData, which may
 * replace `data` by a copy with the same bytes at any time.
 */
export class Znode implements ZnodeFields {
  readonly path: string
  data: Uint8Array | null
  acl: Acls
  readonly owner: bigint
  readonly czxid: Zxid
  mzxid: Zxid
  pzxid: Zxid
  readonly ctime: number
  mtime: number
  version: number
  creates: number
  aversion: number
  /**
   * Null if the node has no `Children` object yet. All versions of the node share that object, so
   * it always lists the current children, even in an old version.
   */
  children: Children | null = null
  /** The `children` of the node's parent, which include this node. Null for the root. */
  siblings: Children | null = null
  /** The node's position in the order of creation, which is also the order of the tree's map. */
  readonly serial: number
  /** How many times the tree had been frozen for a snapshot when this version was created. */
  readonly era: number
  /** The cached hash of the fields that rarely change: path, acl, owner, czxid and ctime. */
  #rootHigh = 0
  #rootLow = 0
  /** The cached hash of those fields and the data. */
  #contentHigh = 0
  #contentLow = 0

  constructor(fields: ZnodeFields, serial: number, era: number) {
    this.path = fields.path
    this.data = fields.data
    this.acl = fields.acl
    this.owner = fields.owner
    this.czxid = fields.czxid
    this.mzxid = fields.mzxid
    this.pzxid = fields.pzxid
    this.ctime = fields.ctime
    this.mtime = fields.mtime
    this.version = fields.version
    this.creates = fields.creates
    this.aversion = fields.aversion
    this.serial = serial
    this.era = era
  }

  /**
   * Returns a new version of the node, which no snapshot shares, so it may be changed. `era` is the
   * tree's current era.
   */
  copyForEra(era: number): Znode {
    const next = new Znode(this, this.serial, era)
    next.children = this.children
    next.siblings = this.siblings
    next.#rootHigh = this.#rootHigh
    next.#rootLow = this.#rootLow
    next.#contentHigh = this.#contentHigh
    next.#contentLow = this.#contentLow
    return next
  }

  /**
   * Recomputes both cached hashes. "Root" means the first of them, which covers the fields that
   * rarely change, and not the root of the tree.
   */
  hashRoot(): void {
    hash.begin().text(this.path)
    for (const entry of this.acl) hash.text(entry.scheme).text(entry.id).int(entry.perms)
    hash.bigLong(this.owner).long(this.czxid).long(this.ctime)
    this.#rootHigh = hash.high
    this.#rootLow = hash.low
    this.hashData()
  }

  hashData(): void {
    hash.begin(this.#rootHigh, this.#rootLow).bytes(this.data).finish()
    this.#contentHigh = hash.high
    this.#contentLow = hash.low
  }

  /** Adds the node's full hash to the digest, or removes it if `sign` is −1. */
  countIn(digest: Digest, sign: 1 | -1): void {
    hash.begin().int(this.version).int(this.creates).int(this.aversion)
    hash.long(this.mzxid).long(this.pzxid).long(this.mtime).finish()
    digest.count(sign, hash.high ^ this.#contentHigh, hash.low ^ this.#contentLow)
  }

  get numChildren(): number {
    return this.children?.names.size ?? 0
  }

  stat(): Stat {
    return {
      czxid: this.czxid,
      mzxid: this.mzxid,
      pzxid: this.pzxid,
      ctime: this.ctime,
      mtime: this.mtime,
      version: this.version,
      // Creations plus deletions, where deletions = creations − current children.
      cversion: 2 * this.creates - this.numChildren,
      aversion: this.aversion,
      ephemeralOwner: visibleOwner(this.owner),
      dataLength: this.data?.length ?? 0,
      numChildren: this.numChildren,
    }
  }
}

/** A node that exists from the beginning, without zxids and times. */
export const systemZnode = (path: string, acl: Acls = OPEN_ACL, aversion = 0): ZnodeFields => ({
  path,
  data: new Uint8Array(0),
  acl,
  owner: PERSISTENT,
  czxid: 0 as Zxid,
  mzxid: 0 as Zxid,
  pzxid: 0 as Zxid,
  ctime: 0,
  mtime: 0,
  version: 0,
  creates: 0,
  aversion,
})
