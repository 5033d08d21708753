import { hasCode, KeeperError } from '../base/errors.ts'
import { Opaque } from '../base/opaque.ts'
import type { Zxid } from '../base/zxid.ts'
import { abortError, unlessAborted } from '../client/abort.ts'
import type { Stat, WatchNotice, ZnodeClient } from '../client/api.ts'
import { EventBuffer } from '../client/event-buffer.ts'
import type { WrongNames } from '../client/known-options.ts'
import { acrossSessions } from './across-sessions.ts'
import { checkCallback, checkWait, checkWhole, SIGNAL } from './arguments.ts'
import type { RecipeContext } from './context.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'
import { childrenOf, dataOrNull, readNodes } from './nodes.ts'
import { untilAnswered } from './retry.ts'
import { WakeSignal } from './wake-signal.ts'

const EVENTS_OPTIONS: WrongNames<{ signal?: AbortSignal; buffer?: number }> = {
  ...SIGNAL,
  buffer: 'bufferSize highWaterMark max',
}

export interface CachedNode {
  readonly path: string
  /** Null: the node has no data. */
  readonly data: Uint8Array | null
  /** Read together with the data, so what it says of the node's children may be old. */
  readonly stat: Stat
}

/**
 * What a cache reports.
 *
 * - `put`: a node is new or has changed. `previous` is what the cache had before, or null.
 * - `delete`: a node is gone.
 * - `stale`: the connection is lost, so the nodes may be old from now on.
 * - `ready`: the nodes are current, and every change was reported.
 * - `resync`: some changes were not reported, since a lost connection or because this reader is too
 *   slow. Read the nodes again, and `stale`, which says whether they are current.
 */
export type CacheEvent =
  | { readonly type: 'put'; readonly node: CachedNode; readonly previous: CachedNode | null }
  | { readonly type: 'delete'; readonly previous: CachedNode }
  | { readonly type: 'ready' | 'stale' | 'resync' }

/**
 * A copy of a subtree in memory, kept current by one recursive watch. Reads of it never wait.
 * Several changes of one node may be reported as one. Of the changes that are read together,
 * deletions are reported first, then the others in the order of their zxids. Curator: CuratorCache.
 *
 * The cache has no node that this session may not read. Nodes below such a node appear when they
 * change. A change of an ACL raises no event, so the cache notices it only when it reads the node
 * again, for example after the node's next change.
 */
export class Cache extends Opaque implements AsyncDisposable {
  readonly path: string
  readonly #context: RecipeContext
  /** The client of the present session. */
  #client: ZnodeClient
  readonly #nodes = new Map<string, CachedNode>()
  /** The paths of nodes that have changed and are not read again yet. */
  readonly #changed = new Set<string>()
  readonly #hasWork = new WakeSignal()
  readonly #stop = new AbortController()
  readonly #readers = new Set<EventBuffer<CacheEvent>>()
  readonly #running: Promise<void>
  readonly #becomesReady: Promise<void>
  #failure: unknown = null
  /** All nodes were read once. */
  #isReady = false
  #stale = false
  #isDisconnected = false
  /**
   * What must be read next. `changed`: the nodes in `#changed`. `missed`: the same, and these
   * include all changes since the connection was lost. `all`: every node, because changes may be
   * missing.
   */
  #toRead: 'changed' | 'missed' | 'all' = 'all'
  #zxid = 0 as Zxid

  /** @internal */
  constructor(context: RecipeContext, path: string) {
    super()
    this.#context = context
    this.#client = context.client
    this.path = path
    let ready: () => void = () => {}
    let failed: (error: unknown) => void = () => {}
    this.#becomesReady = new Promise((resolve, reject) => {
      ready = resolve
      failed = reject
    })
    this.#becomesReady.catch(() => undefined)
    const closed = new KeeperError('Closed', `the cache of ${path} is closed`, { path })
    const run = ({ client }: RecipeContext): Promise<void> => this.#run(client, ready)
    this.#running = acrossSessions(context, run, this.#stop.signal).then(
      () => failed(closed),
      (error: unknown) => {
        if (this.#stop.signal.aborted) return failed(closed)
        this.#failure = error
        failed(error)
        for (const reader of this.#readers) reader.end(error)
      },
    )
  }

  /** The nodes by path. The map stays the same object, and changes. */
  get nodes(): ReadonlyMap<string, CachedNode> {
    return this.#nodes
  }

  /** The newest change that the nodes show. */
  get zxid(): Zxid {
    return this.#zxid
  }

  /** Is the connection lost, or are the changes since then not read yet? */
  get stale(): boolean {
    return this.#stale
  }

  /**
   * Resolves when all nodes were read once. Before that, it may reject with Timeout or Aborted,
   * with Closed after `close`, or with the error that has ended the `Keeper`.
   */
  async ready(options: WaitOptions = {}): Promise<this> {
    using wait = waitSignal(this.#context.clock, options)
    await unlessAborted(this.#becomesReady, wait.signal)
    return this
  }

  /**
   * Begins with a `put` for every node that was read already, and with `ready` if that is all of
   * them. Then come the changes. Besides those first events, `buffer` more may wait for the reader
   * (default 4096); if there are too many, it gets one `resync` in place of all that wait. Ends by
   * `break`, `signal` or `close`; throws when the `Keeper` has ended.
   */
  events(options: { readonly signal?: AbortSignal; readonly buffer?: number } = {}): AsyncIterableIterator<CacheEvent> {
    const { signal, buffer = 4096 } = checkWait(options, EVENTS_OPTIONS)
    checkWhole(buffer, 'buffer', 1)
    const now: CacheEvent[] = [...this.#nodes.values()].map((node) => ({ type: 'put', node, previous: null }))
    if (this.#isReady) now.push({ type: 'ready' })
    const over = new AbortController()
    const reader = new EventBuffer<CacheEvent>(
      now,
      buffer,
      () => [{ type: 'resync' }],
      () => {
        over.abort()
        this.#readers.delete(reader)
      },
    )
    if (this.#failure !== null) reader.end(this.#failure)
    else if (this.#stop.signal.aborted || signal?.aborted) reader.end(null)
    else this.#readers.add(reader)
    signal?.addEventListener('abort', () => reader.end(null), { signal: over.signal })
    return reader
  }

  /**
   * Resolves with the nodes as soon as `condition` returns true for them. Rejects with what
   * `condition` throws; or, until it returns true, for the reasons that `ready` names.
   */
  async until(
    condition: (nodes: ReadonlyMap<string, CachedNode>) => boolean,
    options: WaitOptions = {},
  ): Promise<ReadonlyMap<string, CachedNode>> {
    checkCallback(condition, 'condition')
    using wait = waitSignal(this.#context.clock, options)
    await this.ready({ signal: wait.signal })
    let initialPutsAreOver = false
    for await (const { type } of this.events({ signal: wait.signal })) {
      // The events begin with a `put` for each node, and one check after these is enough.
      initialPutsAreOver ||= type !== 'put'
      if (initialPutsAreOver && type !== 'stale' && condition(this.#nodes)) return this.#nodes
    }
    throw wait.signal.aborted ? abortError(wait.signal) : new KeeperError('Closed', undefined, { path: this.path })
  }

  /** Ends the cache, its watch and all readers. Idempotent. */
  async close(): Promise<void> {
    this.#stop.abort()
    this.#hasWork.wake()
    await this.#running
    for (const reader of this.#readers) reader.end(null)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Keeps the copy current in one session. All nodes are read first, since changes may have been
   * missed.
   */
  async #run(client: ZnodeClient, ready: () => void): Promise<void> {
    const { signal } = this.#stop
    this.#client = client
    this.#isDisconnected = false
    this.#toRead = 'all'
    const notices = await untilAnswered(client, () => client.watch(this.path, { recursive: true, signal }), signal)
    let end: { readonly error: unknown } | null = null
    const listening = this.#listen(notices).catch((error: unknown) => {
      end = { error }
      this.#hasWork.wake()
    })
    while (!signal.aborted) {
      await this.#update(ready)
      await this.#hasWork.wait()
      if (end !== null) throw (end as { readonly error: unknown }).error
    }
    await listening
  }

  /**
   * Reads the nodes that may have changed. If the cache was not current before, reports that it is
   * now.
   */
  async #update(ready: () => void): Promise<void> {
    const covered = this.#toRead
    this.#toRead = 'changed'
    if (covered === 'all') await this.#readAll()
    else await this.#read([...this.#changed])
    // Before the report: its readers must not find the cache stale any more.
    if (covered !== 'changed') this.#stale = this.#isDisconnected
    if (!this.#isReady) {
      this.#isReady = true
      ready()
      this.#report({ type: 'ready' })
    } else if (covered === 'all') this.#report({ type: 'resync' })
    else if (covered === 'missed' && !this.#isDisconnected) this.#report({ type: 'ready' })
  }

  async #listen(notices: AsyncIterable<WatchNotice>): Promise<void> {
    for await (const { type, path } of notices) {
      if (type === 'lost') {
        this.#isDisconnected = true
        this.#stale = true
        this.#report({ type: 'stale' })
        continue
      }
      if (type === 'resumed') {
        this.#isDisconnected = false
        if (this.#toRead === 'changed') this.#toRead = 'missed'
      } else if (type === 'resync') {
        this.#isDisconnected = false
        this.#toRead = 'all'
      } else this.#changed.add(path)
      this.#hasWork.wake()
    }
  }

  /**
   * Reads the whole subtree, one level after the other, and removes nodes that do not exist any
   * more.
   */
  async #readAll(): Promise<void> {
    this.#changed.clear()
    const found = new Set<string>()
    for (let paths = [this.path]; paths.length > 0; ) {
      for (const path of paths) found.add(path)
      await this.#read(paths)
      const below = await Promise.all(
        paths
          .filter((path) => (this.#nodes.get(path)?.stat.numChildren ?? 0) > 0)
          .map(async (path) =>
            (await unlessForbidden(childrenOf(this.#client, path, this.#stop.signal), [])).map((name) =>
              join(path, name),
            ),
          ),
      )
      paths = below.flat()
    }
    await this.#read([...this.#nodes.keys()].filter((path) => !found.has(path)))
  }

  /**
   * Reads these nodes again. Reports those that are gone, then those that have changed, in the
   * order of their zxids.
   */
  async #read(paths: readonly string[]): Promise<void> {
    for (const path of paths) this.#changed.delete(path)
    const nodes = new Map<string, Omit<CachedNode, 'path'> | null>()
    const take = (at: number, node: Omit<CachedNode, 'path'> | null) => nodes.set(paths[at] as string, node)
    await readNodes(this.#client, paths, take, this.#stop.signal, (...read) =>
      unlessForbidden(dataOrNull(...read), null),
    )
    const changed: CachedNode[] = []
    for (const [path, node] of nodes) {
      if (node === null) this.#drop(path)
      else changed.push({ path, ...node })
    }
    for (const node of changed.sort((a, b) => a.stat.mzxid - b.stat.mzxid)) this.#put(node)
  }

  #put(node: CachedNode): void {
    const previous = this.#nodes.get(node.path) ?? null
    this.#nodes.set(node.path, node)
    this.#zxid = Math.max(this.#zxid, node.stat.mzxid, node.stat.pzxid) as Zxid
    if (previous?.stat.mzxid !== node.stat.mzxid) this.#report({ type: 'put', node, previous })
  }

  #drop(path: string): void {
    const previous = this.#nodes.get(path)
    if (previous === undefined) return
    this.#nodes.delete(path)
    this.#report({ type: 'delete', previous })
  }

  #report(event: CacheEvent): void {
    for (const reader of this.#readers) reader.push(event)
  }
}

/** What `reading` resolves with, or `none` if the session may not read the node. */
const unlessForbidden = <T>(reading: Promise<T>, none: T): Promise<T> =>
  reading.catch((error: unknown) => {
    if (hasCode(error, 'NoAuth')) return none
    throw error
  })

const join = (path: string, name: string): string => (path === '/' ? `/${name}` : `${path}/${name}`)
