/*
 * A page's index of a queue, which has a summary of each task. Reports, sorted lists and `delete`
 * share it, so that only the first of them scans the queue.
 */
import { unlessAborted } from '../../client/abort.ts'
import type { WatchNotice } from '../../client/api.ts'
import { readNode } from '../../task-model/nodes.ts'
import { QueueFacts } from '../../task-model/queue-facts.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import type { ReportContext } from '../../task-model/report-basis.ts'
import { factsOf, type TaskFacts } from '../../task-model/task-facts.ts'
import { Blockers } from './blockers.ts'
import { type Order, SortedTasks } from './sorted-tasks.ts'
import { idsOf, READ_MAX, readTasks, type Scope } from './stored-tasks.ts'
import { type ByQueue, sharedIndex, WatchedIndex } from './watched-index.ts'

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

const indexes: ByQueue<QueueIndex> = () => new Map()

/** Resolves with the queue's index, once it has all changes that a read would show now. */
export function readIndex(context: ReportContext, paths: QueuePaths, query: IndexQuery = {}): Promise<IndexedTasks> {
  const index = sharedIndex(indexes, context, paths, () => new QueueIndex(context, paths, [paths.root]))
  return unlessAborted(index.read(query), query.signal).finally(index.hold())
}

class QueueIndex extends WatchedIndex {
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

  protected onChange({ path }: WatchNotice): void {
    const place = this.paths.parse(path)
    if ('id' in place) this.#changed.add(place.id)
    // An index may be held without being read. From this size on, a scan costs hardly more.
    if (this.#changed.size <= this.#tasks.size + READ_MAX) return
    this.#changed.clear()
    this.subscription.invalidate()
  }

  async read({ scopes = ['all'], order }: IndexQuery): Promise<IndexedTasks> {
    for (const scope of scopes) this.#wanted.add(scope)
    if (order !== undefined && !this.#orders.has(order)) this.#orders.set(order, new SortedTasks(order, this.#tasks))
    await this.catchUp()
    const sorted = this.#orders.get(order)
    // The read lets the page do other work between two chunks.
    while (sorted?.merge(READ_MAX)) await readNode(this.context.client, this.paths.ctl)
    return { tasks: this.#tasks, blockers: this.#blockers, sorted: sorted?.tasks ?? [] }
  }

  protected async update(hasGap: boolean): Promise<void> {
    const { client } = this.context
    const outdated = new Set(hasGap ? this.#tasks.keys() : this.#changed)
    if (hasGap) this.#scanned.clear()
    this.#changed.clear()
    const scopes = [...this.#wanted].filter((scope) => !this.#scanned.has(scope) && !this.#scanned.has('all'))
    for await (const ids of idsOf(client, this.paths, scopes)) for (const id of ids) outdated.add(id)
    for (const scope of scopes) this.#scanned.add(scope)
    const changed = [...outdated]
    for (let from = 0; from < changed.length; from += READ_MAX) {
      const ids = changed.slice(from, from + READ_MAX)
      const found = await readTasks(this.context, this.paths, ids, this.subscription.signal)
      const byId = new Map(found.map(({ id, record, stat }) => [id, factsOf(id, record, stat)]))
      for (const id of ids) this.#replace(id, byId.get(id))
    }
  }

  /** Reads the limits of the groups. */
  protected override async readFirst(): Promise<void> {
    const config = await new QueueFacts(this.context, this.paths).config()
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
