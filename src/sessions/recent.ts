import { LIMITS } from '../base/limits.ts'
import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import { type Acls, aclBytes, OPEN_ACL } from '../tree/acl.ts'
import type { ZnodeChange } from '../tree/apply.ts'

/** A change to a znode, with the zxid of the txn that made it. */
interface RecentChange extends ZnodeChange {
  readonly zxid: Zxid
}

/** The estimated memory overhead of one change in bytes, not counting its path. */
const CHANGE_BYTES = 128

/**
 * A bounded history of applied changes, used to replay the watch events that a reconnecting client
 * has missed. Each change has the ACL that its znode had at the time. The history reaches back at
 * most to the snapshot from which the replica's state was restored.
 *
 * Every write adds some changes and evicts as many. So the fields are stored in parallel arrays:
 * tens of thousands of objects that live for seconds would dominate garbage collection.
 */
export class RecentChanges {
  readonly #max: number
  #zxids: Zxid[] = []
  #types: ZnodeChange['type'][] = []
  #paths: string[] = []
  #acls: Acls[] = []
  /** The index of the oldest change. Earlier slots are removed from the arrays later, in bulk. */
  #first = 0
  #bytes = 0
  /** The reference count and size in bytes of each ACL in use, so that a shared ACL counts once. */
  readonly #lists = new Map<Acls, { changes: number; readonly bytes: number }>()
  /** All changes after this zxid are here. */
  #base: Zxid = ZXID_NONE

  /** `max`: how many changes are kept. */
  constructor(max: number = LIMITS.changesKeptMax) {
    this.#max = max
  }

  /** Clears the history, because the state was replaced by a snapshot at `zxid`. */
  restart(zxid: Zxid): void {
    while (this.#count > 0) this.#dropOldest()
    this.#base = zxid
  }

  add(zxid: Zxid, changes: readonly ZnodeChange[]): void {
    for (const { type, path, acl } of changes) {
      this.#zxids.push(zxid)
      this.#types.push(type)
      this.#paths.push(path)
      this.#acls.push(acl)
      this.#hold(path, acl)
    }
    // Evict until the limits are met. The third condition evicts the rest of a partly evicted txn,
    // because `#base` already counts that whole txn as dropped.
    while (
      this.#count > this.#max ||
      this.#bytes > LIMITS.changesBytesMax ||
      (this.#count > 0 && this.#zxids[this.#first] === this.#base)
    )
      this.#dropOldest()
  }

  get #count(): number {
    return this.#zxids.length - this.#first
  }

  /** True if all changes after `zxid` are still available. */
  reaches(zxid: Zxid): boolean {
    return zxid >= this.#base
  }

  /** Yields the changes after `zxid`, in order. Requires `reaches(zxid)`. */
  *after(zxid: Zxid): Generator<RecentChange> {
    let low = this.#first
    let high = this.#zxids.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#zxids[middle] as Zxid) <= zxid) low = middle + 1
      else high = middle
    }
    for (let at = low; at < this.#zxids.length; at++)
      yield {
        zxid: this.#zxids[at] as Zxid,
        type: this.#types[at] as ZnodeChange['type'],
        path: this.#paths[at] as string,
        acl: this.#acls[at] as Acls,
      }
  }

  #dropOldest(): void {
    const at = this.#first++
    this.#base = this.#zxids[at] as Zxid
    this.#release(this.#paths[at] as string, this.#acls[at] as Acls)
    this.#paths[at] = ''
    this.#acls[at] = OPEN_ACL
    if (this.#first * 2 < this.#zxids.length) return
    this.#zxids = this.#zxids.slice(this.#first)
    this.#types = this.#types.slice(this.#first)
    this.#paths = this.#paths.slice(this.#first)
    this.#acls = this.#acls.slice(this.#first)
    this.#first = 0
  }

  /** Adds a change's memory to `#bytes`. `#release` subtracts it again. */
  #hold(path: string, acl: Acls): void {
    this.#bytes += CHANGE_BYTES + path.length
    // Almost every znode shares this ACL, so it takes no extra memory.
    if (acl === OPEN_ACL) return
    const list = this.#lists.get(acl)
    if (list !== undefined) {
      list.changes++
      return
    }
    const bytes = aclBytes(acl)
    this.#lists.set(acl, { changes: 1, bytes })
    this.#bytes += bytes
  }

  #release(path: string, acl: Acls): void {
    this.#bytes -= CHANGE_BYTES + path.length
    const list = this.#lists.get(acl)
    if (list === undefined || --list.changes > 0) return
    this.#lists.delete(acl)
    this.#bytes -= list.bytes
  }
}
