import { swallow } from '../../base/debug.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'
import { Opaque } from '../../base/opaque.ts'
import type { CallOptions, Op } from '../../client/api.ts'
import { acrossSessions } from '../../recipes/across-sessions.ts'
import { checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { type WaitOptions, waitSignal } from '../../recipes/deadline.ts'
import { untilGone } from '../../recipes/node-change.ts'
import { deleteNode, type NodeData } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import { readNode } from '../nodes.ts'
import { type FollowTasks, resultStream } from '../queue/result-stream.ts'
import { StoredTask } from '../queue/task-handle.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import { encodeRecord, isTerminal, readRecord } from '../records/task-record.ts'
import { JobIncompleteError, TaskCancelledError } from '../task-error.ts'
import { headOf, type JobHead, parseRange, prefixOf, writerPath } from './job-records.ts'
import { type JobKey, JobTracker, noJob, taskIds } from './job-tracker.ts'
import type { ItemFailure, ItemResult, Job, JobProgress } from './job-types.ts'

/** How many tasks are cancelled or deleted concurrently. */
const CHANGED_TOGETHER = 256

/**
 * Implements the public Job, which applies one handler to many inputs, its *items*. It holds no
 * resources, so it needs no closing.
 *
 * A job is stored as a *head* task with its metadata, and one task for each item or batch of items.
 * The head's `total` is null until all inputs are stored. An ephemeral *writer* node exists while a
 * page is adding them. A task's *record* is the data of its znode, and a JobTracker reads the
 * records of all the job's tasks.
 */
export class StoredJob<Out> extends Opaque implements Job<Out> {
  readonly id: string
  readonly name: string
  /** @internal */
  readonly key: JobKey
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  #added: Promise<void> | null = null
  /** The error that stopped this page from adding the inputs. */
  #cause: unknown

  private constructor(context: QueueContext, paths: QueuePaths, key: JobKey, name: string) {
    super()
    this.#context = context
    this.#paths = paths
    this.key = key
    this.id = key.job
    this.name = name
  }

  /** Resolves with the job that has this id, or with null. */
  static async find<Out>(context: QueueContext, paths: QueuePaths, id: string): Promise<StoredJob<Out> | null> {
    return StoredJob.of(context, paths, id, await readNode(context.client, paths.record(id)))
  }

  /** Returns the job whose head is this node, or null if the node is missing or a plain task. */
  static of<Out>(context: QueueContext, paths: QueuePaths, id: string, node: NodeData | null): StoredJob<Out> | null {
    const record = readRecord(node?.data ?? null)
    const head = headOf(record)
    return record && head && new StoredJob(context, paths, { job: id, prefix: prefixOf(id, record) }, head.name)
  }

  /** Returns the jobs that have at least one item, sorted by id. Lists all tasks of the queue. */
  static async all(context: QueueContext, paths: QueuePaths): Promise<Job<unknown>[]> {
    const ids = new Set((await taskIds(context.client, paths, '')).flatMap((id) => parseRange(id)?.job ?? []))
    const jobs = await Promise.all([...ids].sort().map((id) => StoredJob.find(context, paths, id)))
    return jobs.filter((job) => job !== null)
  }

  /** Sets the promise behind `added`, and remembers its error as the cause of an incomplete job. */
  addsBy(adding: Promise<void>): void {
    this.#added = adding
    adding.catch((error: unknown) => {
      this.#cause = error
    })
  }

  get added(): Promise<void> {
    // If another page adds the inputs, wait until its writer node is gone, and check that it
    // finished.
    const wait = async ({ client }: QueueContext): Promise<void> => {
      await untilGone(client, writerPath(this.#paths.name, this.id))
      const { head } = await this.#readHead()
      if (head.total === null) throw this.#stopped(head)
    }
    if (this.#added === null) this.addsBy(acrossSessions(this.#context, wait))
    return this.#added as Promise<void>
  }

  [Symbol.asyncIterator](): AsyncGenerator<ItemResult<Out>, void, undefined> {
    return this.results()
  }

  results(options: CallOptions = {}): AsyncGenerator<ItemResult<Out>, void, undefined> {
    return resultStream(this.#context, this.#paths, this.#follow, checkWait(options, SIGNAL))
  }

  async result(options: WaitOptions = {}): Promise<Out[]> {
    using wait = waitSignal(this.#context.clock, options)
    const found: ItemResult<Out>[] = []
    const terms = { signal: wait.signal, failsFast: true }
    for await (const item of resultStream<Out>(this.#context, this.#paths, this.#follow, terms)) found.push(item)
    return found.sort((a, b) => a.index - b.index).map(({ value }) => value)
  }

  /**
   * Passes each of the job's tasks to `onEnd` as it ends. After the last one, it throws if not all
   * inputs were added, or if the queue has already deleted some results (`collected`).
   */
  readonly #follow: FollowTasks = async (onEnd, signal) => {
    const tracker = new JobTracker(this.#paths, this.key, ({ id, record, range }) =>
      onEnd({ id, record, first: range.first, isBatch: range.count > 1 }),
    )
    await tracker.follow(this.#context, signal)
    const { inputs, collected } = tracker.progress
    if (inputs !== 'stored') {
      // If this page was adding the inputs, wait for its error, which becomes the `cause`.
      await this.#added?.catch(swallow())
      throw this.#stopped(tracker.head)
    }
    if (collected === 0) return
    throw new KeeperError('NoNode', `${collected} results of the job ${this.id} were deleted: see keepFor in queue.map`)
  }

  /** The error for a job whose inputs were not all added. */
  #stopped({ cancelled }: JobHead): Error {
    return cancelled === undefined
      ? new JobIncompleteError(this.id, this.#cause)
      : new TaskCancelledError(this.id, cancelled)
  }

  async #read(): Promise<JobTracker> {
    const tracker = new JobTracker(this.#paths, this.key)
    await tracker.read(this.#context.client)
    return tracker
  }

  async progress(): Promise<JobProgress> {
    return (await this.#read()).progress
  }

  async *events(options: CallOptions = {}): AsyncGenerator<JobProgress, void, undefined> {
    const { signal } = checkWait(options, SIGNAL)
    const stop = new AbortController()
    const tracker = new JobTracker(this.#paths, this.key)
    const news = new WakeSignal()
    let latest: JobProgress | undefined
    const onChange = (): void => {
      latest = tracker.progress
      news.wake()
    }
    const following = tracker.follow(
      this.#context,
      AbortSignal.any([stop.signal, ...(signal ? [signal] : [])]),
      onChange,
    )
    let isOver = false
    const finish = (): void => {
      isOver = true
      news.wake()
    }
    following.then(finish, finish)
    try {
      // Yield the latest progress whenever it differs from the last one yielded.
      for (let shown = JSON.stringify(latest); ; ) {
        const now = JSON.stringify(latest)
        if (now === shown && isOver) return await following
        if (now === shown) await news.wait()
        else yield latest as JobProgress
        shown = now
      }
    } finally {
      stop.abort()
    }
  }

  async failures(): Promise<ItemFailure[]> {
    const failures = [...(await this.#read()).tasks.values()].flatMap(
      ({ id: task, range, record: { state, failure } }) =>
        state === 'failed' && failure !== null
          ? Array.from({ length: range.count }, (_, at) => ({ index: range.first + at, task, failure }))
          : [],
    )
    return failures.sort((a, b) => a.index - b.index)
  }

  async cancel(reason = ''): Promise<void> {
    const cancelled = String(reason).slice(0, 2000)
    // Mark the head as cancelled, which stops any page that is still adding inputs. If it was
    // cancelled before, the earlier reason is kept.
    await this.rewriteHead((head) => ({ cancelled, ...head }))
    const tracker = new JobTracker(this.#paths, this.key)
    // Repeat until nothing is left, because a batch may move items into new tasks just before it is
    // cancelled.
    for (;;) {
      await tracker.read(this.#context.client)
      const open = [...tracker.tasks.values()].flatMap(({ id, record }) => (isTerminal(record) ? [] : [id]))
      if (open.length === 0) return
      await forEachTask(open, (id) => new StoredTask(this.#context, this.#paths, id).cancel(cancelled))
    }
  }

  /**
   * Cancels the job, and deletes its tasks. Normally a task is not deleted while it is still
   * assigned to a worker. Here that is safe, because the ids of a job's tasks are never reused. The
   * head is deleted last, so that if this page crashes, the job can still be found and deleted.
   */
  async delete(): Promise<void> {
    const { client } = this.#context
    const paths = this.#paths
    const deleteTasks = async (): Promise<void> =>
      forEachTask(await taskIds(client, paths, this.key.prefix), async (id) => {
        const remove = (path: string): Op => ({ op: 'delete', path })
        // A failed task also has a node in the queue's index of dead letters.
        const isDead = (await untilAnswered(client, () => client.exists(paths.deadLetter(id)))) !== null
        await untilAnswered(client, () =>
          client.multi([paths.record(id), ...(isDead ? [paths.deadLetter(id)] : [])].map(remove)),
        )
      })
    try {
      await this.cancel('the job was deleted')
      await deleteTasks()
      // This throws NoNode if the head is gone, or now belongs to a newer job with the same id.
      await this.#readHead()
      await deleteNode(client, paths.record(this.id))
    } catch (error) {
      if (!hasCode(error, 'NoNode')) throw error
    }
    // A page that was adding inputs may have written more tasks before the head was deleted.
    await deleteTasks()
  }

  /**
   * Updates the job's metadata with a compare-and-set loop, and returns the new value. The metadata
   * is stored in the `progress` field of the head's record.
   *
   * @internal
   */
  async rewriteHead(change: (head: JobHead) => JobHead): Promise<JobHead> {
    const { client } = this.#context
    for (;;) {
      const { record, head, version } = await this.#readHead()
      const progress = change(head)
      if (JSON.stringify(progress) === JSON.stringify(head)) return head
      const data = encodeRecord({ ...record, progress })
      try {
        await untilAnswered(client, () => client.setData(this.#paths.record(this.id), data, { version }))
        return progress
      } catch (error) {
        if (!hasCode(error, 'BadVersion', 'NoNode')) throw error
      }
    }
  }

  async #readHead() {
    const node = await readNode(this.#context.client, this.#paths.record(this.id))
    const record = readRecord(node?.data ?? null)
    const head = headOf(record)
    if (node === null || record === null || head === null || prefixOf(this.id, record) !== this.key.prefix)
      throw noJob(this.id)
    return { record, head, version: node.stat.version }
  }
}

/** Calls `act` for each task, in chunks. NoNode is ignored: a deleted task needs nothing more. */
async function forEachTask(ids: readonly string[], act: (id: string) => Promise<unknown>): Promise<void> {
  const unlessGone = (error: unknown): void => {
    if (!hasCode(error, 'NoNode')) throw error
  }
  for (let from = 0; from < ids.length; from += CHANGED_TOGETHER) {
    await Promise.all(ids.slice(from, from + CHANGED_TOGETHER).map((id) => act(id).catch(unlessGone)))
  }
}
