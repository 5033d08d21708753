import { fromUtf8 } from '../../base/bytes.ts'
import { unlessAborted } from '../../client/abort.ts'
import type { NodeData } from '../../client/retrying/nodes.ts'
import { untilAnswered } from '../../client/retrying/retry.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import { ensureQueue, findBuckets, readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { type QueueConfig, readConfig } from '../../task-model/records/queue-config.ts'
import type { QueueStats } from '../../task-model/records/queue-stats.ts'
import { QueueFullError } from '../../task-model/task-error.ts'
import { type CallSequence, callSequenceOf } from './call-sequence.ts'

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
  /**
   * Pages request fresh statistics by writing to the queue's node `poke`. This is the zxid of the
   * latest such write that these statistics answer.
   */
  readonly upTo: number
  /** The version of the statistics node. */
  readonly version: number
}

/** Reads the statistics that the dispatcher, which assigns tasks to workers, has last written. */
export const readStats = async ({ client }: QueueContext, paths: QueuePaths): Promise<Published> =>
  publishedIn(await readNode(client, paths.stat))

/** Decodes the statistics node. `node` is null if it does not exist. */
export function publishedIn(node: NodeData | null): Published {
  const version = node?.stat.version ?? -1
  if (node?.data == null || node.data.length === 0) return { stats: NO_STATS, upTo: 0, version }
  const { upTo = 0, newest: _, ...stats } = JSON.parse(fromUtf8(node.data)) as Partial<Record<string, number>>
  return { stats: { ...NO_STATS, ...stats }, upTo, version }
}

/** How long the configuration and the statistics are cached, in milliseconds. */
const READ_EVERY = 500

/**
 * Enforces the queue's `maxPending`. It estimates the number of pending tasks from the dispatcher's
 * latest statistics, plus the tasks that this queue object has added since. Its first read also
 * creates the queue if it does not exist.
 */
export class QueueCapacity {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #sequence: CallSequence
  /** The queue's configuration, as `admitTask` last read it. */
  config: QueueConfig = {}
  /** The latest read of the configuration and the statistics. Null if it must be repeated. */
  #reading: Promise<void> | null = null
  #readAt = 0
  /** The value of `CallSequence.configurations` when that read began. */
  #configurations = 0
  #max = Number.POSITIVE_INFINITY
  /** The number of pending tasks in the latest statistics. */
  #pending = 0
  /** The tasks that were admitted since those statistics were read. */
  #added = 0
  /** The version of the last statistics that were read. */
  #published: number | undefined
  /** Counts the calls of `taskEnded`, which wakes the first of `#waiting`. */
  #ends = 0
  readonly #waiting = new Set<WakeSignal>()

  constructor(context: QueueContext, paths: QueuePaths) {
    this.#context = context
    this.#paths = paths
    this.#sequence = callSequenceOf(context, paths)
  }

  /**
   * Admits one task and counts it. Rejects with QueueFullError if the queue is full, unless a task
   * with this id exists, because nothing will be added then.
   */
  async admitTask(id?: string): Promise<void> {
    const { client, clock } = this.#context
    const { configurations } = this.#sequence
    if (this.#reading === null || clock.now() - this.#readAt > READ_EVERY || configurations !== this.#configurations) {
      this.#configurations = configurations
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

  /** The estimated number of further tasks that the queue admits. */
  get room(): number {
    return this.#max - this.#pending - this.#added
  }

  /** Counts tasks for which the caller has found `room`. */
  count(tasks: number): void {
    this.#added += tasks
  }

  /**
   * Like `admitTask`, but waits while the queue is full. It calls `onWait` before each wait. The
   * keeper's `queue.delete` admits a job's head, because it may wait for an `add` that needs the
   * head.
   */
  async untilAdmitted(
    id: string,
    kind: 'head' | 'item',
    signal: AbortSignal | undefined,
    onWait: () => void,
  ): Promise<void> {
    for (;;) {
      const ends = this.#ends
      try {
        return await unlessAborted(this.admitTask(id), signal)
      } catch (error) {
        if (!(error instanceof QueueFullError)) throw error
      }
      if (kind === 'head' && this.#sequence.deleting !== null) return
      if (ends !== this.#ends) continue
      onWait()
      const room = new WakeSignal()
      const stopTimer = this.#context.clock.after(READ_EVERY, () => room.wake())
      this.#waiting.add(room)
      await unlessAborted(room.wait(), signal).finally(() => {
        stopTimer()
        this.#waiting.delete(room)
      })
    }
  }

  /** Frees capacity for one task before the next statistics show that an admitted one has ended. */
  taskEnded(): void {
    this.#ends++
    this.#added = Math.max(this.#added - 1, -this.#pending)
    const [room] = this.#waiting
    if (room !== undefined && this.#waiting.delete(room)) room.wake()
  }

  async #read(): Promise<void> {
    const { client } = this.#context
    const node = await readNode(client, this.#paths.root)
    // Create the queue now. Otherwise the first writes would fail, and their retries could be
    // reordered.
    if (node === null) await ensureQueue(client, this.#paths)
    // Learn which buckets (parent nodes of tasks) exist, so that writes need not create them.
    await findBuckets(client, this.#paths)
    this.config = readConfig(node?.data ?? null)
    const { maxPending } = this.config
    this.#max = maxPending ?? Number.POSITIVE_INFINITY
    if (maxPending === undefined) return
    const { stats, version } = await readStats(this.#context, this.#paths)
    this.#pending = stats.waiting + stats.delayed + stats.blocked
    // A new version of the statistics is assumed to include the tasks that were admitted so far.
    if (version !== this.#published) this.#added = 0
    this.#published = version
  }
}
