import { LIMITS } from '../base/limits.ts'
import { parentOf } from '../base/paths.ts'
import type { ZnodeChange } from '../tree/apply.ts'
import { PathLengths } from '../tree/lengths.ts'
import type { ServerEnd } from './connection.ts'
import type { ConnectionId } from './orders.ts'

/**
 * The modes of a watch, as bits. ZooKeeper keeps two tables of watches, one for data and one for
 * children. A persistent or recursive watch is in both tables, so it has two bits.
 *
 * Before ZooKeeper 3.9, a connection has only one mode for a path in each table: a new watch
 * replaces the earlier one (ZOOKEEPER-4466). The same holds here, unless the connection has
 * `watchesCoexist`.
 */
export const WATCH = { data: 1, child: 2, persistent: 4 | 8, recursive: 16 | 32 } as const

const PERSISTENT = { data: 4, child: 8 } as const
const RECURSIVE = { data: 16, child: 32 } as const
export const TABLE = {
  data: WATCH.data | PERSISTENT.data | RECURSIVE.data,
  child: WATCH.child | PERSISTENT.child | RECURSIVE.child,
} as const

/**
 * For each kind of change: the watch modes on its path that report it (`seenBy`), and the one-shot
 * modes that it consumes (`uses`).
 */
const TRIGGERS: { readonly [T in ZnodeChange['type']]: { readonly seenBy: number; readonly uses: number } } = {
  NodeCreated: { seenBy: TABLE.data, uses: WATCH.data },
  NodeDataChanged: { seenBy: TABLE.data, uses: WATCH.data },
  NodeDeleted: { seenBy: TABLE.data | TABLE.child, uses: WATCH.data | WATCH.child },
  NodeChildrenChanged: { seenBy: WATCH.child | PERSISTENT.child, uses: WATCH.child },
}

/** About how many bytes of memory a watch takes, in addition to its path. */
const WATCH_BYTES = 256

interface Watched {
  readonly paths: Set<string>
  bytes: number
  /** True if a watch was refused because the connection had reached its limit. */
  full: boolean
}

const NOBODY: ReadonlyMap<ConnectionId, boolean> = new Map()

type Watcher = Pick<ServerEnd, 'id' | 'watchesCoexist'>

/**
 * The watches of this replica's connections. They are in memory only, are never replicated, and end
 * with the connection. This corresponds to ZooKeeper's two WatchManagers and its
 * WatcherModeManager.
 */
export class WatchIndex {
  /** The watch modes of each connection on each path, as bits of `WATCH`. */
  readonly #byPath = new Map<string, Map<ConnectionId, number>>()
  readonly #byConnection = new Map<ConnectionId, Watched>()
  /**
   * The path lengths of all recursive watches, counted once per watch. They limit which ancestors
   * of a changed path must be looked up.
   */
  readonly #recursive = new PathLengths()
  #size = 0

  /** The number of pairs of a connection and a watched path. */
  get size(): number {
    return this.#size
  }

  /** Adds a watch. Returns false if the connection's watches have reached their memory limit. */
  add({ id, watchesCoexist }: Watcher, path: string, modes: number): boolean {
    let kept = this.#modes(id, path)
    const watched = this.#byConnection.get(id)
    if (kept === 0 && watched !== undefined && watched.bytes + WATCH_BYTES + path.length > LIMITS.watchesBytesMax) {
      watched.full = true
      return false
    }
    if (!watchesCoexist) for (const table of Object.values(TABLE)) if ((modes & table) !== 0) kept &= ~table
    this.#put(id, path, kept | modes)
    return true
  }

  /** True if a watch of this connection was refused because of the limit. */
  isFull(connection: ConnectionId): boolean {
    return this.#byConnection.get(connection)?.full ?? false
  }

  has(connection: ConnectionId, path: string, modes: number): boolean {
    return (this.#modes(connection, path) & modes) !== 0
  }

  /** Removes a watch. Returns false if there was none. */
  remove(connection: ConnectionId, path: string, modes: number): boolean {
    const before = this.#modes(connection, path)
    if ((before & modes) === 0) return false
    this.#put(connection, path, before & ~modes)
    return true
  }

  closed(connection: ConnectionId): void {
    for (const path of this.#byConnection.get(connection)?.paths ?? []) this.#put(connection, path, 0)
    this.#byConnection.delete(connection)
  }

  /**
   * Returns the connections that watch this change, and consumes their one-shot watches. The caller
   * must still check that they may read the znode.
   *
   * A connection maps to true if its client will probably read the znode next. That is assumed if
   * it had a one-shot watch, or if the znode is new and the client watches its parent recursively.
   */
  fire({ type, path }: ZnodeChange): ReadonlyMap<ConnectionId, boolean> {
    // `above` returns the nearest ancestor that may have a recursive watch.
    const nearest = this.#recursive.above(path)
    if (nearest === null && !this.#byPath.has(path)) return NOBODY
    const { seenBy, uses } = TRIGGERS[type]
    const watchers = new Map<ConnectionId, boolean>()
    for (const [connection, modes] of this.#byPath.get(path) ?? []) {
      if ((modes & seenBy) === 0) continue
      watchers.set(connection, (modes & uses) !== 0)
      if ((modes & uses) !== 0) this.#put(connection, path, modes & ~uses)
    }
    const recursive = seenBy & WATCH.recursive
    if (recursive === 0) return watchers
    const parent = type === 'NodeCreated' ? parentOf(path) : null
    for (let at = nearest; at !== null; at = this.#recursive.above(path, at.length)) {
      for (const [connection, modes] of this.#byPath.get(at) ?? []) {
        if ((modes & recursive) !== 0) watchers.set(connection, watchers.get(connection) === true || at === parent)
      }
    }
    return watchers
  }

  /**
   * Like `fire`, for a single connection: returns true if it watches this change, and consumes its
   * one-shot watches.
   */
  fireFor(connection: ConnectionId, { type, path }: ZnodeChange): boolean {
    const { seenBy, uses } = TRIGGERS[type]
    const modes = this.#modes(connection, path)
    if ((modes & uses) !== 0) this.#put(connection, path, modes & ~uses)
    if ((modes & seenBy) !== 0) return true
    const recursive = seenBy & WATCH.recursive
    if (recursive === 0) return false
    for (let at = this.#recursive.above(path); at !== null; at = this.#recursive.above(path, at.length)) {
      if ((this.#modes(connection, at) & recursive) !== 0) return true
    }
    return false
  }

  #modes(connection: ConnectionId, path: string): number {
    return this.#byPath.get(path)?.get(connection) ?? 0
  }

  /** Sets a connection's modes on a path, where 0 removes the watch, and updates all indexes. */
  #put(connection: ConnectionId, path: string, modes: number): void {
    const before = this.#modes(connection, path)
    if (before === modes) return
    const [was, is] = [(before & WATCH.recursive) !== 0, (modes & WATCH.recursive) !== 0]
    if (is && !was) this.#recursive.add(path)
    else if (was && !is) this.#recursive.delete(path)
    this.#size += (modes === 0 ? 0 : 1) - (before === 0 ? 0 : 1)
    const watchers = this.#byPath.get(path) ?? new Map<ConnectionId, number>()
    const watched = this.#byConnection.get(connection) ?? { paths: new Set<string>(), bytes: 0, full: false }
    const bytes = WATCH_BYTES + path.length
    if (modes === 0) {
      watchers.delete(connection)
      watched.paths.delete(path)
      watched.bytes -= bytes
      if (watchers.size === 0) this.#byPath.delete(path)
      if (watched.paths.size === 0) this.#byConnection.delete(connection)
      return
    }
    this.#byPath.set(path, watchers.set(connection, modes))
    if (before !== 0) return
    watched.paths.add(path)
    watched.bytes += bytes
    this.#byConnection.set(connection, watched)
  }
}
