// Gets a run its slot. A regular run was assigned to a free slot, and takes it. A speculative run, or
// a *prefetched* one, which was assigned early, first fetches its files and then queues for a slot.
import { swallow } from '../base/debug.ts'
import { entryOf, isJobPart } from '../task-model/records/job-records.ts'
import type { TaskRecord } from '../task-model/records/task-record.ts'
import { PREFETCH_WAIT_MAX, timeAt } from '../task-model/records/worker-record.ts'
import { hasFiles } from '../task-model/values/value.ts'
import { fetchInput } from './file-handler.ts'
import type { RunParts } from './run-parts.ts'
import type { Preempt } from './slots.ts'

/** The longest time for which a task whose files were fetched waits for a slot, in milliseconds. */
const STAGED_WAIT_MAX = 30_000

/** The fetch of a run's input, and its result. The run handles an error once it has its slot. */
export type Staged = { fetching?: Promise<unknown>; input?: unknown }

/** Takes a regular run's slot. Returns null unless a retry in place or a speculative run uses it. */
export function takeSlot(run: RunParts): Promise<void> | null {
  const { life } = run
  const { slots } = run.plan
  if (!slots.isTaken || !life.isActive) {
    life.step('start', { releaseSlot: () => slots.release() })
    return slots.take()
  }
  life.cleanUps.push(slots.hold(0))
  return new Promise((resolve) => {
    const decide = (isFree: boolean): void => {
      life.step('dequeue')
      resolve((isFree && takeSlot(run)) || undefined)
    }
    life.step('enqueue', { cancelWait: () => slots.leaveLine(decide) })
    slots.joinLine(decide)
  })
}

/**
 * Fetches the files of the job's `shared` value and of the input into `staged`. Returns null if
 * there are none, or the run will get no slot.
 */
export function stage(parts: RunParts, record: TaskRecord, staged: Staged): Promise<void> | null {
  const { queue, paths, life, lease } = parts
  const { jobs, right, slots, wid } = parts.plan
  const { id } = lease.address
  const entry = entryOf(id, record)
  const job = isJobPart(entry) && jobs.get(entry.range)?.shared === undefined ? entry.range : null
  if (!life.isActive || slots.size === 0 || (job === null && !hasFiles(record.value))) return null
  const task = { id, worker: wid, token: { path: lease.path }, signal: life.signal }
  const run = { queue, paths, task, record, queued: lease.queued }
  const fetch = async (): Promise<unknown> => {
    // After an error, the job's cache fetches again.
    if (job !== null) await jobs.fetchAhead(job, run).catch(swallow())
    if (hasFiles(record.value)) staged.input = await fetchInput(run)
    return staged.input
  }
  const fetching = fetch()
  staged.fetching = fetching
  return new Promise((resolve) => {
    life.step('fetch', { cancelWait: resolve })
    const failed = (): void => {
      lease.needsMarker = false
    }
    void fetching.catch(failed).then(() => resolve())
    // A run cannot start without the right, so it then does not keep its lease for a long fetch.
    if (!right.isHeld) void right.obtain().then(() => right.isHeld || resolve())
  })
}

/** Resolves when the run has a slot and has sent its start marker, or when it is refused a slot. */
export function waitForSlot(run: RunParts, record: TaskRecord): Promise<void> | null {
  const { queue, life, lease } = run
  const { slots, commits, nextTurn, executor } = run.plan
  if (!life.isActive) return null
  return new Promise((resolve) => {
    const proceed = (): void => {
      life.step('start')
      resolve()
    }
    const decide = (isGranted: boolean): void => {
      if (!isGranted) {
        life.step('dequeue')
        return resolve()
      }
      // Stay interruptible: a page that freezes gets no further event-loop turn, and must give the
      // task back first.
      life.step('grant', { cancelWait: proceed, releaseSlot: occupySlot(run) })
      // If the page relays its replica's traffic, only the reply proves that the marker has left.
      const reply = executor.isInPage && queue.isRelaying?.() ? lease.marker : null
      const start = (): void => nextTurn(proceed)
      // Start the handler in its own event-loop turn. A CPU-bound handler would otherwise keep the
      // writes from being sent, and a pause or cancellation from being received.
      commits.whenSent(reply === null ? start : () => void reply.then(start))
    }
    const priority = run.isSpeculative ? Number.POSITIVE_INFINITY : record.priority
    const request = { priority, until: queue.clock.now() + longestWait(run), decide }
    life.step('enqueue', { cancelWait: () => slots.withdraw(request) })
    slots.request(request)
  })
}

/**
 * Returns how many milliseconds the run waits for a slot. Returning a task wastes the transfer of
 * its files, so such a run waits for longer than it was sent ahead.
 */
function longestWait({ plan, lease }: RunParts): number {
  if (lease.queued.times.fetch === undefined || !plan.right.isHeld) return PREFETCH_WAIT_MAX
  const pace = plan.pace()
  return pace === undefined ? STAGED_WAIT_MAX : Math.min(STAGED_WAIT_MAX, PREFETCH_WAIT_MAX + 2 * timeAt(pace))
}

/**
 * Occupies a granted slot, and returns the function that releases it. A regular run can take the
 * slot from a speculative one. A prefetched run writes its start marker, unless it will wait in its
 * executor's queue.
 */
function occupySlot({ plan: { slots, executor }, life, lease, isSpeculative }: RunParts): () => void {
  let onReleased = (): void => {}
  const preempt: Preempt = () =>
    new Promise((resolve) => {
      onReleased = resolve
      life.stop('LeaseLost')
    })
  if (isSpeculative) slots.preemptible.add(preempt)
  else if (executor.depth === undefined) lease.writeMarker()
  return () => {
    slots.preemptible.delete(preempt)
    slots.release()
    onReleased()
  }
}
