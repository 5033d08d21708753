import { hasCode } from '../../base/errors.ts'
import { ZXID_NONE, type Zxid } from '../../base/zxid.ts'
import type { Op, Stat } from '../../client/api.ts'
import { randomFraction } from '../../recipes/context.ts'
import { sleep } from '../../recipes/deadline.ts'
import type { NodeData } from '../../recipes/nodes.ts'
import { sessionIsOver, untilAnswered, untilConnected } from '../../recipes/retry.ts'
import { readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import { leaseName, type QueuePaths, type TaskLease } from '../queue-paths.ts'
import { failureOf, isInstance } from '../records/failure.ts'
import { isTerminal, readRecord, type TaskRecord } from '../records/task-record.ts'
import { thisEdition } from '../records/unfit.ts'
import { NonRetryable, type RunEnd } from '../task-error.ts'
import type { Handler, TaskContext } from '../task-types.ts'
import * as transitions from '../transitions.ts'
import { failedOp } from '../transitions.ts'
import { fromJsonPart, fromValue, toValue } from '../values/value.ts'
import { handlerContext } from './handler-context.ts'
import type { Offer } from './offer.ts'
import type { BegunRun } from './own-runs.ts'
import type { QuickTasks } from './quick-tasks.ts'
import { RunEnding, runEnded } from './run-ending.ts'
import { RunJournal } from './run-journal.ts'
import { GivenBackError, isLoadFailure, UnfitError } from './unfit-error.ts'
import type { WorkerPool } from './worker-pool.ts'
import { GIVEN_BACK, type Outcome, writeOutcome } from './write-outcome.ts'

/** What a run needs to know. */
export interface RunPlan {
  readonly lease: TaskLease
  /**
   * The czxid of the lease, if the watch has reported its creation; else 0, and the run reads it.
   */
  readonly leaseZxid: Zxid
  /** The task's record, if that event has brought it. Else the run reads it. */
  readonly task: NodeData | undefined
  /** The run has begun already, before its task was added. */
  readonly begun: BegunRun | undefined
  readonly quick: QuickTasks
  /**
   * The handler of a task's name, wrapped so that schemas are checked, and files are fetched and
   * stored.
   */
  readonly handlerOf: (name: string) => Handler<unknown, unknown> | null
  readonly valueBytesMax: number
  /** The Web Workers that run the handlers; null: the page does. */
  readonly pool: WorkerPool | null
  readonly offer: Offer
  /** Resolves when the worker's node says what `offer` does. */
  readonly isOffered: () => Promise<void>
  /** Null, or, since the page has begun to navigate, a promise that resolves when it has stayed. */
  readonly leaving: () => Promise<void> | null
  /**
   * Is the worker closing? A run also ends with `Closing` if its page is hidden or frozen, and then
   * the worker continues later.
   */
  readonly isClosing: () => boolean
}

/**
 * Milliseconds that a handler has to end after its signal has aborted, before it counts as one that
 * ignores it. A Web Worker is terminated within this time.
 */
const HANDLER_GRACE = 300

/** The input and the checkpoint. Throws UnfitError if this build cannot read them. */
function readParts(record: TaskRecord): { readonly input: unknown; readonly checkpoint: unknown } {
  try {
    return { input: fromValue(record.value), checkpoint: fromJsonPart(record.checkpoint) }
  } catch (error) {
    throw new UnfitError(`its release cannot read the input or the checkpoint: ${failureOf(error).message}`)
  }
}

/**
 * One attempt at a task: reads the record, runs the handler, and commits the outcome in the
 * transaction that deletes the lease.
 */
export class TaskRun {
  readonly lease: TaskLease
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #plan: RunPlan
  readonly #path: string
  readonly #ending: RunEnding
  /**
   * The lease is gone. The dispatcher may have taken it away because the run had timed out or the
   * task had expired. Then it assigns this worker no tasks until the worker writes its node.
   */
  wasLeaseTaken = false
  /** The outcome is being committed, which deletes the lease. */
  isSettling = false

  constructor(context: QueueContext, paths: QueuePaths, plan: RunPlan) {
    this.#context = context
    this.#paths = paths
    this.#plan = plan
    this.lease = plan.lease
    this.#path = paths.lease(plan.lease.wid, plan.lease.id, plan.lease.attempt)
    this.#ending = new RunEnding(context.clock, () => plan.offer.patience)
  }

  /** See RunEnding. */
  end(code: RunEnd): void {
    this.#ending.end(code)
  }

  /**
   * Resolves when this run has nothing more to write, or if the session ends. Without room or
   * permission to write the outcome it tries again and again; it rejects only if the worker closes
   * and the task cannot be given back, and after other errors.
   */
  async run(): Promise<void> {
    try {
      await this.#run()
    } catch (error) {
      if (!sessionIsOver(error)) throw error
      this.end('LeaseLost')
    }
  }

  async #run(): Promise<void> {
    const { client } = this.#context
    const { leaseZxid, task: brought, isClosing } = this.#plan
    const [lease, task] = await Promise.all([
      leaseZxid > ZXID_NONE ? { stat: { czxid: leaseZxid, version: 0 } } : readNode(client, this.#path),
      brought ?? readNode(client, this.#paths.record(this.lease.id)),
    ])
    if (lease === null) return this.#loseLease()
    const record = readRecord(task?.data ?? null)
    if (task === null || record === null || isTerminal(record)) return this.#dropLease()
    const journal = new RunJournal(this.#context.clock, record, () => this.#report(journal))
    const outcome = await this.#handle(record, lease.stat, journal)
    await journal.stop()
    if (outcome === null) return
    const left = await writeOutcome(this.#context, this.#paths, outcome, {
      lease: this.lease,
      record,
      version: task.stat.version,
      journal,
      isClosing,
      failure: (error) => this.#failure(error),
      onSettling: (isSettling) => {
        this.isSettling = isSettling
      },
      mustGiveBack: () => this.#ending.ended === 'Closing',
    })
    if (left === 'lease lost') this.#loseLease()
    else if (left === 'task ended') await this.#dropLease()
    // The signal aborts for whatever the handler has left running.
    else this.end('LeaseLost')
  }

  /**
   * Writes what the handler has reported so far into the record, if this run still has its lease.
   */
  async #report(journal: RunJournal): Promise<void> {
    const { client } = this.#context
    for (;;) {
      const task = await readNode(client, this.#paths.record(this.lease.id))
      const record = readRecord(task?.data ?? null)
      const { aborted } = this.#ending
      if (aborted !== null || task === null || record === null || isTerminal(record)) {
        throw aborted === null ? runEnded('Cancelled') : this.#ending.signal.reason
      }
      try {
        await client.multi(transitions.report(this.#paths, this.lease, task.stat.version, journal.into(record)))
        return
      } catch (error) {
        const refused = failedOp(error)
        if (refused?.index === 0) throw runEnded('LeaseLost')
        if (hasCode(error, 'ConnectionLoss')) await untilConnected(client)
        else if (refused?.code !== 'BadVersion') throw error
      }
    }
  }

  async #handle(
    record: TaskRecord,
    lease: Pick<Stat, 'czxid' | 'version'>,
    journal: RunJournal,
  ): Promise<Outcome | null> {
    const ending = this.#ending
    if (ending.ended !== null) return this.#outcomeOf(ending.ended)
    const also: Op[] = []
    const context = handlerContext(this.lease, this.#path, lease, ending, journal, also)
    const handling = this.#call(record, context, also)
    const ended = await Promise.race([handling, ending.interrupted])
    ending.stopTimer()
    if (typeof ended !== 'string') return ended
    if (ending.isHandling) await this.#leaveHandler(ended, handling)
    return this.#outcomeOf(ended)
  }

  #outcomeOf(ended: RunEnd): Outcome | null {
    if (ended === 'LeaseLost') {
      this.wasLeaseTaken = true
      return null
    }
    return ended === 'Closing' ? GIVEN_BACK : this.#failure(runEnded(ended))
  }

  /**
   * The handler has not ended, although its signal has aborted. If it does not end soon, it keeps
   * its slot.
   */
  async #leaveHandler(ended: RunEnd, handling: Promise<unknown>): Promise<void> {
    const { offer, isOffered } = this.#plan
    if (ended === 'Cancelled') return offer.giveUp(this.lease.id, handling)
    const keepSlot = async (): Promise<void> => {
      await Promise.race([handling, sleep(this.#context.clock, HANDLER_GRACE)])
      if (this.#ending.isHandling) offer.keepSlot(this.lease.id, handling)
    }
    const kept = keepSlot()
    // A page that closes or freezes must give back the task immediately.
    if (ended === 'Closing') return
    await kept
    // Otherwise the dispatcher would give the slot to the next task.
    if (this.#ending.isHandling) await isOffered()
  }

  /** Never rejects. */
  async #call(record: TaskRecord, context: Omit<TaskContext, 'checkpoint'>, also: readonly Op[]): Promise<Outcome> {
    const { handlerOf, pool, valueBytesMax } = this.#plan
    const { id, attempt } = this.lease
    let release = (): void => {}
    try {
      const handler = handlerOf(record.name)
      if (handler === null) throw new UnfitError(`it has no handler for ${record.name}`)
      const { input, checkpoint } = readParts(record)
      if (pool) {
        release = await pool.take(id, attempt, record.timeout > 0)
        if (this.#ending.aborted !== null) throw new GivenBackError()
      }
      if (record.timeout > 0) this.#ending.limit(record.timeout)
      this.#ending.isHandling = true
      const { begun, quick } = this.#plan
      const whole = Object.assign(context, { checkpoint })
      const since = this.#context.clock.now()
      const running = (async () => (begun === undefined ? handler(input, whole) : begun.goOn(whole)))()
      if (begun === undefined && !pool) void quick.began(record.name, this.#context.clock.now() - since, running)
      const output = await running
      const value = toValue('result', output, valueBytesMax)
      return { record: (before) => transitions.doneRecord(before, this.#by, value), also: [...also], isResult: true }
    } catch (error) {
      return await this.#outcomeOfError(error, record)
    } finally {
      this.#ending.isHandling = false
      release()
    }
  }

  /** Blames the task only for what its handler has done with its input. */
  async #outcomeOfError(error: unknown, record: TaskRecord): Promise<Outcome> {
    this.#ending.isHandling = false
    this.#ending.stopTimer()
    const { offer, isOffered } = this.#plan
    const { wid } = this.lease
    let unfit = isInstance(error, UnfitError) ? error : null
    const failure = failureOf(error)
    if (unfit === null && isLoadFailure(failure, record.value)) {
      unfit = new UnfitError(`its code could not be loaded: ${failure.message}`, true)
    }
    if (unfit === null && !isInstance(error, GivenBackError)) {
      await this.#untilPageStays()
      return this.#failure(error)
    }
    const worker = unfit?.isForNow ? thisEdition(wid, offer) : wid
    if (unfit?.isForNow) offer.unfitForNow()
    // The worker may have fewer slots now. Otherwise the dispatcher would give them to other tasks.
    await isOffered()
    if (unfit === null) return GIVEN_BACK
    const { message: why } = unfit
    return { ...GIVEN_BACK, record: (before) => transitions.unfitRecord(before, { worker, why }) }
  }

  /**
   * Browsers end a page's requests as soon as it begins to navigate, and then handlers fail. If the
   * page goes, this never resolves, and the task is given back. So it is if the page only freezes.
   */
  async #untilPageStays(): Promise<void> {
    const staying = this.#plan.leaving()
    if (staying === null) return
    // Later the dispatcher would end the attempt, and blame the worker.
    const { left } = this.#ending
    await (left < Number.POSITIVE_INFINITY ? Promise.race([staying, sleep(this.#context.clock, left)]) : staying)
  }

  get #by(): string {
    return `${this.lease.wid}/${leaseName(this.lease.id, this.lease.attempt)}`
  }

  #failure(error: unknown): Outcome {
    const failure = failureOf(error)
    const final = isInstance(error, NonRetryable) || failure.name === 'NonRetryable'
    const random = randomFraction(this.#context.random)
    return {
      record: (before) => transitions.failedRecord(before, this.#by, failure, final, random),
      also: [],
      isResult: false,
    }
  }

  #loseLease(): void {
    this.wasLeaseTaken = true
    this.end('LeaseLost')
  }

  /** The task has ended otherwise. Only the lease is left to delete. */
  async #dropLease(): Promise<void> {
    const { client } = this.#context
    this.end('Cancelled')
    try {
      await untilAnswered(client, () => client.multi(transitions.dropLease(this.#paths, this.lease)))
    } catch (error) {
      if (!hasCode(error, 'NoNode')) throw error
      // The transaction that has ended the task has also deleted the lease.
      this.wasLeaseTaken = true
    }
  }
}
