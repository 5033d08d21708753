/*
 * A page's index of a queue, which has a summary of each task. Reports, sorted lists and `delete`
 * share it, so that only the first of them scans the queue.
 *
 * A watch collects the ids of the changed tasks, and the next call reads those. The index reads
 * nothing between calls. It belongs to one session, and is dropped soon after its last use.
 */
import { swallow } from '../base/debug.ts'
import type { Zxid } from '../base/zxid.ts'
import { onAbort, unlessAborted } from '../client/abort.ts'
import type { WatchNotice, ZnodeClient } from '../client/api.ts'
import type { Client } from '../client/client.ts'
import { pinSession } from '../recipes/across-sessions.ts'
import { readNode } from '../task-model/nodes.ts'
import type { QueueContext } from '../task-model/queue-context.ts'
import type { QueuePaths } from '../task-model/queue-paths.ts'
import { readConfig } from '../task-model/records/queue-config.ts'
import { withStops } from '../task-model/records/stop-settings.ts'
import { factsOf, type TaskFacts } from '../task-model/task-facts.ts'
import { Blockers } from './blockers.ts'
import type { ReportContext } from './report-basis.ts'
import { type Order, SortedTasks } from './sorted-tasks.ts'
import { idsOf, READ_MAX, readTasks, type Scope } from './stored-tasks.ts'
import { watchBelow } from './watch-below.ts'

/** How long an index is kept after its last use, in milliseconds. */
const KEPT_FOR = 5000

/** The index as its users see it. Later calls continue to update it. */
export interface IndexedTasks {
  readonly tasks: ReadonlyMap<string, TaskFacts>
  readonly blockers: Blockers
  /** The tasks in the order of the call, or none if it had no order. */
  readonly sorted: readonly TaskFacts[]
}

interface IndexQuery {
  /** The tasks that the index must have. It may have others too. The default is all. */
  readonly scopes?: readonly Scope[]
  readonly order?: Order
  readonly signal?: AbortSignal | undefined
}

const indexes = new WeakMap<ZnodeClient, Map<string, QueueIndex>>()

/** Resolves with the queue's index, once it has all changes that a read would show now. */
export function readIndex(context: ReportContext, paths: QueuePaths, query: IndexQuery = {}): Promise<IndexedTasks> {
  const { client, basis } = context
  const byQueue = indexes.get(client) ?? new Map<string, QueueIndex>()
  const index = byQueue.get(paths.name) ?? new QueueIndex(pinSession(context), paths, () => byQueue.delete(paths.name))
  indexes.set(client, byQueue.set(paths.name, index))
  if (basis?.inUse.signal.aborted === false) onAbort(basis.inUse.signal, index.hold())
  return unlessAborted(index.read(query), query.signal).finally(index.hold())
}

class QueueIndex {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #tasks = new Map<string, TaskFacts>()
  readonly #orders = new Map<Order | undefined, SortedTasks>()
  #blockers = new Blockers({}, this.#tasks)
  /** The limits of groups with which `#blockers` was built, as JSON. */
  #limits = ''
  /** The scopes that calls have asked for, and those that were scanned since the last gap. */
  readonly #wanted = new Set<Scope>()
  readonly #scanned = new Set<Scope>()
  /** The ids of the tasks that must be read again. */
  readonly #changed = new Set<string>()
  /** True if changes may have been missed. */
  #hasGap = false
  /** True while the watch reports all changes. */
  #isWatching = false
  /** While it does not, the zxid up to which the changes are known. */
  #knownUpTo: Zxid | undefined
  /** The latest update, and the same one if it has not begun. */
  #latest: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | null = null
  #users = 0
  #keptFor = KEPT_FOR
  #cancelDrop = (): void => undefined
  readonly #dropped = new AbortController()

  constructor(context: QueueContext, paths: QueuePaths, onDrop: () => void) {
    this.#context = context
    this.#paths = paths
    const { signal } = this.#dropped
    onAbort(signal, onDrop)
    // Without its watch the index still serves the calls that use it, but is not kept.
    void watchBelow(context, paths.root, (notice) => this.#onNotice(notice), signal)
      .catch(swallow())
      .then(() => {
        this.#isWatching = false
        this.#keptFor = 0
        this.#dropIfUnused()
      })
  }

  #onNotice({ type, path, zxid }: WatchNotice): void {
    if (type === 'lost') this.#knownUpTo = zxid
    if (type === 'resync') this.#hasGap = true
    if (type === 'lost' || type === 'resumed' || type === 'resync') this.#isWatching = type !== 'lost'
    const place = this.#paths.parse(path)
    if ('id' in place) this.#changed.add(place.id)
    // An index may be held without being read. From this size on, a scan costs hardly more.
    if (this.#changed.size <= this.#tasks.size + READ_MAX) return
    this.#changed.clear()
    this.#hasGap = true
  }

  /** Keeps the index until the returned function is called. */
  hold(): () => void {
    this.#users++
    this.#cancelDrop()
    return () => {
      this.#users--
      this.#dropIfUnused()
    }
  }

  #dropIfUnused(): void {
    this.#cancelDrop()
    if (this.#users > 0) return
    const { clock } = this.#context
    const drop = (): void => this.#dropped.abort()
    if (this.#keptFor === 0) drop()
    else this.#cancelDrop = (clock.background ?? clock).after(this.#keptFor, drop)
  }

  /** Calls that arrive during an update share the next one, so each sees the writes before it. */
  async read({ scopes = ['all'], order }: IndexQuery): Promise<IndexedTasks> {
    for (const scope of scopes) this.#wanted.add(scope)
    if (order !== undefined && !this.#orders.has(order)) this.#orders.set(order, new SortedTasks(order, this.#tasks))
    this.#next ??= this.#latest.then(() => this.#update())
    this.#latest = this.#next.catch(() => {
      // The callers get the error. The update may have stopped halfway.
      this.#hasGap = true
    })
    await this.#next
    const sorted = this.#orders.get(order)
    // The read lets the page do other work between two chunks.
    while (sorted?.merge(READ_MAX)) await readNode(this.#context.client, this.#paths.ctl)
    return { tasks: this.#tasks, blockers: this.#blockers, sorted: sorted?.tasks ?? [] }
  }

  async #update(): Promise<void> {
    this.#next = null
    const { client } = this.#context
    const { signal } = this.#dropped
    // A server sends the events of earlier changes before its reply to this read.
    await this.#readLimits()
    if (!this.#isWatching) {
      // Without a connection, the page's replica answers reads, and may move on without events.
      const { newestZxid } = client as Partial<Client>
      this.#hasGap ||= newestZxid === undefined || newestZxid !== this.#knownUpTo
      this.#knownUpTo = newestZxid
    }
    const outdated = new Set(this.#hasGap ? this.#tasks.keys() : this.#changed)
    if (this.#hasGap) this.#scanned.clear()
    this.#hasGap = false
    this.#changed.clear()
    const scopes = [...this.#wanted].filter((scope) => !this.#scanned.has(scope) && !this.#scanned.has('all'))
    for await (const ids of idsOf(client, this.#paths, scopes)) for (const id of ids) outdated.add(id)
    for (const scope of scopes) this.#scanned.add(scope)
    const changed = [...outdated]
    for (let from = 0; from < changed.length; from += READ_MAX) {
      const ids = changed.slice(from, from + READ_MAX)
      const found = await readTasks(this.#context, this.#paths, ids, signal)
      const byId = new Map(found.map(({ id, record, stat }) => [id, factsOf(id, record, stat)]))
      for (const id of ids) this.#replace(id, byId.get(id))
    }
  }

  async #readLimits(): Promise<void> {
    const read = (path: string) => readNode(this.#context.client, path)
    const config = await withStops(readConfig((await read(this.#paths.root))?.data ?? null), () =>
      read(this.#paths.stops),
    )
    const limits = JSON.stringify([config.eachGroup, config.groups])
    if (limits === this.#limits) return
    this.#limits = limits
    this.#blockers = new Blockers(config, this.#tasks)
  }

  #replace(id: string, task: TaskFacts | undefined): void {
    const old = this.#tasks.get(id)
    if (task === undefined) this.#tasks.delete(id)
    else this.#tasks.set(id, task)
    this.#blockers.replace(old, task)
    for (const sorted of this.#orders.values()) sorted.changed(id, old)
  }
}
