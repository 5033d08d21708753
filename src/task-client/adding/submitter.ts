import { abortError, onAbort } from '../../client/abort.ts'
import { pinSession } from '../../client/retrying/across-sessions.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { encodeRecord } from '../../task-model/records/task-record.ts'
import * as transitions from '../../task-model/transitions.ts'
import { commitTasks } from './commit-tasks.ts'
import { type GuardedTask, isGuarded, joinSameId, submitGuarded } from './guarded-submit.ts'
import { commitShares, planShare } from './shared-submit.ts'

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
 * tasks of ordered groups may have conditions, such as dependencies or a deduplication key.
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
    for (const group of new Set(tasks.map(({ record }) => record.group))) {
      const own = tasks.filter(({ record }) => record.group === group)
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
        return []
      }
      const planned = await Promise.all(tasks.map((task) => planShare(session, this.#paths, task)))
      const sent = new Set(mark(tasks, 'sent'))
      const shares = planned.filter(({ task }) => sent.has(task))
      if (!(await commitShares(session.client, this.#paths, shares))) return mark(tasks, 'unsent')
      for (const { task, outcome } of shares) {
        if ('id' in outcome) task.resolve(outcome.id)
        else task.reject(outcome.error)
      }
    } catch (error) {
      for (const task of tasks) task.reject(error)
    }
    return []
  }

  /** Writes one batch without conditions, and settles its promises. */
  async #send(batch: readonly Submission[]): Promise<void> {
    const { client } = this.#context
    try {
      for (let left = batch; left.length > 0;) {
        const ops = left.map(({ id, bytes }) => transitions.submit(this.#paths, id, bytes))
        const refusal = await commitTasks(client, this.#paths, ops, left)
        if (refusal === null) break
        const { error, duplicates } = refusal
        if (error.code !== 'NodeExists') throw error
        for (const [task, node] of duplicates)
          await joinSameId(client, this.#paths, task, node).then(task.resolve, task.reject)
        left = left.filter((task) => !duplicates.has(task))
      }
      // The promises of duplicates are settled already, and keep their outcomes.
      for (const task of batch) task.resolve(task.id)
    } catch (error) {
      for (const task of batch) task.reject(error)
    }
  }
}
