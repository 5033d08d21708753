import { fromUtf8 } from '../../base/bytes.ts'
import type { NodeData } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import type { QueueStats } from '../dispatcher/state.ts'
import { ensureQueue, findBuckets, readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { type QueueConfig, readConfig } from '../records/queue-config.ts'
import { QueueFullError } from '../task-error.ts'

/** The statistics of a queue that has none yet. */
const NO_STATS: QueueStats = {
  waiting: 0,
  delayed: 0,
  blocked: 0,
  running: 0,
  done: 0,
  failed: 0,
  cancelled: 0,
  workers: 0,
  slots: 0,
  free: 0,
}

interface Published {
  readonly stats: QueueStats
  /** The zxid of the latest request for statistics that these answer. */
  readonly upTo: number
  /** The version of their node. */
  readonly version: number
}

/** The statistics as the dispatcher has written them last. */
export async function readStats(context: QueueContext, paths: QueuePaths): Promise<Published> {
  return publishedIn(await readNode(context.client, paths.stat))
}

/** The statistics in their node; null: it does not exist. */
export function publishedIn(node: NodeData | null): Published {
  const version = node?.stat.version ?? -1
  if (node?.data == null || node.data.length === 0) return { stats: NO_STATS, upTo: 0, version }
  const { upTo = 0, newest: _, ...stats } = JSON.parse(fromUtf8(node.data)) as Partial<Record<string, number>>
  return { stats: { ...NO_STATS, ...stats }, upTo, version }
}

/** Milliseconds for which the numbers that were read are used. */
const READ_EVERY = 500

/**
 * Decides whether more tasks may be added: by the statistics that the dispatcher has written last,
 * and by the number of tasks that this queue object has added since. The first look creates the
 * queue if it does not exist.
 */
export class QueueCapacity {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  /** The queue's configuration as `admitTask` has read it last. */
  config: QueueConfig = {}
  #reading: Promise<void> | null = null
  #readAt = 0
  #max = Number.POSITIVE_INFINITY
  #pending = 0
  #added = 0
  /** The version of the statistics that were read last. */
  #published: number | undefined

  constructor(context: QueueContext, paths: QueuePaths) {
    this.#context = context
    this.#paths = paths
  }

  /**
   * Lets a task be added, and counts it. Rejects with QueueFullError if the queue is full, unless a
   * task with this id exists: then nothing will be added.
   */
  async admitTask(id?: string): Promise<void> {
    const { client, clock } = this.#context
    if (this.#reading === null || clock.now() - this.#readAt > READ_EVERY) {
      this.#readAt = clock.now()
      this.#reading = this.#read()
      this.#reading.catch(() => {
        this.#reading = null
      })
    }
    await this.#reading
    const pending = this.#pending + this.#added
    if (pending >= this.#max) {
      const isThere = id !== undefined && (await untilAnswered(client, () => client.exists(this.#paths.record(id))))
      if (isThere) return
      throw new QueueFullError(this.#paths.name, pending, this.#max)
    }
    this.#added++
  }

  async #read(): Promise<void> {
    const { client } = this.#context
    const node = await readNode(client, this.#paths.root)
    // Here, because the first tasks would otherwise be refused, and could lose their order.
    if (node === null) await ensureQueue(client, this.#paths)
    await findBuckets(client, this.#paths)
    this.config = readConfig(node?.data ?? null)
    const { maxPending } = this.config
    this.#max = maxPending ?? Number.POSITIVE_INFINITY
    if (maxPending === undefined) return
    const { stats, version } = await readStats(this.#context, this.#paths)
    this.#pending = stats.waiting + stats.delayed + stats.blocked
    // New statistics include the tasks that this page has added before.
    if (version !== this.#published) this.#added = 0
    this.#published = version
  }
}
