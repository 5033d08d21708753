import { parentOf } from '../base/paths.ts'
import type { WatchEventType } from './api.ts'
import { PathCounts } from './path-counts.ts'

/** The change that a one-shot watch waits for. `exist` waits for the creation of a missing node. */
export type OneShotKind = 'data' | 'exist' | 'children'
export type WatchMode = 'persistent' | 'persistentRecursive'
/** The kinds of watches that `removeWatches` takes. */
export type WatchType = 'data' | 'children' | 'any'
export type RemovedKind = 'data' | 'children' | 'persistent'

type Paths<L> = Map<string, Set<L>>

/**
 * The watches of a client, by their path at the server (including any chroot). `L` is the type of a
 * listener. The same listener object is called only once for each change, however many of its
 * watches match. ZooKeeper: ZKWatchManager.
 */
export class WatchRegistry<L extends object> {
  readonly #oneShot: Readonly<Record<OneShotKind, Paths<L>>> = {
    data: new Map(),
    exist: new Map(),
    children: new Map(),
  }
  readonly #persistent: Readonly<Record<WatchMode, Paths<L>>> = {
    persistent: new Map(),
    persistentRecursive: new Map(),
  }
  /** The unanswered requests that will register a listener. */
  readonly #expected = new PathCounts()

  /**
   * Records a request that may set a watch at this path. Call the returned function when the
   * request has settled.
   */
  expect(path: string): () => void {
    return this.#expected.add(path)
  }

  addOneShot(kind: OneShotKind, path: string, listener: L): void {
    add(this.#oneShot[kind], path, listener)
  }

  addPersistent(mode: WatchMode, path: string, listener: L): void {
    add(this.#persistent[mode], path, listener)
  }

  /** True if there is a persistent watch at exactly this path. */
  hasPersistent(path: string): boolean {
    return Object.values(this.#persistent).some((paths) => paths.has(path))
  }

  /** True if there is any watch at exactly this path, or a request that will set one. */
  isWatched(path: string): boolean {
    return (
      this.#expected.has(path) ||
      [...Object.values(this.#oneShot), ...Object.values(this.#persistent)].some((paths) => paths.has(path))
    )
  }

  /**
   * Returns the listeners for a change, in no particular order, and removes the one-shot watches
   * among them.
   */
  takeListeners(type: WatchEventType, path: string): Set<L> {
    const listeners = new Set<L>()
    const { data, exist, children } = this.#oneShot
    if (type !== 'NodeChildrenChanged') for (const paths of [data, exist]) take(paths, path, listeners)
    if (type === 'NodeChildrenChanged' || type === 'NodeDeleted') take(children, path, listeners)
    for (const listener of this.#persistent.persistent.get(path) ?? []) listeners.add(listener)
    // Recursive watches of the node and of all its ancestors match too.
    if (type !== 'NodeChildrenChanged' && this.#persistent.persistentRecursive.size > 0) {
      for (let at = path; ; at = parentOf(at)) {
        for (const listener of this.#persistent.persistentRecursive.get(at) ?? []) listeners.add(listener)
        if (at === '/') break
      }
    }
    return listeners
  }

  /** True if the path has a watch of this type. If `listener` is given, only its watches count. */
  has(path: string, type: WatchType, listener: L | undefined): boolean {
    return this.#tables(type).some(([, paths]) => {
      const at = paths.get(path)
      return at !== undefined && (listener === undefined || at.has(listener))
    })
  }

  /** Removes watches, and returns their kinds. */
  remove(path: string, type: WatchType, listener: L | undefined): RemovedKind[] {
    const kinds = new Set<RemovedKind>()
    for (const [kind, paths] of this.#tables(type)) {
      const at = paths.get(path)
      if (at === undefined || (listener !== undefined && !at.delete(listener))) continue
      kinds.add(kind)
      if (listener === undefined || at.size === 0) paths.delete(path)
    }
    return [...kinds]
  }

  /** Returns the paths of all watches by kind, so that a new connection can restore them. */
  paths(): Readonly<Record<OneShotKind | WatchMode, readonly string[]>> {
    const { data, exist, children } = this.#oneShot
    const { persistent, persistentRecursive } = this.#persistent
    return {
      data: [...data.keys()],
      exist: [...exist.keys()],
      children: [...children.keys()],
      persistent: [...persistent.keys()],
      persistentRecursive: [...persistentRecursive.keys()],
    }
  }

  /** Removes the persistent watches of all listeners for which `isKept` returns false. */
  keepPersistent(isKept: (listener: L) => boolean): void {
    for (const paths of Object.values(this.#persistent)) {
      for (const [path, listeners] of paths) {
        for (const listener of listeners) if (!isKept(listener)) listeners.delete(listener)
        if (listeners.size === 0) paths.delete(path)
      }
    }
  }

  /** Returns the tables that a removal of this type covers, each with the kind to report. */
  #tables(type: WatchType): (readonly [RemovedKind, Paths<L>])[] {
    const { data, exist, children } = this.#oneShot
    const tables: (readonly [RemovedKind, Paths<L>])[] = []
    if (type !== 'children') tables.push(['data', data], ['data', exist])
    if (type !== 'data') tables.push(['children', children])
    if (type === 'any') {
      for (const paths of Object.values(this.#persistent)) tables.push(['persistent', paths])
    }
    return tables
  }
}

function add<L>(paths: Paths<L>, path: string, listener: L): void {
  const at = paths.get(path)
  if (at === undefined) paths.set(path, new Set([listener]))
  else at.add(listener)
}

function take<L>(paths: Paths<L>, path: string, into: Set<L>): void {
  for (const listener of paths.get(path) ?? []) into.add(listener)
  paths.delete(path)
}
