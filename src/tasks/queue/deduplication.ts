import { fromUtf8 } from '../../base/bytes.ts'
import { KeeperError } from '../../base/errors.ts'
import type { Op, Stat, ZnodeClient } from '../../client/api.ts'
import { refuse } from '../../client/arguments.ts'
import { checkNumber } from '../names.ts'
import { readNode } from '../nodes.ts'
import type { QueueContext } from '../queue-context.ts'
import { leaseName, type QueuePaths } from '../queue-paths.ts'
import { withoutFurtherAttempts } from '../records/replaced.ts'
import { encodeRecord, isTerminal, readRecord, type TaskRecord } from '../records/task-record.ts'
import { awaited, dueAt, inTerm } from '../task-facts.ts'
import type { AddOptions, DedupOptions } from '../task-types.ts'
import { cancelledRecord } from '../transitions.ts'
import { dispatcherTime } from './dispatcher-time.ts'
import type { GuardedTask } from './guarded-submit.ts'
import { QueueFacts } from './task-report.ts'

const YEAR: number = 366 * 24 * 3600 * 1000
const MODES = ['join', 'reject', 'replace', 'debounce', 'rerun'] as const

export interface DedupRule {
  readonly mode: (typeof MODES)[number]
  readonly throttle: number
}

/** Throws BadArguments, which names what is wrong. The key itself is checked with the record. */
export function checkDedup(options: AddOptions): DedupRule {
  const { mode = 'join', throttle = 0 } = options.dedup as DedupOptions
  if (!MODES.includes(mode)) {
    throw new KeeperError('BadArguments', `dedup.mode must be one of ${MODES.join(', ')}`, { path: 'dedup.mode' })
  }
  if (mode === 'debounce' && !((options.delay ?? 0) > 0)) {
    throw refuse('dedup.mode', 'debounce needs a delay')
  }
  if (mode === 'rerun' && options.after !== undefined) {
    throw refuse('after', 'does not go with dedup.mode rerun, which waits for the task that has the key')
  }
  return { mode, throttle: checkNumber('dedup.throttle', throttle, 0, YEAR) }
}

/** What matters of the task that has the key now. */
interface HolderState {
  readonly hasEnded: boolean
  /** For `rerun`: it waits for a task that has not ended. */
  readonly isBlocked: boolean
  /** For `rerun`: its first attempt may have begun. */
  readonly hasBegun: boolean
  /** Milliseconds since it got the key. */
  readonly age: number
}

/**
 * What to do with a new task of the same key.
 *
 * - `overtake`: from now on no attempt of an earlier task of the key may begin.
 * - `replace`, for `rerun`: the other task is cancelled in the same transaction, and the new one
 *   waits for the tasks that the other one waited for.
 * - `follow`: the new one waits until the other one has ended.
 */
function dedupChoice(
  { mode, throttle }: DedupRule,
  holder: HolderState,
): 'add' | 'join' | 'reject' | 'overtake' | 'replace' | 'follow' {
  const newestWins = mode === 'replace' || mode === 'debounce'
  if (holder.hasEnded && holder.age >= throttle) return newestWins ? 'overtake' : 'add'
  if (mode === 'join' || mode === 'reject') return mode
  // The key is only taken by `throttle`: there is nothing to replace or to wait for.
  if (holder.hasEnded) return 'join'
  if (newestWins) return 'overtake'
  return holder.isBlocked || !holder.hasBegun ? 'replace' : 'follow'
}

interface KeyHolder {
  readonly id: string
  readonly record: TaskRecord
  readonly stat: Stat
}

async function readTask(client: ZnodeClient, paths: QueuePaths, id: string): Promise<KeyHolder | null> {
  const node = await readNode(client, paths.record(id))
  const record = readRecord(node?.data ?? null)
  return node === null || record === null ? null : { id, record, stat: node.stat }
}

/**
 * The task that has the key, or null if there is none. The node of the key names the task `id`. If
 * that is a `rerun` that was cancelled, or has expired, while it waited for the task before it, the
 * key belongs to that one, which may still run.
 */
export async function keyHolder(
  { client }: QueueContext,
  paths: QueuePaths,
  key: string,
  id: string,
): Promise<KeyHolder | null> {
  const read = (one: string) => readTask(client, paths, one)
  const named = await read(id)
  if (named === null || named.record.state === 'wait' || named.record.state === 'done') return named
  const before = await Promise.all(named.record.after.map(read))
  return before.find((one) => one?.record.state === 'wait' && one.record.dedup === key) ?? named
}

/**
 * The operations on the key's node and on the task that has the key, and the record that the new
 * task gets; or the task to join.
 */
type KeyPlan = { readonly ops: readonly Op[]; readonly record: TaskRecord } | { readonly join: string }

/** Decides what to do with a new task, by the task that has its deduplication key now. */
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
  // The key names this id: an earlier try has added the task and its reply was lost, or a task with
  // this id was added before. If its record exists, the caller finds it.
  if (named === id) return { ops: [writeKey], record }
  const found = named === '' ? null : await keyHolder(context, paths, record.dedup, named)
  if (found === null) return { ops: [writeKey], record }
  const { id: other, record: holder, stat } = found
  const blockers = rule.mode === 'rerun' ? await blockersOf(context, paths, holder) : []
  const hasEnded = isTerminal(holder)
  const isDelayed = rule.mode === 'rerun' && holder.attempt === 0 && hasDelay(holder)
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
    // An assignment does not write the record. So if the other task is given to a worker after
    // `dispatcherTime` and before this transaction, it is cancelled although it runs.
    const data = encodeRecord(cancelled(holder, id))
    const cancel: Op = { op: 'setData', path: paths.record(other), data, version: stat.version }
    // The other task waits for these, and the transaction checks that they have still not ended. So
    // the other task is not cancelled if it runs by now.
    const after = blockers.map(({ id }) => id)
    if (after.length === 0) return { ops: [writeKey, cancel], record }
    return { ops: [writeKey, cancel, ...checksOf(blockers)], record: { ...record, after, onDepFail: holder.onDepFail } }
  }
  if (choice === 'reject' || holder.name !== record.name) {
    throw new KeeperError('NodeExists', `task ${other} has the key ${record.dedup}`, { path: 'dedup.key' })
  }
  return { join: other }
}

const hasDelay = ({ attempt, delay, runAt }: TaskRecord): boolean => delay > 0 || (attempt === 0 && runAt > 0)

/**
 * The operations by which no attempt of an earlier task of the key begins any more. `latest`: the
 * one that was added last. If that is a `rerun`, the task that it waits for may be open, too. With
 * `debounce`, a task that runs goes on, but without further attempts. Other open tasks are
 * cancelled. A failed one stays failed, but `retryDeadLetters` will leave it alone.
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
  const facts = new QueueFacts(context, paths)
  const ops: Op[] = []
  for (const one of earlier) {
    if (one === null || one.record.dedup !== dedup) continue
    const { id, record, stat } = one
    const continues = mode === 'debounce' && !isTerminal(record) && (await runs(one, facts))
    const marked = continues || record.state === 'failed' ? withoutFurtherAttempts(record, newest) : null
    // An assignment does not write the record. So if the task is given to a worker after `runs` and
    // before this transaction, it is cancelled although it runs.
    const after = marked ?? (isTerminal(record) ? null : cancelled(record, newest))
    if (after !== null) {
      ops.push({ op: 'setData', path: paths.record(id), data: encodeRecord(after), version: stat.version })
    }
  }
  return ops
}

/** The tasks that this one waits for. If it has ended without a result, it may not have waited. */
function waitedFor(holder: KeyHolder | null): readonly string[] {
  if (holder === null || holder.record.state === 'done') return []
  return isTerminal(holder.record) ? holder.record.after : awaited(holder.record)
}

const cancelled = (record: TaskRecord, newest: string): TaskRecord => cancelledRecord(record, `replaced by ${newest}`)

/** Does a worker have the open task now? */
async function runs({ id, record, stat }: KeyHolder, facts: QueueFacts): Promise<boolean> {
  // Where the task is not due yet, this saves a read for each worker.
  if (hasDelay(record)) {
    const { now, term } = await facts.time()
    if (dueAt(record, inTerm(term, stat)) > now) return false
  }
  return (await facts.leases()).has(leaseName(id, record.attempt))
}

interface Blocker {
  readonly id: string
  readonly path: string
  readonly version: number
}

const checksOf = (blockers: readonly Blocker[]): readonly Op[] =>
  blockers.map(({ path, version }): Op => ({ op: 'check', path, version }))

/** The open tasks for which this one waits. */
async function blockersOf(context: QueueContext, paths: QueuePaths, holder: TaskRecord): Promise<Blocker[]> {
  const after = awaited(holder)
  const found = await Promise.all(
    after.map(async (id) => {
      const path = paths.record(id)
      const node = await readNode(context.client, path)
      const record = readRecord(node?.data ?? null)
      if (node === null || record === null || isTerminal(record)) return null
      return { id, path, version: node.stat.version }
    }),
  )
  return found.filter((one) => one !== null)
}
