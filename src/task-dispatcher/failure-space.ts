// Bounds the space of failed tasks. By default a queue keeps those beyond its latest 1000 for a
// week. They are *spare*: when space runs short, the oldest spare tasks of all queues are deleted.
// The results that stay only for the retry of a dependent count as spare tasks too.
import { swallow } from '../base/debug.ts'
import {
  DROPPED_FAILURES,
  type Dropped,
  DroppedNotices,
  encodeDropped,
  NONE_DROPPED,
  readDropped,
} from '../base/dropped-failures.ts'
import { hasCode } from '../base/errors.ts'
import { messageBytesMax } from '../base/sizes.ts'
import { listHolders } from '../files/holders.ts'
import { readNode } from '../task-model/nodes.ts'
import type { DispatcherContext } from '../task-model/queue-context.ts'
import type { TaskFacts } from '../task-model/task-facts.ts'
import { COLLECT_MAX, type DispatcherState, RECENT_BYTES } from './state.ts'

/**
 * Spare tasks are deleted from this fullness of the tree on. The other half is for new tasks, and
 * for the writes that a server's log stores between two snapshots.
 */
const FULLNESS_MAX = 0.5
/**
 * A queue's dead letters are listed in one reply, which must never become too large to send. The
 * other half is for the failed tasks that cannot be deleted yet.
 */
const LIST_BYTES_MAX = messageBytesMax / 2
/** The interval between two checks, in milliseconds. After a deletion, the next one is immediate. */
const CHECK_EVERY = 1000
/** How long the free space of the devices is cached, in milliseconds. */
const ROOMS_FOR = 10_000

/** A queue during a term of its dispatcher. */
export interface QueueWithFailures {
  readonly name: string
  readonly state: Pick<DispatcherState, 'failedSize' | 'oldestSpare' | 'reviewJobs' | 'takeSpare'>
  /** Deletes the tasks, and resolves with false if they are still there. Never rejects. */
  readonly delete: (tasks: readonly TaskFacts[]) => Promise<boolean>
}

/** One instance serves all queues of a dispatcher, because they share the space. */
export class FailureSpace {
  readonly queues: Set<QueueWithFailures> = new Set()
  readonly #context: DispatcherContext
  /** When to check next. Infinity during a check, whose deletions must be measured by the next. */
  #checkAt = Number.NEGATIVE_INFINITY
  /** The free bytes of each online device that stores files. */
  #rooms: { readonly until: number; readonly bytes: readonly number[] } | null = null
  /** This dispatcher's deletions, and how many of them the znode `DROPPED_FAILURES` includes. */
  #dropped = NONE_DROPPED
  #stored = 0
  readonly #notices = new DroppedNotices(NONE_DROPPED)

  constructor(context: DispatcherContext) {
    this.#context = context
  }

  /** Returns true if the caller must call `check` now. Only one queue's loop gets each turn. */
  takeTurn(): boolean {
    const now = this.#context.clock.now()
    if (now < this.#checkAt) return false
    this.#checkAt = now + CHECK_EVERY
    return this.#dropped.total > 0 || [...this.queues].some(({ state }) => state.oldestSpare() !== null)
  }

  /** Deletes one batch of spare tasks if space is short. Resolves with true if more may follow. */
  async check(): Promise<boolean> {
    const { clock } = this.#context
    this.#checkAt = Number.POSITIVE_INFINITY
    let hasDeleted = false
    try {
      hasDeleted = await this.#deleteOldest(await this.#queuesToShrink())
      await this.#report()
      return hasDeleted
    } finally {
      this.#checkAt = hasDeleted ? Number.NEGATIVE_INFINITY : clock.now() + CHECK_EVERY
    }
  }

  /** Returns the queues whose spare tasks take a kind of space that is short. */
  async #queuesToShrink(): Promise<readonly QueueWithFailures[]> {
    const queues = [...this.queues].filter(({ state }) => state.oldestSpare() !== null)
    if (queues.length === 0) return []
    const rooms = await this.#readRooms()
    let bytes = 0
    let fileBytes = 0
    for (const { state } of queues) {
      bytes += state.failedSize.bytes
      fileBytes += state.failedSize.fileBytes
    }
    // A client cannot measure the tree of its servers, so a fixed size applies there.
    const { fullness } = this.#context
    if (fullness === undefined ? bytes > RECENT_BYTES : fullness() >= FULLNESS_MAX) return queues
    // Failed tasks may take as much of a disk as is still free. The ensemble continues without a
    // device whose log is full, but a device needs space of its own to add files.
    if (rooms.length > 0 && rooms.every((room) => bytes > room)) return queues
    const hasTooManyFiles = rooms.some((room) => fileBytes > room)
    return queues.filter(
      ({ state: { failedSize } }) =>
        failedSize.listBytes > LIST_BYTES_MAX || (hasTooManyFiles && failedSize.fileBytes > 0),
    )
  }

  async #readRooms(): Promise<readonly number[]> {
    const { client, clock } = this.#context
    if (this.#rooms === null || clock.now() >= this.#rooms.until) {
      // Without permission to read the devices' space, only the tree's size counts.
      const holders = await listHolders(client).catch(swallow([]))
      this.#rooms = { until: clock.now() + ROOMS_FOR, bytes: holders.map(({ room }) => room) }
    }
    return this.#rooms.bytes
  }

  /** Resolves with true if any task was deleted. */
  async #deleteOldest(queues: readonly QueueWithFailures[]): Promise<boolean> {
    const outcomes = await Promise.all(
      [...takeOldest(queues)].map(async ([queue, tasks]) => {
        const isDeleted = await queue.delete(tasks)
        const failed = isDeleted ? tasks.filter(({ state }) => state === 'failed').length : 0
        if (failed > 0) this.#dropped = { total: this.#dropped.total + failed, queue: queue.name }
        return isDeleted
      }),
    )
    return outcomes.includes(true)
  }

  /** A client that dispatches tells its own page. Otherwise the replicas find the count. */
  async #report(): Promise<void> {
    const { clock, notice } = this.#context
    const { total, queue } = this.#dropped
    if (notice !== undefined) {
      const message = this.#notices.next(this.#dropped, clock.now())
      if (message !== null) notice({ code: 'FailedTasksDeleted', message })
    } else if (total > this.#stored && (await this.#addToCount({ total: total - this.#stored, queue }))) {
      this.#stored = total
    }
  }

  /**
   * Resolves with false if the write must be repeated. It is not part of the deletion, which a full
   * disk would then refuse.
   */
  async #addToCount({ total, queue }: Dropped): Promise<boolean> {
    const { client, wallTime } = this.#context
    try {
      const node = await readNode(client, DROPPED_FAILURES)
      const data = encodeDropped({ total: readDropped(node, wallTime()).total + total, queue })
      if (node === null) await client.create(DROPPED_FAILURES, data)
      else await client.setData(DROPPED_FAILURES, data, { version: node.stat.version })
      return true
    } catch (error) {
      if (hasCode(error, 'QuotaExceeded', 'NoAuth', 'BadVersion', 'NodeExists', 'NoNode')) return false
      throw error
    }
  }
}

/** Takes the oldest spare tasks of these queues out of their states, at most `COLLECT_MAX`. */
function takeOldest(queues: readonly QueueWithFailures[]): ReadonlyMap<QueueWithFailures, readonly TaskFacts[]> {
  const taken = new Map<QueueWithFailures, TaskFacts[]>()
  for (const { state } of queues) state.reviewJobs()
  for (let count = 0; count < COLLECT_MAX;) {
    let oldest: { readonly queue: QueueWithFailures; readonly task: TaskFacts } | null = null
    for (const queue of queues) {
      const task = queue.state.oldestSpare()
      if (task !== null && (oldest === null || task.mzxid < oldest.task.mzxid)) oldest = { queue, task }
    }
    if (oldest === null) break
    const task = oldest.queue.state.takeSpare()
    if (task === null) continue
    taken.set(oldest.queue, [...(taken.get(oldest.queue) ?? []), task])
    count++
  }
  return taken
}
