// Implements the option `dedup` of `add`. Each deduplication key has a znode with the id of the
// latest task that used it, the key's *holder*. `planKey` reads both, and returns the operations
// that guarded-submit.ts commits together with the new task.
//
// If the holder has not ended, the mode decides: `join` returns the holder instead of adding a
// task, `reject` throws, `replace` cancels the holder, `debounce` does too but lets a running
// attempt finish, and `rerun` runs the new task after the running one. The dispatcher holds a
// debounced task back until that attempt is over: see running-keys.ts.
//
// A task's *record* is its znode. Its state is `wait` until the task has ended, even while it runs.
// Only a *lease*, a separate znode that assigns an attempt to a worker, shows that it runs. The
// *dispatcher* creates the leases, and its clock decides when a task is due.
import { fromUtf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import type { Op } from '../../client/api.ts'
import { refuse } from '../../client/arguments.ts'
import { dispatcherTime } from '../../task-model/dispatcher-time.ts'
import { type KnownTask, readTask } from '../../task-model/known-tasks.ts'
import { checkNumber, UNLIMITED } from '../../task-model/names.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import { QueueFacts } from '../../task-model/queue-facts.ts'
import { leaseName, type QueuePaths } from '../../task-model/queue-paths.ts'
import { withoutFurtherAttempts } from '../../task-model/records/replaced.ts'
import { encodeRecord, isTerminal, type TaskRecord } from '../../task-model/records/task-record.ts'
import { awaited, dueAt, inTerm } from '../../task-model/task-facts.ts'
import type { AddOptions, DedupOptions } from '../../task-model/task-types.ts'
import { cancelledRecord } from '../../task-model/transitions.ts'
import type { GuardedTask } from './guarded-submit.ts'

const YEAR: number = 366 * 24 * 3600 * 1000
const MODES = ['join', 'reject', 'replace', 'debounce', 'rerun'] as const

export interface DedupRule {
  readonly mode: (typeof MODES)[number]
  /** Milliseconds for which a task keeps the key after it was added, even if it has ended. */
  readonly throttle: number
}

/** For each mode, the newest task that a keeper's overlapping calls with one key have stored. */
export type NewestTasks = Partial<Record<DedupRule['mode'], { readonly id: string; readonly rank: number }>>

/** A call's position among the keeper's overlapping calls with its key. */
export interface Overlap {
  readonly newest: NewestTasks
  /** A later call has a higher rank, and so does a later entry of `addAll`. */
  readonly rank: number
}

/** Validates `options.dedup`, or throws BadArguments. `newRecord` validates the key itself. */
export function checkDedup(options: AddOptions): DedupRule {
  const { mode = 'join', throttle = 0 } = options.dedup as DedupOptions
  if (!MODES.includes(mode)) throw refuse('dedup.mode', `must be one of ${MODES.join(', ')}`)
  if (mode === 'debounce' && !((options.delay ?? 0) > 0)) {
    throw refuse('dedup.mode', 'debounce needs a delay')
  }
  if (mode === 'rerun' && options.after !== undefined) {
    throw refuse('after', 'does not go with dedup.mode rerun, which waits for the task that has the key')
  }
  return { mode, throttle: checkNumber('dedup.throttle', throttle, 0, YEAR, UNLIMITED) }
}

/** The state of the task that currently holds the key. */
interface HolderState {
  readonly hasEnded: boolean
  /** For `rerun`: true if the holder waits for a task that has not ended. */
  readonly isBlocked: boolean
  /**
   * For `rerun`: true if the holder's first attempt may have started, because the holder is due.
   */
  readonly hasBegun: boolean
  /** Milliseconds since the holder took the key. */
  readonly age: number
}

/**
 * Decides what to do with a new task whose key has a holder. The result is not the mode, although
 * some names are the same:
 *
 * - `add`: the key is free, so the new task is simply added.
 * - `join` and `reject`: as the modes of these names.
 * - `overtake` (modes `replace` and `debounce`): the new task is added, and no further attempt of
 *   an earlier task with the key may start.
 * - `replace` (mode `rerun`): the holder has not started. It is cancelled in the same transaction,
 *   and the new task inherits its dependencies.
 * - `follow` (mode `rerun`): the new task waits until the holder has ended.
 */
function dedupChoice(
  { mode, throttle }: DedupRule,
  holder: HolderState,
): 'add' | 'join' | 'reject' | 'overtake' | 'replace' | 'follow' {
  if (holder.hasEnded && holder.age >= throttle) return newestWins(mode) ? 'overtake' : 'add'
  if (mode === 'join' || mode === 'reject') return mode
  // Only `throttle` keeps the key taken, so there is nothing to replace or to wait for.
  if (holder.hasEnded) return 'join'
  if (newestWins(mode)) return 'overtake'
  return holder.isBlocked || !holder.hasBegun ? 'replace' : 'follow'
}

/**
 * Returns the task that holds the key, or null. `id` is the task that the key's node names. If that
 * task is a `rerun` that was cancelled or expired while it waited for its predecessor, the key
 * belongs to the predecessor, which may still be running.
 */
export async function keyHolder(
  { client }: QueueContext,
  paths: QueuePaths,
  key: string,
  id: string,
): Promise<KnownTask | null> {
  const read = (one: string) => readTask(client, paths, one)
  const named = await read(id)
  if (named === null || named.record.state === 'wait' || named.record.state === 'done') return named
  const before = await Promise.all(named.record.after.map(read))
  return before.find((one) => one?.record.state === 'wait' && one.record.dedup === key) ?? named
}

/** What to commit: the new task's record, and the operations on the key's node and its holder. */
interface KeyWrite {
  readonly ops: readonly Op[]
  readonly record: TaskRecord
}

/** Either what to commit, or the id of the task to join. */
type KeyPlan = KeyWrite | { readonly join: string }

/** Reads the key's current holder, and plans how the new task is added. */
export async function planKey(
  context: QueueContext,
  paths: QueuePaths,
  task: GuardedTask,
  rule: DedupRule,
): Promise<KeyPlan> {
  const { client } = context
  const { id, record } = task
  const path = paths.key(record.dedup)
  const key = await readNode(client, path)
  if (key === null) return { ops: [{ op: 'create', path, data: id }], record }
  const writeKey: Op = { op: 'setData', path, data: id, version: key.stat.version }
  const named = key.data === null ? '' : fromUtf8(key.data)
  // The key already names this id. Either an earlier try added the task and its reply was lost, or
  // a task with this id was added before. The caller checks whether that task still exists.
  if (named === id) return { ops: [writeKey], record }
  const found = named === '' ? null : await keyHolder(context, paths, record.dedup, named)
  if (found === null) return { ops: [writeKey], record }
  const { id: other, record: holder, stat } = found
  // The remaining dependencies of the holder. While it has any, it cannot have started.
  const blockers = rule.mode === 'rerun' ? await blockersOf(context, paths, holder) : []
  const hasEnded = isTerminal(holder)
  const isDelayed = rule.mode === 'rerun' && holder.attempt === 0 && hasDelay(holder)
  // Reading the dispatcher's time may cost a write, so do it only to check a throttle or a delay.
  // `inTerm` caps timestamps that an earlier leader's clock may have set too far ahead.
  const time = (hasEnded ? rule.throttle > 0 : isDelayed) ? await dispatcherTime(context, paths) : null
  const choice = dedupChoice(rule, {
    hasEnded,
    isBlocked: blockers.length > 0,
    hasBegun: time === null || dueAt(holder, inTerm(time.term, stat)) <= time.now,
    age: time === null ? 0 : time.now - inTerm(time.term, key.stat).mtime,
  })
  if (choice === 'add') return { ops: [writeKey], record }
  if (choice === 'overtake') {
    return { ops: [writeKey, ...(await overtake(context, paths, task, rule, named))], record }
  }
  if (choice === 'follow') return { ops: [writeKey], record: { ...record, after: [other], onDepFail: 'run' } }
  if (choice === 'replace') {
    // Known race: an assignment does not write the record. So if the holder is assigned between
    // `dispatcherTime` and this transaction, it is cancelled although it is running.
    const data = encodeRecord(cancelled(holder, id))
    const cancel: Op = { op: 'setData', path: paths.record(other), data, version: stat.version }
    // The transaction checks that the holder's dependencies are unchanged, and so have not ended.
    // This keeps it from cancelling a holder that has started meanwhile.
    const after = blockers.map(({ id }) => id)
    if (after.length === 0) return { ops: [writeKey, cancel], record }
    const checks = blockers.map(({ id, stat }): Op => ({ op: 'check', path: paths.record(id), version: stat.version }))
    return { ops: [writeKey, cancel, ...checks], record: { ...record, after, onDepFail: holder.onDepFail } }
  }
  // The choice is `reject` or `join`. A task with another name cannot be joined.
  if (choice === 'reject' || holder.name !== record.name) {
    throw new KeeperError('NodeExists', `task ${other} has the key ${record.dedup}`, { path: 'dedup.key' })
  }
  return { join: other }
}

/**
 * Returns `plan`, unless a later call with the same mode has overtaken this one while it stored its
 * files or repeated a refused write. If that call would have replaced this task, the task is added
 * and cancelled in one transaction.
 */
export function unlessOvertaken(
  paths: QueuePaths,
  { id, record, dedup, overlap }: GuardedTask,
  plan: KeyWrite,
): KeyWrite {
  const later = dedup && overlap?.newest[dedup.mode]
  if (!later || !overlap || later.rank < overlap.rank) return plan
  // A plan that only writes the key cancels nothing. With `rerun`, both tasks then run.
  if (!newestWins(dedup.mode) && plan.ops.length === 1) return plan
  const data = encodeRecord(cancelled(record, later.id))
  return { ops: [{ op: 'setData', path: paths.record(id), data, version: -1 }], record }
}

/** Notes that the task is stored, so that no earlier call replaces it. */
export function noteStored({ id, dedup, overlap }: GuardedTask): void {
  if (dedup === null || overlap === undefined) return
  const { newest, rank } = overlap
  if ((newest[dedup.mode]?.rank ?? -1) < rank) newest[dedup.mode] = { id, rank }
}

const newestWins = (mode: DedupRule['mode']): boolean => mode === 'replace' || mode === 'debounce'

const hasDelay = ({ attempt, delay, runAt }: TaskRecord): boolean => delay > 0 || (attempt === 0 && runAt > 0)

/**
 * Returns the operations that prevent any further attempt of an earlier task with the key. `latest`
 * is the id of the last such task. If it was added with the mode `rerun`, the task that it waits
 * for may be unfinished too, and is handled in the same way.
 *
 * With `debounce`, a running task finishes its attempt, but gets no retries. Other unfinished tasks
 * are cancelled. A failed task stays failed, but is marked so that `retryDeadLetters` skips it.
 */
async function overtake(
  context: QueueContext,
  paths: QueuePaths,
  { id: newest, record: { dedup } }: GuardedTask,
  { mode }: DedupRule,
  latest: string,
): Promise<readonly Op[]> {
  const read = (id: string) => readTask(context.client, paths, id)
  const last = await read(latest)
  const earlier = [last, ...(await Promise.all(waitedFor(last).map(read)))]
  // `facts` reads the leases when they are first needed, and caches them.
  const facts = new QueueFacts(context, paths)
  const ops: Op[] = []
  for (const one of earlier) {
    if (one === null || one.record.dedup !== dedup) continue
    const { id, record, stat } = one
    const continues = mode === 'debounce' && !isTerminal(record) && (await runs(context, paths, one, facts))
    // `marked` is a record that allows no further attempt, and `after` is the record to write, if
    // any.
    const marked = continues || record.state === 'failed' ? withoutFurtherAttempts(record, newest) : null
    // Known race: an assignment does not write the record. So if the task is assigned between
    // `runs` and this transaction, it is cancelled although it is running.
    const after = marked ?? (isTerminal(record) ? null : cancelled(record, newest))
    if (after !== null) {
      ops.push({ op: 'setData', path: paths.record(id), data: encodeRecord(after), version: stat.version })
    }
  }
  return ops
}

/**
 * Returns the dependencies of the holder that may be unfinished. If the holder has failed or was
 * cancelled, that is all of them, because it may have ended before they did.
 */
function waitedFor(holder: KnownTask | null): readonly string[] {
  if (holder === null || holder.record.state === 'done') return []
  return isTerminal(holder.record) ? holder.record.after : awaited(holder.record)
}

const cancelled = (record: TaskRecord, newest: string): TaskRecord => cancelledRecord(record, `replaced by ${newest}`)

/** True if a worker currently has a lease for this unfinished task. */
async function runs(
  context: QueueContext,
  paths: QueuePaths,
  { id, record, stat }: KnownTask,
  facts: QueueFacts,
): Promise<boolean> {
  // Shortcut: a task that is not due cannot be running. This saves one read per worker.
  if (hasDelay(record)) {
    const { now, term } = await dispatcherTime(context, paths)
    if (dueAt(record, inTerm(term, stat)) > now) return false
  }
  return (await facts.leases()).has(leaseName(id, record.attempt))
}

/** Returns the unfinished tasks that the holder waits for. */
async function blockersOf({ client }: QueueContext, paths: QueuePaths, holder: TaskRecord): Promise<KnownTask[]> {
  const found = await Promise.all(awaited(holder).map((id) => readTask(client, paths, id)))
  return found.flatMap((task) => (task?.record.state === 'wait' ? task : []))
}
