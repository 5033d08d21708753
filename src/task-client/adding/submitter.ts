import { hasCode } from '../../base/errors.ts'
import { abortError, onAbort } from '../../client/abort.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { pinSession } from '../../client/retrying/across-sessions.ts'
import { type NodeData, readNodes } from '../../client/retrying/nodes.ts'
import { rethrowAsUncertain, untilConnected } from '../../client/retrying/retry.ts'
import { needBuckets, REPAIRS_MAX, repairQueue } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { isSameCall } from '../../task-model/records/nonce.ts'
import { encodeRecord, readRecord } from '../../task-model/records/task-record.ts'
import * as transitions from '../../task-model/transitions.ts'
import { failedOp } from '../../task-model/transitions.ts'
import { type GuardedTask, isGuarded, refusalOf, submitGuarded } from './guarded-submit.ts'
import { commitShares, planShare, type Share } from './shared-submit.ts'

interface Submission extends GuardedTask {
  readonly bytes: Uint8Array
  readonly signal: AbortSignal | undefined
  /** True while the task is being written, so that its signal has no effect. */
  isSent: boolean
  readonly resolve: (id: string) => void
  readonly reject: (error: unknown) => void
}

/** Marks the tasks as being written or not, and returns them without those of aborted calls. */
function mark(batch: readonly Submission[], state: 'sent' | 'unsent'): Submission[] {
  for (const submission of batch) {
    submission.isSent = state === 'sent'
    if (submission.signal?.aborted) submission.reject(abortError(submission.signal))
  }
  return batch.filter(({ signal }) => !signal?.aborted)
}

/** The most tasks in a transaction. Those of ordered groups are not pipelined, and so hold more. */
const BATCH_TASKS = 64
const ORDERED_BATCH_TASKS = 1024
/** The same if some have conditions, which are read concurrently. */
const GUARDED_BATCH_TASKS = 256
const BATCH_BYTES: number = 512 * 1024

/** Removes and returns the first tasks of `pending`, as many as one transaction can add. */
function takeBatch(pending: Submission[], tasksMax: number): Submission[] {
  const ids = new Set<string>()
  let size = 0
  for (const { id, bytes } of pending) {
    size += bytes.length
    // A transaction that creates the same node twice always fails, so a repeated id starts a new
    // batch.
    if (ids.size === tasksMax || ids.has(id) || (ids.size > 0 && size > BATCH_BYTES)) break
    ids.add(id)
  }
  return pending.splice(0, ids.size)
}

/**
 * Adds tasks without files, so that those that are added together share transactions. Only the
 * tasks of ordered groups may have conditions, such as dependencies or a deduplication key. A task
 * is one znode, whose data is its *record*. The task's id and the call's identity are fixed before
 * the first write. So after a lost reply, a retry can recognize that its earlier write succeeded.
 */
export class Submitter {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #pending: Submission[] = []
  /** The unsent tasks of ordered groups. */
  #ordered: Submission[] = []
  /** The ordered groups that are writing on their own, each with the tasks that wait for that. */
  readonly #apart = new Map<string, Submission[]>()
  #isSendingOrdered = false

  constructor(context: QueueContext, paths: QueuePaths) {
    this.#context = context
    this.#paths = paths
  }

  /** Queues the task for the next `flush`, and settles like `submitGuarded`. */
  submit(
    { id, record, dedup, joinsSameId }: GuardedTask,
    { isOrdered, signal }: { readonly isOrdered: boolean; readonly signal: AbortSignal | undefined },
  ): Promise<string> {
    const list = isOrdered ? (this.#apart.get(record.group) ?? this.#ordered) : this.#pending
    let submission: Submission
    const stored = new Promise<string>((resolve, reject) => {
      const bytes = encodeRecord(record)
      submission = { id, record, dedup, joinsSameId, bytes, signal, isSent: !isOrdered, resolve, reject }
      list.push(submission)
    })
    if (signal === undefined) return stored
    const abort = (): void => {
      if (!submission.isSent) submission.reject(abortError(signal))
    }
    onAbort(signal, abort)
    return stored.finally(() => signal.removeEventListener('abort', abort))
  }

  /** Sends the tasks that were submitted since the last call. */
  flush(): void {
    while (this.#pending.length > 0) void this.#send(takeBatch(this.#pending, BATCH_TASKS))
    if (!this.#isSendingOrdered) void this.#sendOrdered()
  }

  /**
   * Sends one transaction at a time, because the next would overtake one that must be repeated. If
   * it is refused, its groups continue concurrently, so that a conflict delays only its own group.
   */
  async #sendOrdered(): Promise<void> {
    this.#isSendingOrdered = true
    while (this.#ordered.length > 0) {
      const isPlain = !this.#ordered.slice(0, ORDERED_BATCH_TASKS).some(isGuarded)
      const batch = takeBatch(this.#ordered, isPlain ? ORDERED_BATCH_TASKS : GUARDED_BATCH_TASKS)
      // A single task repeats its own write after a conflict, which must not delay other groups.
      const left = !isPlain && batch.length === 1 ? batch : await this.#tryTogether(batch)
      if (left.length > 0) this.#sendApart(left)
    }
    this.#isSendingOrdered = false
  }

  /**
   * Writes each group's tasks on their own. Its later tasks share transactions again after that.
   */
  #sendApart(tasks: readonly Submission[]): void {
    const byGroup = new Map<string, Submission[]>()
    for (const task of tasks) {
      const { group } = task.record
      const own = byGroup.get(group) ?? []
      own.push(task)
      byGroup.set(group, own)
    }
    for (const [group, own] of byGroup) {
      const later: Submission[] = []
      this.#apart.set(group, later)
      void this.#sendInOrder(own).then(() => {
        this.#apart.delete(group)
        for (const task of later) this.#ordered.push(task)
        if (!this.#isSendingOrdered) void this.#sendOrdered()
      })
    }
    const unsent = this.#ordered
    this.#ordered = []
    for (const task of unsent) (this.#apart.get(task.record.group) ?? this.#ordered).push(task)
  }

  /**
   * Writes tasks of one group, and settles their promises. A refused transaction is bisected, until
   * the task whose condition has failed is alone.
   */
  async #sendInOrder(tasks: readonly Submission[]): Promise<void> {
    const left = await this.#tryTogether(tasks)
    if (left.length === 0) return
    await this.#sendInOrder(left.splice(0, left.length >> 1))
    await this.#sendInOrder(left)
  }

  /** Settles the tasks' promises, or resolves with the tasks if their transaction is refused. */
  async #tryTogether(tasks: readonly Submission[]): Promise<Submission[]> {
    if (!tasks.some(isGuarded)) {
      await this.#send(mark(tasks, 'sent'))
      return []
    }
    const session = pinSession(this.#context)
    try {
      if (tasks.length === 1) {
        for (const task of mark(tasks, 'sent'))
          task.resolve(await submitGuarded(session, this.#paths, task, { signal: task.signal }))
      } else if (!(await this.#tryShared(session, tasks))) return mark(tasks, 'unsent')
    } catch (error) {
      for (const task of tasks) task.reject(error)
    }
    return []
  }

  /** Tries to add the tasks in one transaction. Resolves with true if that has settled them. */
  async #tryShared(session: QueueContext, tasks: readonly Submission[]): Promise<boolean> {
    const planned = await Promise.all(tasks.map((task) => planShare(session, this.#paths, task)))
    const sent = new Set(mark(tasks, 'sent'))
    const shares = planned.filter((_, at) => sent.has(tasks[at] as Submission))
    if (!(await commitShares(session, this.#paths, shares))) return false
    for (const [at, task] of [...sent].entries()) {
      const { outcome } = shares[at] as Share
      if ('id' in outcome) task.resolve(outcome.id)
      else task.reject(outcome.error)
    }
    return true
  }

  /**
   * Writes one batch without conditions, and settles its promises. If a parent znode is missing, it
   * recreates the queue's znodes and retries.
   */
  async #send(batch: Submission[]): Promise<void> {
    const { client } = this.#context
    let left: readonly Submission[] = batch
    let repairs = 0
    try {
      while (left.length > 0) {
        try {
          left = await this.#try(client, left)
        } catch (error) {
          if (failedOp(error)?.code !== 'NoNode' || ++repairs > REPAIRS_MAX) throw error
          await repairQueue(client, this.#paths)
        }
      }
      for (const submission of batch) submission.resolve(submission.id)
    } catch (error) {
      // This has no effect on tasks whose promises are settled.
      for (const submission of batch) submission.reject(error)
    }
  }

  /** Tries to add all tasks of `left` in one transaction. Resolves with those to try again. */
  async #try(client: ZnodeClient, left: readonly Submission[]): Promise<readonly Submission[]> {
    // Create the missing parent nodes (buckets). There is no need to wait, because a session's
    // requests are executed in order.
    needBuckets(
      client,
      left.map(({ id }) => this.#paths.record(id)),
    )
    try {
      await client.multi(left.map(({ id, bytes }) => transitions.submit(this.#paths, id, bytes)))
      return []
    } catch (error) {
      if (hasCode(error, 'ConnectionLoss')) {
        await untilConnected(client).catch(rethrowAsUncertain)
        return left
      }
      if (failedOp(error)?.code !== 'NodeExists') throw error
      return this.#withoutExisting(client, left)
    }
  }

  /**
   * Resolves with the tasks whose ids are free. The others are duplicates, or an earlier try has
   * added them and its reply was lost. All ids are read together, because after a reload most of
   * them may exist, and the error names only the first.
   */
  async #withoutExisting(client: ZnodeClient, left: readonly Submission[]): Promise<readonly Submission[]> {
    const existing = new Map<Submission, NodeData>()
    const nodes = left.map(({ id }) => this.#paths.record(id))
    await readNodes(client, nodes, (at, node) => {
      if (node !== null) existing.set(left[at] as Submission, node)
    })
    let isAdded = false
    for (const [submission, node] of existing) {
      const isOwn = isSameCall(readRecord(node.data), submission.record)
      isAdded ||= isOwn
      const refusal = isOwn ? null : await refusalOf(client, this.#paths, submission, node)
      if (refusal === null) submission.resolve(submission.id)
      else submission.reject(refusal)
    }
    // One task of ours shows that the whole transaction was applied, even if others are gone again.
    return isAdded ? [] : left.filter((one) => !existing.has(one))
  }
}
