import { KeeperError } from '../../base/errors.ts'
import type { Op } from '../../client/api.ts'
import type { QueueContext } from '../queue-context.ts'
import { leaseName, type QueuePaths } from '../queue-paths.ts'
import type { TaskRecord } from '../records/task-record.ts'
import type { Handler, TaskContext } from '../task-types.ts'
import { doneRecord } from '../transitions.ts'
import { fromValue, toValue } from '../values/value.ts'
import { type QuickTasks, settlesImmediately } from './quick-tasks.ts'
import { RunRight } from './run-right.ts'
import { GivenBackError } from './unfit-error.ts'

/** What a worker needs to run tasks of its own page. */
export interface OwnRunsPlan {
  /** Null: there is none, or it needs what only a lease gives. */
  readonly quickHandlerOf: (name: string) => Handler<unknown, unknown> | null
  readonly quick: QuickTasks
  readonly valueBytesMax: number
  /** Has the worker a free slot, and may it begin a run now? */
  readonly isFree: () => boolean
}

/** What is to be committed together with a task whose run goes on. */
export interface LeaseToAdd {
  readonly fence: Op
  readonly lease: Op
}

/** A run that has begun before its task was added. */
export interface BegunRun {
  /** The handler's result. From now on the handler can use all of its context. */
  goOn(context: TaskContext): Promise<unknown>
}

/**
 * Runs tasks that this page is about to add. If a handler ends without waiting for anything, the
 * task and its result are one write. If it does not, the page adds the task together with a lease
 * for this run, which then goes on like any other.
 *
 * If the page dies before that write, the handler has run for a task that was never added. `add`
 * had not resolved, so the caller does not count on the task.
 */
export class OwnRuns {
  readonly right: RunRight
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #wid: string
  readonly #plan: OwnRunsPlan
  /** Runs that go on, until they have their lease, by task. */
  readonly #begun = new Map<string, BegunRun>()
  readonly #adding = new Set<Promise<unknown>>()

  constructor(context: QueueContext, paths: QueuePaths, wid: string, plan: OwnRunsPlan) {
    this.#context = context
    this.#paths = paths
    this.#wid = wid
    this.#plan = plan
    this.right = new RunRight(context, paths, wid)
  }

  /** Does this worker do such tasks quickly enough, and has it a free slot? */
  may(name: string): boolean {
    const { quick, quickHandlerOf, isFree } = this.#plan
    return quick.has(name) && isFree() && quickHandlerOf(name) !== null
  }

  /**
   * Runs the task if it may. Gives the record to add, if the task is done; or the lease of the run,
   * which goes on: the task is to be added with it by `addWith`; or
   * null: the task is to be added as usual. Never rejects.
   */
  async run(id: string, record: TaskRecord): Promise<TaskRecord | LeaseToAdd | null> {
    const { quick, quickHandlerOf, isFree } = this.#plan
    const { name } = record
    await this.right.obtain()
    const handler = quickHandlerOf(name)
    // Of hundreds that are added at once, the first may show that such tasks are quick no more.
    if (handler === null || !quick.has(name)) return null
    // Nothing may come between this look at the right and the handler.
    if (!isFree() || !this.right.isThere) return null
    const began = this.#context.clock.now()
    const late = lateContext(id, this.#wid)
    const handling = (async () => handler(fromValue(record.value), late.context))()
    const took = this.#context.clock.now() - began
    const done = (await settlesImmediately(handling)) ? this.#doneRecord(id, record, await handling) : null
    if (late.isMissed() || done === null || took > SLOW_MS) quick.surprised(name, late.isMissed())
    else quick.endedAtOnce(name, took)
    if (late.isMissed()) return null
    if (done !== null) return done
    const goOn = async (context: TaskContext): Promise<unknown> => {
      late.give(context)
      const [ended] = await Promise.allSettled([handling])
      // It has asked before it had its lease. Whatever it made of that error, the task runs again.
      if (late.isMissed()) throw new GivenBackError()
      if (ended.status === 'rejected') throw ended.reason
      return ended.value
    }
    this.#begun.set(id, { goOn })
    return { fence: this.right.fence, lease: { op: 'create', path: this.#paths.lease(this.#wid, id, 0) } }
  }

  /** Null: the result cannot be written. The run that goes on with a lease says why. */
  #doneRecord(id: string, record: TaskRecord, output: unknown): TaskRecord | null {
    try {
      const value = toValue('result', output, this.#plan.valueBytesMax)
      return doneRecord(record, `${this.#wid}/${leaseName(id, 0)}`, value)
    } catch {
      return null
    }
  }

  /** Adds a task with the lease of its run. Rejects if that fails; then the run has no lease. */
  async addWith(id: string, add: () => Promise<unknown>): Promise<void> {
    const adding = add()
    this.#adding.add(adding)
    try {
      await adding
    } catch (error) {
      this.#begun.delete(id)
      throw error
    } finally {
      this.#adding.delete(adding)
    }
  }

  /** The run of this task that has begun already, for the lease that it has got now. */
  take(id: string): BegunRun | undefined {
    const begun = this.#begun.get(id)
    this.#begun.delete(id)
    return begun
  }

  /** How many runs go on and have no lease yet. */
  get size(): number {
    return this.#begun.size
  }

  /** The worker closes: resolves when each run has its lease, and the right is given back. */
  async end(): Promise<void> {
    await Promise.allSettled(this.#adding)
    await this.right.end()
  }
}

/** A handler that has held up the page for so many milliseconds was not quick. */
const SLOW_MS = 5

/**
 * The context of a run without a lease. What needs one throws until `give` was called, and then
 * `isMissed` says that the handler has asked too early.
 */
function lateContext(id: string, wid: string) {
  let given: TaskContext | null = null
  let isMissed = false
  const whole = (): TaskContext => {
    if (given !== null) return given
    isMissed = true
    throw new KeeperError('RuntimeInconsistency', 'this run has no lease yet; the task runs again with one')
  }
  const context: TaskContext = {
    id,
    attempt: 0,
    worker: wid,
    checkpoint: undefined,
    get signal() {
      return whole().signal
    },
    get token() {
      return whole().token
    },
    guard: () => whole().guard(),
    saveCheckpoint: (state) => whole().saveCheckpoint(state),
    progress: (value) => whole().progress(value),
    log: (line) => whole().log(line),
    alsoCommit: (ops) => whole().alsoCommit(ops),
  }
  const give = (real: TaskContext): void => {
    given = real
  }
  return { context, give, isMissed: () => isMissed }
}
