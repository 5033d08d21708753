// Reads the children of a node in a recipe's order, at a cost that does not grow with their number.
//
// A short list is simply listed. After listing a long one, the session keeps a copy and watches the
// node. The next read fetches only the node's stat, and applies the watch's events up to that stat.
// Each event raises the node's `cversion` by one, so the stat says how many events are due, also on
// servers whose events have no zxid. If any is missing, the children are listed again. So a read
// always returns what a listing would.
import { swallow } from '../base/debug.ts'
import { parentOf } from '../base/paths.ts'
import { ZXID_NONE } from '../base/zxid.ts'
import { unlessAborted } from '../client/abort.ts'
import type { Stat, WatchEvent, WatchNotice, ZnodeClient } from '../client/api.ts'
import { AsyncMutex } from '../client/retrying/async-mutex.ts'
import type { Watch } from '../client/retrying/node-change.ts'
import { untilAnswered } from '../client/retrying/retry.ts'
import { scopeOf } from '../client/scope.ts'
import type { StreamOptions } from '../client/watches.ts'

/** The least number of children of which a session keeps a copy. */
const COPY_MIN = 32
/**
 * An event costs about as much as this many names in a listing. A copy is dropped once its unread
 * events have cost as much as listing again, so a session that no longer reads is soon left alone.
 */
const NAMES_PER_EVENT = 8

/** A child, with what its name says about it. */
interface Child {
  readonly name: string
}

/** How a recipe names and sorts the children of its node. A path always has the same order. */
export interface ChildOrder<C extends Child> {
  /** Returns null for a name that does not belong to the recipe. */
  parse(name: string): C | null
  /** Children that compare as equal are sorted by name. */
  compare(a: C, b: C): number
}

/** Takes its result from the children. It must not keep the array, which later reads change. */
type Select<C, T> = (children: readonly C[], stat: Stat) => T

const compareIn = <C extends Child>(order: ChildOrder<C>, a: C, b: C): number =>
  order.compare(a, b) || Number(a.name > b.name) - Number(a.name < b.name)

/** Parses and sorts the names that belong to the recipe. */
export const sortChildren = <C extends Child>(order: ChildOrder<C>, names: readonly string[]): C[] =>
  names.flatMap((name) => order.parse(name) ?? []).sort((a, b) => compareIn(order, a, b))

/** Returns the index of the child with this name among sorted children, or −1. */
export function indexOfChild<C extends Child>(order: ChildOrder<C>, children: readonly C[], name: string): number {
  const child = order.parse(name)
  const at = child === null ? -1 : countBefore(order, children, child)
  return children[at]?.name === name ? at : -1
}

function countBefore<C extends Child>(order: ChildOrder<C>, children: readonly C[], child: C): number {
  let low = 0
  let high = children.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareIn(order, children[middle] as C, child) < 0) low = middle + 1
    else high = middle
  }
  return low
}

const readersByPath = (): Map<string, unknown> => new Map()

/**
 * Like `getChildren` with retries, but resolves with the result of `select` for the sorted children.
 * The read is sent after this call, and concurrent calls share it. `watch` may fire spuriously.
 */
export function readChildren<C extends Child, T>(
  client: ZnodeClient,
  path: string,
  order: ChildOrder<C>,
  select: Select<C, T>,
  { signal, watch }: { readonly signal?: AbortSignal | undefined; readonly watch?: Watch } = {},
): Promise<T> {
  const byPath = scopeOf(client).part(readersByPath)
  const reader = (byPath.get(path) as Reader<C> | undefined) ?? new Reader(client, path, order)
  byPath.set(path, reader)
  return unlessAborted(reader.read(select, watch), signal)
}

/** The children of a node, as they were when it had this stat. */
interface Listing<C> {
  readonly children: C[]
  readonly stat: Stat
}

interface Copy<C> {
  listing: Listing<C>
  /** The creations and deletions that no read has applied yet, in their order. */
  readonly events: WatchEvent[]
  /** The node's `cversion` before the first of `events`. It is higher than the listing's after a gap. */
  cversion: number
  /** The one-shot watches of the readers. */
  readonly watches: Set<Watch>
  /** Ends the watch of the node. */
  readonly stop: AbortController
}

/** Runs one session's reads of one node, one at a time. It exists while it has reads or a copy. */
class Reader<C extends Child> {
  readonly #client: ZnodeClient
  readonly #path: string
  readonly #order: ChildOrder<C>
  readonly #mutex = new AsyncMutex()
  #calls = 0
  /** The read that has not been sent yet, and that further calls may share. */
  #next: Promise<Listing<C>> | null = null
  #copy: Copy<C> | null = null
  /** Resolves when the copy is ready for use or dropped. The read that starts it does not wait. */
  #kept: Promise<void> | null = null

  constructor(client: ZnodeClient, path: string, order: ChildOrder<C>) {
    this.#client = client
    this.#path = path
    this.#order = order
  }

  /** `select` runs directly after the read has settled, and so before the next one has a reply. */
  async read<T>(select: Select<C, T>, watch: Watch | undefined): Promise<T> {
    this.#calls++
    try {
      const { children, stat } = await (watch === undefined ? this.#share() : this.#mutex.run(() => this.#fetch(watch)))
      return select(children, stat)
    } finally {
      this.#calls--
      this.#forgetIfIdle()
    }
  }

  #share(): Promise<Listing<C>> {
    this.#next ??= this.#mutex.run(() => {
      this.#next = null
      return this.#fetch(undefined)
    })
    return this.#next
  }

  #fetch(watch: Watch | undefined): Promise<Listing<C>> {
    return untilAnswered(this.#client, async () => {
      const stat = this.#copy === null ? null : await this.#client.exists(this.#path)
      if (stat !== null) await this.#kept
      const copy = this.#copy
      if (copy === null || stat === null || !this.#catchUp(copy, stat)) return await this.#list(watch)
      if (watch !== undefined) copy.watches.add(watch)
      if (copy.events.length > 0) this.#wake(copy)
      return copy.listing
    })
  }

  /** Updates the copy to the moment of this stat. Returns false if events are missing. */
  #catchUp(copy: Copy<C>, stat: Stat): boolean {
    const { children, stat: known } = copy.listing
    const due = copy.cversion === known.cversion ? this.#advance(copy, { children, stat }) : null
    for (const { type, path } of due ?? []) {
      const child = this.#order.parse(path.slice(this.#path.length + 1))
      if (child === null) continue
      const at = countBefore(this.#order, children, child)
      if (type === 'NodeCreated') children.splice(at, 0, child)
      else children.splice(at, 1)
    }
    return due !== null
  }

  /**
   * Gives the copy this listing, and removes and returns the events up to it. If they do not lead to
   * its stat, this drops the copy and returns null.
   */
  #advance(copy: Copy<C>, listing: Listing<C>): readonly WatchEvent[] | null {
    const { czxid, cversion, pzxid } = listing.stat
    const count = cversion - copy.cversion
    const due = copy.events.splice(0, count)
    const zxid = due.at(-1)?.zxid ?? ZXID_NONE
    if (czxid !== copy.listing.stat.czxid || due.length !== count || (zxid !== ZXID_NONE && zxid !== pzxid)) {
      this.#drop(copy)
      return null
    }
    copy.listing = listing
    copy.cversion = cversion
    return due
  }

  async #list(watch: Watch | undefined): Promise<Listing<C>> {
    const { children, stat } = await this.#client.getChildren(this.#path, watch === undefined ? {} : { watch })
    const listing = { children: sortChildren(this.#order, children), stat }
    if (this.#copy !== null) this.#advance(this.#copy, listing)
    else if (children.length >= COPY_MIN && this.#client.state === 'connected') this.#kept = this.#keep(listing)
    return listing
  }

  /** Starts a copy. If a child has changed since the listing, the next read lists once more. */
  async #keep(listing: Listing<C>): Promise<void> {
    const client = this.#client
    const copy: Copy<C> = { listing, events: [], cversion: 0, watches: new Set(), stop: new AbortController() }
    this.#copy = copy
    const listener = (notice: WatchNotice): void => this.#record(copy, notice)
    const options: StreamOptions = { recursive: true, signal: copy.stop.signal, listener }
    // A session's requests run in order. If the stats around the watch agree, its events begin there.
    const requests = [client.exists(this.#path), client.watch(this.#path, options), client.exists(this.#path)] as const
    // Without the watch, for example over a quota, each read is a listing.
    const [before, , after] = await Promise.all(requests).catch(swallow([]))
    if (before && after && before.pzxid === after.pzxid) copy.cversion = after.cversion
    else this.#drop(copy)
  }

  #record(copy: Copy<C>, notice: WatchNotice): void {
    if (notice.type === 'lost' || (notice.type === 'NodeDeleted' && notice.path === this.#path)) this.#drop(copy)
    if ((notice.type !== 'NodeCreated' && notice.type !== 'NodeDeleted') || parentOf(notice.path) !== this.#path) return
    copy.events.push(notice)
    this.#wake(copy)
    if (copy.events.length * NAMES_PER_EVENT > copy.listing.stat.numChildren) this.#drop(copy)
  }

  #wake({ watches, listing }: Copy<C>): void {
    for (const watch of watches) watch({ type: 'NodeChildrenChanged', path: this.#path, zxid: listing.stat.pzxid })
    watches.clear()
  }

  #drop(copy: Copy<C>): void {
    if (this.#copy !== copy) return
    this.#copy = null
    copy.stop.abort()
    this.#wake(copy)
    this.#forgetIfIdle()
  }

  #forgetIfIdle(): void {
    if (this.#calls === 0 && this.#copy === null) scopeOf(this.#client).part(readersByPath).delete(this.#path)
  }
}
