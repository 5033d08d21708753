// Keeps a `map` call from yielding the results of another call with its id. `map` resolves before
// an iterator has been compared, and before a call that is still adding has stored all its inputs.
import { swallow } from '../../base/debug.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'
import { unlessAborted } from '../../client/abort.ts'
import { repeatable } from '../../client/retrying/after-stop.ts'
import { limitConcurrency } from '../../files/limit-concurrency.ts'
import { sleep, waitSignal } from '../../recipes/deadline.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { JobIncompleteError, TaskError } from '../../task-model/task-error.ts'
import { compareTasks } from './compare-inputs.ts'
import type { Gate, Opening, Results } from './job.ts'
import { JobTracker } from './job-tracker.ts'
import type { JobPlan } from './job-writer.ts'
import { includes, type Span, spanOf, union } from './spans.ts'

/**
 * How long a loop with `wait: false`, or the `add` of a dependent task, waits for the next input to
 * compare, in milliseconds.
 */
const INPUT_WITHIN = 30_000
/** How often such an `add` compares what another call has stored meanwhile, in milliseconds. */
const COMPARE_EVERY = INPUT_WITHIN / 6

function resultsHeldBack(id: string): KeeperError {
  const message = `The results of the job ${id} are held back until this call's inputs have been compared with the stored ones, and none was read for ${INPUT_WITHIN / 1000} s. Read again later, or get the stored job with queue.job(id)`
  return new KeeperError('Timeout', message)
}

function dependentRefused(id: string): KeeperError {
  const message = `The task was not added, because the inputs of the job ${id} in its after must first be compared with those of an earlier map call, and no further one could be compared for ${INPUT_WITHIN / 1000} s. Await job.added first, or put job.id into after to accept the stored job whatever its inputs`
  return new KeeperError('Timeout', message, { path: 'after' })
}

/**
 * The gate is open while all stored inputs are known to be those of the call: it has created the
 * job, or compared it under the job's lock. While another call is adding, which may never end, the
 * gate itself compares the tasks that have been stored so far.
 */
export class ResultGate implements Gate {
  readonly #context: QueueContext
  readonly #paths: QueuePaths
  readonly #plan: JobPlan
  readonly #opening: Opening
  #isOpen = false
  #hasStoodBy = false
  /** Aborted and replaced when the gate opens or the call fails. Any number of calls may wait. */
  #verdict = new AbortController()
  /** Set if the call has stopped adding because of an error. */
  #failure: { readonly error: unknown } | null = null
  readonly #news = new WakeSignal()
  #tracker: JobTracker | undefined
  /** The tasks that the gate has compared, and their items. */
  readonly #compared = new Set<string>()
  #spans: readonly Span[] = []
  /** Runs the comparisons one after the other. */
  readonly #inTurn = limitConcurrency(1)

  constructor(context: QueueContext, paths: QueuePaths, plan: JobPlan, opening: Opening) {
    this.#context = context
    this.#paths = paths
    this.#plan = plan
    this.#opening = opening
  }

  open(): void {
    this.#isOpen = true
    this.#announceVerdict()
  }

  #announceVerdict(): void {
    this.#news.wake()
    this.#verdict.abort()
    this.#verdict = new AbortController()
  }

  /** Notes that another call may have the lock. The inputs of a complete job cannot change any more. */
  standBy(): void {
    this.#hasStoodBy = true
    if (this.#opening.stored.head.total === null) this.#isOpen = false
    this.#news.wake()
  }

  fail(error: unknown): void {
    this.#failure = { error }
    if (hasCode(error, 'NodeExists')) this.#isOpen = false
    this.#announceVerdict()
  }

  async *pass<Out>(results: Results<Out>, signal: AbortSignal | undefined, waits = true): Results<Out> {
    const { givenId, inputs } = this.#plan
    const until = (step: Promise<unknown>): Promise<unknown> =>
      waits || inputs.size !== null
        ? unlessAborted(step, signal)
        : this.#unlessStalled(step, signal, () => resultsHeldBack(givenId))
    const confirm = (): Promise<unknown> => until(this.#inTurn(() => this.#confirm()))
    // The results would wait for this too, but without a limit.
    if (!waits && this.#opening.decided !== undefined) await until(this.#opening.decided)
    try {
      for await (const result of results) {
        if (!this.#isOpen && !includes(this.#spans, result.index)) await confirm()
        yield result
      }
    } catch (error) {
      // A failure or a cancellation may be that of another call too.
      if (error instanceof TaskError || error instanceof JobIncompleteError) {
        await confirm().catch((other: unknown) => hasCode(other, 'NodeExists') && Promise.reject(other))
      }
      throw error
    }
    await confirm()
  }

  /** Waits for `step` while further inputs are read, and rejects with `stalled` otherwise. */
  async #unlessStalled<T>(step: Promise<T>, signal: AbortSignal | undefined, stalled: () => Error): Promise<T> {
    const { inputs } = this.#plan
    for (;;) {
      const { count } = inputs
      using wait = waitSignal(this.#context.clock, { signal, timeout: INPUT_WITHIN })
      try {
        return await unlessAborted(step, wait.signal)
      } catch (error) {
        if (signal?.aborted || !wait.signal.aborted) throw error
      }
      if (inputs.count === count) throw stalled()
    }
  }

  confirm(signal: AbortSignal | undefined): Promise<void> | null {
    // An incomplete job stays so if the holder of its lock differs, which fails its dependents. So
    // they need not wait for an iterator, which may only yield once they have been added.
    const isHolder = !this.#hasStoodBy && this.#failure === null
    if (this.#isOpen || (isHolder && this.#opening.stored.head.total === null)) return null
    const stop = new AbortController()
    const stalled = (): Error => dependentRefused(this.#plan.givenId)
    return this.#unlessStalled(this.#confirmAll(stop.signal), signal, stalled).finally(() => stop.abort())
  }

  /** A dependent gets all results, so this also waits for the inputs that are not stored yet. */
  async #confirmAll(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#inTurn(() => this.#confirm())
      if (this.#isOpen || this.#hasSameSource) return
      if (this.#failure !== null) throw this.#failure.error
      const early = AbortSignal.any([signal, this.#verdict.signal])
      // A verdict only shortens the pause.
      await sleep(this.#context.clock, COMPARE_EVERY, early).catch(swallow())
      signal.throwIfAborted()
    }
  }

  get #hasSameSource(): boolean {
    const { sourceJob } = this.#plan.inputs
    return sourceJob !== null && this.#opening.stored.head.call?.source === sourceJob.key.prefix
  }

  async #confirm(): Promise<void> {
    const { inputs } = this.#plan
    if (!this.#isOpen) await this.#opening.decided
    for (; !this.#isOpen; await this.#news.wait()) {
      const failure = this.#failure
      // A collection can still be compared after the call has stopped, but an iterator is closed.
      if (failure !== null && (inputs.size === null || hasCode(failure.error, 'NodeExists'))) throw failure.error
      if (inputs.size !== null) return this.#compareStored()
      if (inputs.phase !== 'standby') continue
      if (this.#hasSameSource) return
      if (inputs.sourceJob === null && this.#opening.stored.head.total === null) return this.#compareStored()
    }
  }

  async #compareStored(): Promise<void> {
    const { givenId, inputs } = this.#plan
    this.#tracker ??= new JobTracker(this.#context, this.#paths, this.#opening.key)
    const tracker = this.#tracker
    await repeatable(this.#context, () => tracker.read())
    const tasks = [...tracker.tasks.values()].filter(({ id }) => !this.#compared.has(id))
    // A task without a digest is a part of a batch that has split, and that batch has the digest.
    const digested = tasks.filter(({ digest }) => digest !== null)
    await compareTasks({ givenId, inputs, tracker, signal: undefined }, digested).catch((error: unknown) => {
      // An iterator that was closed meanwhile only seems to have fewer inputs.
      throw inputs.size === null && this.#failure !== null ? this.#failure.error : error
    })
    for (const { id } of tasks) this.#compared.add(id)
    this.#spans = union([...this.#spans, ...tasks.map(({ range }) => spanOf(range))])
  }
}
