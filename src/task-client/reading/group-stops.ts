// Ends the application's waits for tasks and jobs that a failure in an ordered group has stopped,
// or warns of those that continue. All waits for one queue share a timer, and read nothing while no
// group can have stopped.

import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { warnOnce } from '../../client/known-options.ts'
import { pinSession } from '../../client/retrying/across-sessions.ts'
import { untilTrue, type Watch } from '../../client/retrying/node-change.ts'
import { dataOrNull } from '../../client/retrying/nodes.ts'
import { scopeOf } from '../../client/scope.ts'
import { getOrAdd } from '../../task-model/get-or-add.ts'
import { readTask } from '../../task-model/known-tasks.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import { leasesOf } from '../../task-model/queue-facts.ts'
import { QueuePaths } from '../../task-model/queue-paths.ts'
import { hasGroupWith } from '../../task-model/records/group-limits.ts'
import type { TaskRecord } from '../../task-model/records/task-record.ts'
import { noteDue, type ReportContext } from '../../task-model/report-basis.ts'
import type { TaskFacts } from '../../task-model/task-facts.ts'
import { failedError } from './failed-error.ts'
import { ReportFacts, stopReason } from './task-report.ts'
import { LONG_PAUSE, watchReading } from './watch-reading.ts'

/**
 * A wait is not examined during its first milliseconds. Most waits end before, and a `retry` or
 * `delete` that was called just before the wait has taken effect by then.
 */
const PATIENCE = 1000

interface Wait {
  readonly queue: string
  /** The stored id of the task, or of the job's head. Null stands for all tasks of the queue. */
  readonly id: string | null
  /** `reason` names the failed task and the remedy. */
  readonly onStopped: (error: Error, reason: string) => void
}

const watchers = (): Map<string, StopWatcher> => new Map()

/** Notes a wait within the current session, until the result is disposed of. */
export function watchForStop(context: QueueContext, wait: Wait): Disposable {
  const byQueue = scopeOf(context.client).part(watchers)
  const watcher = getOrAdd(byQueue, wait.queue, () => new StopWatcher(pinSession(context), wait.queue))
  watcher.add(wait)
  return {
    [Symbol.dispose]: () => {
      if (!watcher.waits.delete(wait) || watcher.waits.size > 0) return
      watcher.close()
      byQueue.delete(wait.queue)
    },
  }
}

/** Like `watchForStop`, for a `call` that continues to wait. It warns of the first stop. */
export function warnOfStop(context: QueueContext, call: string, { queue, id }: Pick<Wait, 'queue' | 'id'>): Disposable {
  const onStopped = (_: Error, reason: string): void => {
    warnOnce(`${call} continues to wait for a task of the queue ${queue}, because ${reason}`)
    watch[Symbol.dispose]()
  }
  const watch = watchForStop(context, { queue, id, onStopped })
  return watch
}

class StopWatcher {
  /** The waits, each with the time from which it is examined. */
  readonly waits = new Map<Wait, number>()
  readonly #context: QueueContext
  close: () => void
  /** Repeats the latest reading. */
  #readAgain: (() => void) | undefined

  constructor(context: QueueContext, queue: string) {
    this.#context = context
    this.close = context.clock.after(PATIENCE, () => {
      const stop = new AbortController()
      this.close = () => stop.abort()
      // It rejects when the waits or their session have ended.
      this.#watch(new QueuePaths(queue), stop.signal).catch(swallow())
    })
  }

  add(wait: Wait): void {
    this.waits.set(wait, this.#context.clock.now() + PATIENCE)
    this.#readAgain?.()
  }

  async #watch(paths: QueuePaths, signal: AbortSignal): Promise<void> {
    const context = this.#context
    const read = (session: ReportContext): Promise<boolean> => this.#examine(session, paths)
    const reading = { read, pause: LONG_PAUSE, pauseAfter: () => LONG_PAUSE, signal }
    const mayHaveStopped = async (watch: Watch): Promise<boolean> => {
      await dataOrNull(context.client, paths.root, { watch })
      if (!(await canStop(new ReportFacts(context, paths)))) return false
      return (await context.client.getChildren(paths.dead, { watch })).children.length > 0
    }
    for (;;) {
      await untilTrue(context.client, mayHaveStopped, signal)
      for await (const mustContinue of watchReading(context, paths, reading)) if (!mustContinue) break
    }
  }

  /** Ends the waits that are stopped. Resolves with false if no group can have stopped. */
  async #examine(session: ReportContext, paths: QueuePaths): Promise<boolean> {
    const { client, clock, basis } = session
    this.#readAgain = basis?.onOutdated
    const now = clock.now()
    const facts = new ReportFacts(session, paths)
    if (!(await canStop(facts)) || !(await readNode(client, paths.dead))?.stat.numChildren) return false
    // A run may start or end while the index is read, so the leases are read before and after.
    const before = await leasesOf(client, paths)
    const blockers = await facts.blockers()
    const leases = new Map([...before, ...(await leasesOf(client, paths))])
    const records = new Map<TaskFacts, TaskRecord | undefined>()
    for (const [wait, due] of [...this.waits]) {
      noteDue(session, due, now)
      const id = due > now ? undefined : (wait.id ?? blockers.findStopped(leases))
      if (id === undefined) continue
      const failed = blockers.stopOf(id, leases)
      const next = blockers.nextOf(id)
      if (failed === null || next === undefined) continue
      if (!records.has(failed)) records.set(failed, (await readTask(client, paths, failed.id))?.record)
      const record = records.get(failed)
      if (record?.state !== 'failed') continue
      const reason = stopReason(blockers, next, failed, record)
      const cause = failedError(failed.id, record)
      // A job's loop throws the error of the job's first failed item, whether or not that stops it.
      if (failed.job === id) cause.message += `; ${reason}`
      const waiter = next.id === id ? 'task' : 'job'
      wait.onStopped(
        failed.job === id
          ? cause
          : new KeeperError('GroupStopped', `the ${waiter} ${id} cannot continue, because ${reason}`, { cause }),
        reason,
      )
    }
    return true
  }
}

const canStop = async (facts: ReportFacts): Promise<boolean> => hasGroupWith(await facts.config(), 'stopOnFailure')
