import { PathCounts } from './path-counts.ts'
import type { WatchMode } from './watch-registry.ts'

/**
 * Tracks the persistent watches that the server holds for a client's streams (the iterators that
 * `watch()` returns). All paths are as the server sees them, including any chroot prefix.
 *
 * Before ZooKeeper 3.9, a server keeps only one watch per client and path, and a new one replaces
 * the old one (ZOOKEEPER-4466). So while such a server has a watch for a stream, all later watches
 * of that path *share* it: their requests set no watch, or set the same one again. The shared watch
 * reports every change that they wait for, with one exception: a recursive watch sends no
 * NodeChildrenChanged, so the client synthesizes that event (see `isRecursive`).
 */
export class ServerWatches {
  /** Returns true if the server can keep several watches per client and path. */
  coexist: () => boolean
  /**
   * The mode of the server's watch, by path. If a path has both a `persistent` and a
   * `persistentRecursive` watch, this has the recursive one.
   */
  readonly #modes = new Map<string, WatchMode>()
  /** Unanswered requests for a stream's watch: all of them, and the recursive ones. */
  readonly #requested = new PathCounts()
  readonly #requestedRecursive = new PathCounts()
  /** Unanswered requests that share a watch. */
  readonly #sharing = new PathCounts()

  constructor(coexist: () => boolean) {
    this.coexist = coexist
  }

  /** True if the server has a stream's watch at this path, or one was requested. */
  has(path: string): boolean {
    return this.#modes.has(path) || this.#requested.has(path)
  }

  /** True if a new watch of this path must share a stream's watch. */
  mustShare(path: string): boolean {
    return !this.coexist() && this.has(path)
  }

  /** True if this path has a recursive watch that other watches must share. */
  isRecursive(path: string): boolean {
    if (this.coexist()) return false
    return this.#modes.get(path) === 'persistentRecursive' || this.#requestedRecursive.has(path)
  }

  /** Records a request for a watch. Call the returned function when the request has settled. */
  request(path: string, mode: WatchMode): () => void {
    const ended = this.#requested.add(path)
    const recursiveEnded = mode === 'persistentRecursive' ? this.#requestedRecursive.add(path) : null
    return () => {
      ended()
      recursiveEnded?.()
    }
  }

  /** Records a request that shares a watch. Call the returned function when it has settled. */
  share(path: string): () => void {
    return this.#sharing.add(path)
  }

  /** Records that the server has set a watch. */
  set(path: string, mode: WatchMode): void {
    if (this.#modes.get(path) !== 'persistentRecursive') this.#modes.set(path, mode)
  }

  /** Records that the watch was removed from the server. */
  removed(path: string): void {
    this.#modes.delete(path)
  }

  /**
   * Resets the state after a reconnection. `streams` are the streams whose watches the new
   * connection restores.
   *
   * Returns the additional paths on which the caller must set a persistent watch. These have an
   * unanswered request that shared the watch of a stream that is gone now. Such a request is resent
   * unchanged, so it would set no watch itself.
   */
  reconnected(streams: Iterable<readonly [path: string, mode: WatchMode]>): readonly string[] {
    this.#modes.clear()
    for (const [path, mode] of streams) this.set(path, mode)
    const orphaned = this.#sharing.paths().filter((path) => !this.mustShare(path))
    for (const path of orphaned) this.set(path, 'persistent')
    return orphaned
  }
}
