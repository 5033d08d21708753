/*
 * Retries a task on a full disk without writing anything.
 *
 * Storing a failed attempt rewrites the task's record with its input, so an outage would use up the
 * reserve that the completions need. Instead the worker *holds* the task: it keeps the lease, counts
 * the failures in memory, and starts the next attempt itself.
 */
import { EMPTY, fromUtf8 } from '../base/bytes.ts'
import { untilAnswered } from '../recipes/retry.ts'
import { dispatcherTime, pauseLeft } from '../task-client/dispatcher-time.ts'
import { QueueFacts } from '../task-client/task-report.ts'
import { readNode } from '../task-model/nodes.ts'
import type { QueueContext } from '../task-model/queue-context.ts'
import type { QueuePaths } from '../task-model/queue-paths.ts'
import { isSuitable } from '../task-model/records/capabilities.ts'
import { limitsOf, readConfig } from '../task-model/records/queue-config.ts'
import type { TaskRecord } from '../task-model/records/task-record.ts'
import { isUnfit } from '../task-model/records/unfit.ts'
import { KNOWS_HOLDS } from '../task-model/records/worker-record.ts'
import { givenBackRecord } from '../task-model/transitions.ts'
import type { Slots } from './slots.ts'
import { GIVEN_BACK, type Outcome, withBriefFailure } from './write-outcome.ts'

/**
 * A held task's slot is offered again after so many milliseconds, doubled for every DOUBLING_BYTES
 * that the worker holds. A page that closes must rewrite all those tasks, so they have to stay few
 * while every task fails.
 */
const OFFER_AFTER = 250
const DOUBLING_BYTES = 50_000
/** The bytes that a task's return and its next lease add to the log, apart from its input. */
const RETURN_BYTES = 1500

/** `paused` forbids an attempt for now. `return` means that the dispatcher must get the task back. */
type Permission = 'run' | 'paused' | 'return'

/** COMPAT(0.7): Resolves with true if the dispatcher lacks KNOWS_HOLDS. */
export async function hasOldDispatcher({ client }: QueueContext, paths: QueuePaths): Promise<boolean> {
  const lead = await readNode(client, paths.lead)
  return lead !== null && !fromUtf8(lead.data ?? EMPTY).includes(KNOWS_HOLDS)
}

/** Reads what the queue's limits and its other workers allow a worker that holds this task. */
export async function permissionToHold(
  context: QueueContext,
  paths: QueuePaths,
  slots: Slots,
  record: TaskRecord,
): Promise<Permission> {
  const { client, files } = context
  const isNeededElsewhere = (await new QueueFacts(context, paths).workers()).some(
    (other) =>
      other.slots > 0 &&
      (other.browser !== files?.browser || (slots.size === 0 && !other.holds)) &&
      isSuitable(other, record) &&
      !isUnfit(record.unfit ?? [], other.wid, other),
  )
  if (isNeededElsewhere || (await hasOldDispatcher(context, paths))) return 'return'
  // This replica may not have applied a pause that has already resolved on another page.
  await untilAnswered(client, () => client.sync(paths.root))
  const root = await readNode(client, paths.root)
  const config = readConfig(root?.data ?? null)
  const { paused, rate, concurrency } = config
  const group = limitsOf(config, record.group)
  // Only the dispatcher can count starts, and a held lease would use up a limit on concurrency.
  // The loss of this page must not fail a task that only waits.
  const isLimited = rate || group.rate || concurrency || (group.concurrency && !group.ordered)
  if (isLimited || record.crashes >= record.maxCrashes) return 'return'
  if (paused || concurrency === 0 || group.concurrency === 0) return 'paused'
  return (await pauseLeft(root, () => dispatcherTime(context, paths))) > 0 ? 'paused' : 'run'
}

/** What the runs of one held lease share. */
export class HeldTask {
  /** The record that the latest attempt would have written. */
  record: TaskRecord
  /** Must be called once, when the lease is gone. */
  readonly release: () => void
  readonly #clock: QueueContext['clock']
  #dueAt = 0

  constructor({ clock }: QueueContext, slots: Slots, record: TaskRecord) {
    this.#clock = clock
    this.record = record
    let withdraw = (): void => undefined
    const since = clock.now()
    const bytes = record.value.bytes.length + RETURN_BYTES
    // The delay shrinks again when other held tasks end.
    const look = (): void => {
      const waited = clock.now() - since
      if (waited >= OFFER_AFTER * 2 ** ((slots.heldBytes - bytes) / DOUBLING_BYTES)) withdraw = slots.offerExtra()
      else cancel = clock.after(OFFER_AFTER, look)
    }
    let cancel = clock.after(OFFER_AFTER, look)
    const release = slots.hold(bytes)
    this.release = () => {
      cancel()
      withdraw()
      release()
    }
  }

  /** Starts the backoff after an attempt. */
  failed(record: TaskRecord): void {
    this.record = withBriefFailure(record)
    this.#dueAt = this.#clock.now() + record.delay
  }

  /** The milliseconds that are left of the backoff. */
  get left(): number {
    return Math.max(0, Math.ceil(this.#dueAt - this.#clock.now()))
  }

  /** The fields in which the stored record is out of date. */
  get unwritten(): Partial<TaskRecord> {
    const { attempt, fails, failure, needsNewRunner } = this.record
    return { attempt, fails, failure, needsNewRunner }
  }

  /** Returns the task between two attempts, with the rest of its backoff. */
  get returned(): Outcome {
    return { ...GIVEN_BACK, record: (before) => ({ ...givenBackRecord(before, this.left), attempt: before.attempt }) }
  }
}
