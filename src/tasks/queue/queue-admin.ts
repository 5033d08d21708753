import { hasCode } from '../../base/errors.ts'
import { Opaque } from '../../base/opaque.ts'
import { checkWait, SIGNAL } from '../../recipes/arguments.ts'
import { type WaitOptions, waitSignal } from '../../recipes/deadline.ts'
import { untilChange } from '../../recipes/node-change.ts'
import { childrenOf, readNodes } from '../../recipes/nodes.ts'
import { untilAnswered } from '../../recipes/retry.ts'
import type { QueueStats } from '../dispatcher/state.ts'
import { checkInteger } from '../names.ts'
import { ensureQueue, readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import type { QueuePaths } from '../queue-paths.ts'
import {
  type ConfigChange,
  checkChange,
  checkConfig,
  encodeConfig,
  hasLimits,
  type QueueConfig,
  readConfig,
} from '../records/queue-config.ts'
import { replacedBy } from '../records/replaced.ts'
import { readRecord, type TaskFailure, type TaskRecord } from '../records/task-record.ts'
import type { TaskReport } from '../task-types.ts'
import { untilRightsEnd } from '../worker/run-right.ts'
import { publishedIn, readStats } from './capacity.ts'
import { deleteQueue } from './delete-queue.ts'
import { eventTargetOf, type QueueEventTarget } from './queue-event-target.ts'
import { type QueueEvent, queueEvents } from './queue-events.ts'
import { dropSchedule, type ScheduleInfo, schedulesOf } from './schedules.ts'
import { StoredTask } from './task-handle.ts'
import { listTasks, readTasks } from './task-list.ts'
import { checkQuery, type TaskQuery } from './task-query.ts'

/** A task that has failed for good. Its input is kept, so that it can be tried again. */
export interface DeadLetter {
  readonly id: string
  readonly name: string
  readonly failure: TaskFailure
}

/** For a failed record that says nothing about its failure. */
const NO_FAILURE: TaskFailure = { name: 'Error', message: '' }

/** What concerns a queue as a whole. Changes hold for all pages. */
export abstract class QueueAdmin extends Opaque {
  readonly name: string
  readonly #context: QueueContext
  readonly #paths: QueuePaths

  /** @internal */
  constructor(context: QueueContext, paths: QueuePaths) {
    super()
    this.name = paths.name
    this.#context = context
    this.#paths = paths
  }

  /** The queue's limits as they are now. */
  async config(): Promise<QueueConfig> {
    const { client } = this.#context
    return readConfig((await readNode(client, this.#paths.root))?.data ?? null)
  }

  /**
   * Changes the given limits, and leaves the others. `undefined` removes a limit. `rate`,
   * `eachGroup` and `groups` are each replaced as a whole. Resolves with all limits. Rejects with
   * BadArguments, which names what is wrong.
   */
  async configure(change: ConfigChange): Promise<QueueConfig> {
    checkChange(change)
    const { client } = this.#context
    await ensureQueue(client, this.#paths)
    for (;;) {
      const { data, stat } = await untilAnswered(client, () => client.getData(this.#paths.root))
      const given = Object.entries({ ...readConfig(data), ...change }).filter(([, value]) => value !== undefined)
      const next = checkConfig(Object.fromEntries(given))
      try {
        const { version } = stat
        // After a lost reply the write is repeated. If the first one was applied, it has raised the
        // version, so the second one is refused, and the loop writes the same again.
        const write = () => client.setData(this.#paths.root, encodeConfig(next), { version })
        const { mzxid } = await untilAnswered(client, write)
        if (hasLimits(next)) await untilRightsEnd(this.#context, this.#paths, mzxid)
        return next
      } catch (error) {
        if (!hasCode(error, 'BadVersion')) throw error
      }
    }
  }

  /** No task is started on any page until `resume`. Running tasks go on. */
  async pause(): Promise<void> {
    await this.configure({ paused: true })
  }

  /** Ends a pause: waiting tasks are given to workers again. */
  async resume(): Promise<void> {
    await this.configure({ paused: undefined })
  }

  /**
   * How many tasks are in each state, and what the workers can take, as of about the last second.
   * Ended tasks are counted as long as the queue keeps them.
   */
  async stats(): Promise<QueueStats> {
    return (await readStats(this.#context, this.#paths)).stats
  }

  /**
   * Resolves when the queue has no open task. All tasks that were added before the call are taken
   * into account. Rejects with Timeout, Aborted, SessionExpired or Closed.
   */
  async drained(options: WaitOptions = {}): Promise<void> {
    const { client, clock } = this.#context
    using wait = waitSignal(clock, options)
    await ensureQueue(client, this.#paths, wait.signal)
    // A write of `poke` asks the dispatcher for new statistics. Those whose `upTo` is at least the
    // zxid of this write count all tasks that were added before it.
    const { mzxid } = await untilAnswered(client, (call) => client.setData(this.#paths.poke, null, call), wait.signal)
    for (let empty = false; !empty; ) {
      await untilChange(
        client,
        async (watch) => {
          const { upTo, stats } = publishedIn(await client.getData(this.#paths.stat, { watch }))
          empty = upTo >= mzxid && stats.waiting + stats.delayed + stats.blocked + stats.running === 0
          return !empty
        },
        wait.signal,
      )
    }
  }

  /**
   * Reports of the queue's tasks, in no order: of all, or of those that the query selects. It reads
   * only as far as the caller does, so that a few tasks of a long queue cost a few reads. A task
   * that is added or deleted meanwhile may be missing. Ends by `break`. Throws Aborted if `signal`
   * aborts, the reason if the session ends, and BadArguments if the query is wrong.
   */
  tasks(query: TaskQuery = {}): AsyncGenerator<TaskReport, void, undefined> {
    return listTasks(this.#context, this.#paths, checkQuery(query))
  }

  /**
   * Every change of a task from now on. Ends by `break`. Throws Aborted if `signal` aborts, or why
   * there is no further session, if the keeper is closed for example.
   */
  events(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<QueueEvent, void, undefined> {
    return queueEvents(this.#context, this.#paths, checkWait(options, SIGNAL).signal)
  }

  /**
   * The same changes for `addEventListener`. Their types are `waiting`, `progress`, `done`,
   * `failed`, `cancelled`, `collected` and `resync`, and `end` when no more will come.
   */
  listen(options: { readonly signal?: AbortSignal } = {}): QueueEventTarget {
    return eventTargetOf(this.events(options), options.signal)
  }

  /** Tasks that have failed for good, the latest first, at most `max` (default 100). */
  async deadLetters(max = 100): Promise<readonly DeadLetter[]> {
    checkInteger('max', max, 0, Number.MAX_SAFE_INTEGER)
    const ids = await childrenOf(this.#context.client, this.#paths.dead)
    const tasks = await readTasks(this.#context, this.#paths, ids)
    const letters = tasks.filter(({ record }) => record.state === 'failed')
    letters.sort((a, b) => b.stat.mzxid - a.stat.mzxid)
    return letters
      .slice(0, max)
      .map(({ id, record: { name, failure } }) => ({ id, name, failure: failure ?? NO_FAILURE }))
  }

  /**
   * Retries the tasks that have failed for good, and resolves with the number of those retried.
   * Each waits for those tasks of its `after` that are among them. Of several with one
   * deduplication key only the latest is retried, and none while another task has the key, or after
   * one has replaced it. The others stay as they are, and so do tasks that would fail with them.
   */
  async retryDeadLetters(): Promise<number> {
    const letters = await this.#failed()
    const latest = new Map(letters.map(({ id, record }) => [record.dedup, id]))
    const outcomes = new Map<string, Promise<RetryOutcome>>()
    for (const { id, record } of letters) {
      const isLatest = record.dedup === '' || (latest.get(record.dedup) === id && replacedBy(record) === null)
      // The letters are sorted by age, and a task is older than those that wait for it. So the
      // outcomes of the tasks in `after` are in the map already, and none of them waits for this
      // one.
      const before = record.after.flatMap((other) => {
        const outcome = outcomes.get(other)
        return outcome === undefined ? [] : [outcome.then((known) => ({ other, stays: known === 'stays' }))]
      })
      const retrying = Promise.all(before).then((known) => {
        const fails = record.onDepFail === 'fail' && known.some(({ stays }) => stays)
        return fails || !isLatest ? 'stays' : this.#retryLetter(id, new Set(known.map(({ other }) => other)))
      })
      outcomes.set(id, retrying)
    }
    return (await Promise.all(outcomes.values())).filter((outcome) => outcome === 'retried').length
  }

  /** The failed tasks, without their inputs, the oldest first. */
  async #failed(): Promise<readonly Letter[]> {
    const { client } = this.#context
    const ids = await childrenOf(client, this.#paths.dead)
    const letters = new Map<string, Letter>()
    const nodes = ids.map((id) => this.#paths.record(id))
    await readNodes(client, nodes, (at, node) => {
      const id = ids[at] as string
      const record = readRecord(node?.data ?? null)
      if (node === null || record?.state !== 'failed') return
      const { after, onDepFail, dedup, requires } = record
      letters.set(id, { id, czxid: node.stat.czxid, record: { after, onDepFail, dedup, requires } })
    })
    return [...letters.values()].sort((a, b) => a.czxid - b.czxid)
  }

  async #retryLetter(id: string, others: ReadonlySet<string>): Promise<RetryOutcome> {
    try {
      return (await new StoredTask(this.#context, this.#paths, id).retryWith(others)) ? 'retried' : 'gone'
    } catch (error) {
      if (hasCode(error, 'NoNode')) return 'gone'
      if (hasCode(error, 'NodeExists')) return 'stays'
      throw error
    }
  }

  /**
   * Deletes the queue: its tasks and their results, its schedules and its limits. Tasks that are
   * added later make a new one. False: there was none. Rejects with NotEmpty while a page has a
   * worker of this queue, which must be closed first: the message names those that are open.
   */
  delete(): Promise<boolean> {
    return deleteQueue(this.#context, this.#paths)
  }

  /** All schedules of this queue, with their next times. */
  schedules(): Promise<readonly ScheduleInfo[]> {
    return schedulesOf(this.#context, this.#paths)
  }

  /** Deletes a schedule. The tasks that it has added stay. False: there was none with this id. */
  unschedule(id: string): Promise<boolean> {
    return dropSchedule(this.#context, this.#paths, id)
  }
}

interface Letter {
  readonly id: string
  readonly czxid: number
  readonly record: Pick<TaskRecord, 'after' | 'onDepFail' | 'dedup' | 'requires'>
}

/**
 * `stays`: the task is still a dead letter. `gone`: another page has retried it, or the queue has
 * deleted it.
 */
type RetryOutcome = 'retried' | 'stays' | 'gone'
