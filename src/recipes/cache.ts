// Imported helpers: `acrossSessions` runs a function, and runs it again in the next session if its
// session expires. `untilAnswered` retries a step after a lost connection. `waitSignal` merges
// `timeout` and `signal` into one signal. A `WrongNames` table lists the valid options, each with
// wrong names for a "did you mean" hint.
import { swallow } from '../base/debug.ts'
import { hasCode, KeeperError } from '../base/errors.ts'
import { Opaque } from '../base/opaque.ts'
import type { Zxid } from '../base/zxid.ts'
import { abortError, unlessAborted } from '../client/abort.ts'
import type { NodeBytes, Stat, WatchNotice, ZnodeClient } from '../client/api.ts'
import { EventBuffer } from '../client/event-buffer.ts'
import type { WrongNames } from '../client/known-options.ts'
import { acrossSessions, forReads } from '../client/retrying/across-sessions.ts'
import type { RecipeContext } from '../client/retrying/context.ts'
import { childrenOf, dataOrNull, readNodes } from '../client/retrying/nodes.ts'
import { untilAnswered } from '../client/retrying/retry.ts'
import { checkCallback, checkWait, checkWhole, SIGNAL } from './arguments.ts'
import { type WaitOptions, waitSignal } from './deadline.ts'
import { WakeSignal } from './wake-signal.ts'

/** The default of the option `buffer`. */
const EVENTS_MAX = 4096

const EVENTS_OPTIONS: WrongNames<{ signal?: AbortSignal; buffer?: number }> = {
  ...SIGNAL,
  buffer: 'bufferSize highWaterMark max',
}

/** A node in a {@link Cache}. */
export interface CachedNode {
  /** The node's full path. */
  readonly path: string
  /** The node's data, or null if it has none. */
  readonly data: NodeBytes | null
  /** The node's stat when its data was read. The fields about its children may be outdated. */
  readonly stat: Stat
}

/**
 * An event of a {@link Cache}.
 *
 * - `put`: a node was created or changed. `previous` is its earlier state in the cache, or null.
 * - `delete`: a node was deleted.
 * - `stale`: the connection is lost, so the nodes may be outdated from now on.
 * - `ready`: the nodes are up to date, and every change was reported.
 * - `resync`: some changes were not reported, because the connection was lost or this consumer is
 *   too slow. Read `nodes` again, and check `stale` to see whether they are up to date.
 */
export type CacheEvent =
  | { readonly type: 'put'; readonly node: CachedNode; readonly previous: CachedNode | null }
  | { readonly type: 'delete'; readonly previous: CachedNode }
  | { readonly type: 'ready' | 'stale' | 'resync' }

/**
 * An in-memory copy of a subtree, kept up to date by one recursive watch. Reading it never waits.
 * Several changes of one node may be reported as one. Among changes that are fetched together,
 * deletions are reported first, then the others in zxid order. Get one from `keeper.cache`. It
 * corresponds to Curator's CuratorCache.
 *
 * The cache omits nodes that this session may not read. Descendants of such a node appear only when
 * they change. An ACL change raises no event, so the cache notices it only when it rereads the
 * node, for example after the node's next change.
 *
 * @example
 * ```ts
 * await keeper.create('/config/theme', 'dark', { parents: true })
 * const cache = await keeper.cache('/config').ready()
 * console.log([...cache.nodes.keys()]) // ['/config', '/config/theme']
 * await cache.close()
 * ```
 */
export class Cache extends Opaque implements AsyncDisposable {
  /** The root of the cached subtree. */
  readonly path: string
  readonly #context: RecipeContext
  /** The client of the current session. */
  #client: ZnodeClient
  readonly #nodes = new Map<string, CachedNode>()
  /** The paths of changed nodes that have not been reread yet. */
  readonly #changed = new Set<string>()
  /** Wakes the loop in `#run`. */
  readonly #hasWork = new WakeSignal()
  readonly #stop = new AbortController()
  /** The open iterators of `events`. */
  readonly #readers = new Set<EventBuffer<CacheEvent>>()
  /** Resolves when the background updates have stopped. */
  readonly #running: Promise<void>
  readonly #becomesReady: Promise<void>
  /** The error that stopped the updates permanently, or null. */
  #failure: unknown = null
  #isLoaded = false
  #state: 'current' | 'disconnected' | 'catchingUp' = 'current'
  /**
   * What the next update reads. `changed`: the nodes in `#changed`. `missed`: the same, after a
   * reconnect that replayed all missed changes. `all`: every node, because changes may be missing.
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
    this.#becomesReady.catch(swallow())
    const closed = new KeeperError('Closed', `the cache of ${path} is closed`, { path })
    const run = ({ client }: RecipeContext): Promise<void> => this.#run(client, ready)
    this.#running = acrossSessions(forReads(context), run, this.#stop.signal).then(
      () => failed(closed),
      (error: unknown) => {
        if (this.#stop.signal.aborted) return failed(closed)
        this.#failure = error
        failed(error)
        for (const reader of this.#readers) reader.end(error)
      },
    )
  }

  /** The cached nodes by path. This is always the same map, which is updated in place. */
  get nodes(): ReadonlyMap<string, CachedNode> {
    return this.#nodes
  }

  /** The zxid of the newest change that the cached nodes show. */
  get zxid(): Zxid {
    return this.#zxid
  }

  /** True from the loss of the connection until the cache has caught up again. */
  get stale(): boolean {
    return this.#state !== 'current'
  }

  /**
   * Resolves with this cache when the initial load is complete.
   *
   * @throws `KeeperError` with `Timeout`, `Aborted`, `Closed` after `close`, or the error that
   * ended the keeper, if one of these comes first.
   */
  async ready(options: WaitOptions = {}): Promise<this> {
    using wait = waitSignal(this.#context.clock, options)
    await unlessAborted(this.#becomesReady, wait.signal)
    return this
  }

  /**
   * Returns an iterator over the cache's events. It starts with a `put` for every node that is
   * already cached, followed by `ready` if the initial load is complete, and then yields the
   * changes.
   *
   * Beyond those initial events, up to `buffer` events (default 4096) wait for a slow consumer. On
   * overflow, one `resync` replaces all of them. The iteration ends with `break`, `signal` or
   * `close`, and throws when the keeper has ended.
   */
  events(options: { readonly signal?: AbortSignal; readonly buffer?: number } = {}): AsyncIterableIterator<CacheEvent> {
    const { signal, buffer = EVENTS_MAX } = checkWait(options, EVENTS_OPTIONS)
    if (buffer !== Number.POSITIVE_INFINITY) checkWhole(buffer, 'buffer', 1)
    const initial: CacheEvent[] = [...this.#nodes.values()].map((node) => ({ type: 'put', node, previous: null }))
    if (this.#isLoaded) initial.push({ type: 'ready' })
    return this.#eventsAfter(initial, buffer, signal)
  }

  /** Returns an iterator over these events, followed by the changes. */
  #eventsAfter(
    initial: readonly CacheEvent[],
    buffer: number,
    signal?: AbortSignal,
  ): AsyncIterableIterator<CacheEvent> {
    const over = new AbortController()
    const onOverflow = (): CacheEvent[] => [{ type: 'resync' }]
    const onEnd = (): void => {
      over.abort()
      this.#readers.delete(reader)
    }
    const reader = new EventBuffer(initial, buffer, onOverflow, onEnd)
    if (this.#failure !== null) reader.end(this.#failure)
    else if (this.#stop.signal.aborted || signal?.aborted) reader.end(null)
    else this.#readers.add(reader)
    signal?.addEventListener('abort', () => reader.end(null), { signal: over.signal })
    return reader
  }

  /**
   * Resolves with the nodes as soon as `condition` returns true for them. If `condition` throws,
   * this rejects with its error.
   *
   * @throws `KeeperError` with `Timeout`, `Aborted`, `Closed` after `close`, or the error that
   * ended the keeper.
   */
  async until(
    condition: (nodes: ReadonlyMap<string, CachedNode>) => boolean,
    options: WaitOptions = {},
  ): Promise<ReadonlyMap<string, CachedNode>> {
    checkCallback(condition, 'condition')
    using wait = waitSignal(this.#context.clock, options)
    await this.ready({ signal: wait.signal })
    // The initial event checks the condition for the nodes that are already cached.
    for await (const { type } of this.#eventsAfter([{ type: 'ready' }], EVENTS_MAX, wait.signal))
      if (type !== 'stale' && condition(this.#nodes)) return this.#nodes
    throw wait.signal.aborted ? abortError(wait.signal) : new KeeperError('Closed', undefined, { path: this.path })
  }

  /** Stops updating the cache, and ends its watch and all event iterators. Idempotent. */
  async close(): Promise<void> {
    this.#stop.abort()
    this.#hasWork.wake()
    await this.#running
    for (const reader of this.#readers) reader.end(null)
  }

  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Keeps the cache up to date during one session. It starts by reading all nodes, because changes
   * may have been missed.
   */
  async #run(client: ZnodeClient, ready: () => void): Promise<void> {
    const { signal } = this.#stop
    this.#client = client
    this.#catchUp('all')
    const notices = await untilAnswered(client, () => client.watch(this.path, { recursive: true, signal }), signal)
    // `end` gets the error with which the watch ends, for example when the session expires.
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
   * Reads the nodes that may have changed. If the cache was loading or stale, this then emits
   * `ready` or `resync`.
   */
  async #update(ready: () => void): Promise<void> {
    const covered = this.#toRead
    this.#toRead = 'changed'
    if (covered === 'all') await this.#readAll()
    else await this.#read([...this.#changed])
    // Update `stale` before emitting the event, so that its consumers see the new value.
    if (covered !== 'changed' && this.#state === 'catchingUp') this.#state = 'current'
    if (!this.#isLoaded) {
      this.#isLoaded = true
      ready()
      this.#report({ type: 'ready' })
    } else if (covered === 'all') this.#report({ type: 'resync' })
    else if (covered === 'missed' && !this.stale) this.#report({ type: 'ready' })
  }

  /**
   * Records what the watch reports, for the next update. Besides changes of nodes, it reports
   * `lost` when the connection breaks, and then `resumed` if all missed changes were replayed, or
   * `resync` if not.
   */
  async #listen(notices: AsyncIterable<WatchNotice>): Promise<void> {
    for await (const { type, path } of notices) {
      if (type === 'lost') {
        this.#state = 'disconnected'
        this.#report({ type: 'stale' })
        continue
      }
      if (type === 'resumed') this.#catchUp('missed')
      else if (type === 'resync') this.#catchUp('all')
      else this.#changed.add(path)
      this.#hasWork.wake()
    }
  }

  #catchUp(toRead: 'missed' | 'all'): void {
    if (this.#state === 'disconnected') this.#state = 'catchingUp'
    if (this.#toRead !== 'all') this.#toRead = toRead
  }

  /** Reads the whole subtree breadth-first, and drops the nodes that no longer exist. */
  async #readAll(): Promise<void> {
    this.#changed.clear()
    const found = new Set<string>()
    for (let paths = [this.path]; paths.length > 0;) {
      for (const path of paths) found.add(path)
      await this.#read(paths)
      const below = await Promise.all(
        paths
          .filter((path) => (this.#nodes.get(path)?.stat.numChildren ?? 0) > 0)
          .map(async (path) =>
            (await this.#unlessForbidden(childrenOf(this.#client, path, this.#stop.signal), [])).map((name) =>
              join(path, name),
            ),
          ),
      )
      paths = below.flat()
    }
    // Reread the cached nodes that the walk did not find, which drops those that are gone.
    await this.#read([...this.#nodes.keys()].filter((path) => !found.has(path)))
  }

  /** Rereads these nodes. Reports the deleted ones first, then the changed ones in zxid order. */
  async #read(paths: readonly string[]): Promise<void> {
    for (const path of paths) this.#changed.delete(path)
    const nodes = new Map<string, Omit<CachedNode, 'path'> | null>()
    const take = (at: number, node: Omit<CachedNode, 'path'> | null) => nodes.set(paths[at] as string, node)
    const readOrNull: typeof dataOrNull = (client, path, call) =>
      this.#unlessForbidden(dataOrNull(client, path, call), null, this.#nodes.get(path))
    await readNodes(this.#client, paths, take, this.#stop.signal, readOrNull)
    const changed: CachedNode[] = []
    for (const [path, node] of nodes) {
      if (node === null) this.#drop(path)
      else changed.push({ path, ...node })
    }
    for (const node of changed.sort((a, b) => a.stat.mzxid - b.stat.mzxid)) this.#put(node)
  }

  /**
   * Resolves like `reading`, or with `none` if the node is protected. Without a session, such a read
   * times out, and resolves with `known`. The cache reads all nodes again when the session has come.
   */
  #unlessForbidden<T>(reading: Promise<T>, none: T, known: T = none): Promise<T> {
    return reading.catch((error: unknown) => {
      if (hasCode(error, 'NoAuth')) return none
      if (hasCode(error, 'SessionExpired') && this.#client.state === 'connecting') return known
      throw error
    })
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

const join = (path: string, name: string): string => (path === '/' ? `/${name}` : `${path}/${name}`)
