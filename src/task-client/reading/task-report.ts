// Works out a task's state, and a human-readable reason for it. A task's *record* is its znode. The
// *dispatcher* assigns an attempt by creating a *lease* znode below the worker's *mailbox* node.
// `wid` is a worker's id. A task runs only on a worker that has all the *labels* that it requires.
import type { Stat, ZnodeClient } from '../../client/api.ts'
import { HOLDERS } from '../../files/holders.ts'
import { FILES, recordPath } from '../../files/records.ts'
import { dispatcherTime } from '../../task-model/dispatcher-time.ts'
import { readNode } from '../../task-model/nodes.ts'
import { type KnownWorker, once, QueueFacts } from '../../task-model/queue-facts.ts'
import { leaseName, parseLease, type QueuePaths, type TaskLease } from '../../task-model/queue-paths.ts'
import { hasLabels, isSuitable, ownLabels } from '../../task-model/records/capabilities.ts'
import { lacksFiles } from '../../task-model/records/file-wait.ts'
import { hasGroupWith } from '../../task-model/records/group-limits.ts'
import { entryOf, isJobPart, JOB_OPEN, shownProgress } from '../../task-model/records/job-records.ts'
import { limitsOf, type QueueConfig } from '../../task-model/records/queue-config.ts'
import { replacedBy } from '../../task-model/records/replaced.ts'
import { attemptOf, isTerminal, readRecord, type TaskRecord } from '../../task-model/records/task-record.ts'
import { isGuest, isKeptFromGuests, isUnfit, KEPT_FROM_GUESTS } from '../../task-model/records/unfit.ts'
import type { IdleCause } from '../../task-model/records/worker-record.ts'
import { noteDue, type ReportContext } from '../../task-model/report-basis.ts'
import { awaited, dueAt, factsOf, inTerm, type TaskFacts } from '../../task-model/task-facts.ts'
import type { TaskReasonCode, TaskReport, TaskState } from '../../task-model/task-types.ts'
import { isPrefetched } from '../../task-model/transitions.ts'
import { holdersOf, unreachableFile } from '../../task-model/values/file-holders.ts'
import type { FilePart } from '../../task-model/values/file-part.ts'
import { filesOf } from '../../task-model/values/file-part.ts'
import { missingFileMessage, partsOf } from '../../task-model/values/files.ts'
import { decodeMeta } from '../../task-model/values/meta.ts'
import { displayPart, hasFiles } from '../../task-model/values/value.ts'
import { isAwaited } from './awaited.ts'
import type { Blockers } from './blockers.ts'
import { readIndex } from './queue-index.ts'

/**
 * Builds a task's report. The record of an unfinished task only says `wait`, so this also reads the
 * leases, the workers, the configuration and the task's dependencies to find its state and the
 * reason for it. Without `namesBlocker`, it does not read the other tasks of an ordered group.
 */
export async function reportOf(
  context: ReportContext,
  paths: QueuePaths,
  id: string,
  record: TaskRecord,
  stat: Stat,
  facts: ReportFacts = new ReportFacts(context, paths),
  namesBlocker = true,
): Promise<TaskReport> {
  const { client, basis } = context
  const open = !isTerminal(record)
  const read = (path: string) => readNode(client, path)
  const wid = open ? (await facts.leases()).get(leaseName(id, record.attempt)) : undefined
  // A *prefetched* lease was granted before the worker had a free slot, so its task still waits.
  const isStarted = wid !== undefined && !isPrefetched((await read(paths.lease(wid, id, record.attempt)))?.data)
  const lease = isStarted ? { wid, id, attempt: record.attempt } : null
  const waits = open && lease === null
  const dependencies = waits ? awaited(record) : []
  const states = await Promise.all(
    dependencies.map(async (one) => ({
      one,
      state: readRecord((await read(paths.record(one)))?.data ?? null)?.state ?? 'gone',
    })),
  )
  // Use the dispatcher's clock, because it decides when a task is due. A task without a delay needs
  // no clock.
  const isTimed = waits && (record.delay > 0 || (record.attempt === 0 && record.runAt > 0))
  const time = isTimed ? await facts.time() : null
  // `inTerm` caps timestamps that an earlier leader's clock may have set too far ahead.
  const due = time === null ? 0 : dueAt(record, inTerm(time.term, stat))
  const now = time?.now ?? 0
  noteDue(context, due, now)
  const needed = waits || record.state === 'done' ? [...filesOf(record.value)] : []
  const entry = entryOf(id, record)
  if (waits && isJobPart(entry) && record.needs.includes('files')) {
    const head = readRecord((await read(paths.record(entry.range.job)))?.data ?? null)
    if (head !== null) needed.push(...filesOf(head.value))
  }
  const config = waits ? await facts.config() : {}
  for (const file of open ? [...needed, ...filesOf(record.value)] : needed) {
    basis?.roots.add(FILES).add(HOLDERS)
    basis?.files.add(recordPath(file.id))
  }
  const unreachable = await unreachableFile(context, needed)
  if (waits) basis?.waiting.add(paths.record(id))
  const awaitedBy = waits && isAwaited(client, paths.record(id)) ? await runsHere(client, facts) : []
  const { state, reason, reasonCode } = stateOf(record, {
    config,
    inGroup:
      namesBlocker && limitsOf(config, record.group).ordered
        ? await waitInGroup(client, paths, facts, factsOf(id, record, stat), awaitedBy)
        : null,
    olderRun: waits && record.isDebounced ? await olderRunOf(client, paths, facts, id, record.dedup) : null,
    pausedUntil: waits ? await facts.pausedUntil() : null,
    isJobPaused: waits && isJobPart(entry) && (await facts.pausedJobs()).has(entry.range.prefix),
    isDispatched: waits ? await facts.isDispatched() : true,
    workers: waits ? await facts.workers() : [],
    lease,
    pending: states.flatMap(({ one, state }) => (state === 'wait' ? [one] : [])),
    failed: states.flatMap(({ one, state }) => (state === 'wait' || state === 'done' ? [] : [one])),
    due,
    now,
    unreachable,
    isKeyTaken: record.state === 'done' && unreachable !== null && (await isKeyTaken(context, paths, record.dedup)),
    awaitedBy,
  })
  // What the task waits for may itself wait behind a failure.
  const waitsForOthers = reasonCode === 'dependency' || reasonCode === 'group-order'
  const mayBeStopped = namesBlocker && waitsForOthers && hasGroupWith(config, 'stopOnFailure')
  const stop = mayBeStopped ? await stopOf(client, paths, facts, id) : null
  const attempt = attemptOf(record)
  const { name, fails, crashes, log, failure } = record
  // `by` names the last run, as `<worker id>/<lease name>`.
  const worker = lease?.wid ?? record.by?.split('/', 1)[0] ?? null
  const progress = displayPart(shownProgress(entry, record))
  const labels = worker === null ? undefined : (await facts.workers()).find(({ wid }) => wid === worker)?.labels
  const workerLabels = labels === undefined ? null : ownLabels(labels)
  // For each file of the input, the browsers that store it.
  const holders = open && hasFiles(record.value) ? await holdersOf(client, partsOf(record.value)) : null
  const copies = holders && Math.min(...holders.map(({ length }) => length))
  return {
    id,
    name,
    group: record.group || null,
    meta: decodeMeta(record.meta),
    addedAt: stat.ctime,
    state,
    reason: [reason, stop, stopsOf(record)].filter(Boolean).join('; '),
    reasonCode,
    attempt,
    worker,
    fails,
    crashes,
    progress,
    log,
    failure,
    workerLabels,
    copies,
  }
}

const stopsOf = ({ state, stops }: TaskRecord): string | null =>
  state === 'wait' && stops ? `attempts that ended because the browser stopped their worker: ${stops}` : null

/** Everything besides its record that determines a task's state and the reason for it. */
interface TaskConditions {
  readonly config: QueueConfig
  /** Why it waits in an ordered group. */
  readonly inGroup?: StateWithReason | null
  /** For a debounced task, the id of another task with its key that still has a lease. */
  readonly olderRun?: string | null
  /** True if `retry` would refuse the task, because an unfinished one has its deduplication key. */
  readonly isKeyTaken?: boolean
  /** The end of a timed pause that is in force. */
  readonly pausedUntil: number | null
  /** True for an item or a batch of a job whose pause is in force. */
  readonly isJobPaused?: boolean
  /** True if the queue has an active dispatcher. */
  readonly isDispatched: boolean
  readonly workers: readonly KnownWorker[]
  readonly lease: TaskLease | null
  /** The dependencies that have not ended. `failed` has those that ended without a result. */
  readonly pending: readonly string[]
  readonly failed: readonly string[]
  /**
   * When the next attempt may start, and the current time, by the dispatcher's clock. Both are 0 if
   * the task has no delay.
   */
  readonly due: number
  readonly now: number
  /**
   * The ids of the tasks that run in this page, if this page is waiting for the reported task's
   * result; otherwise empty. One of their handlers may be what is waiting, while it occupies the
   * slot that the reported task needs.
   */
  readonly awaitedBy: readonly string[]
  /** A file of the task's input or result that no open browser has. */
  readonly unreachable?: FilePart | null
}

/** The ids of the tasks that this page runs. */
async function runsHere(client: ZnodeClient, facts: QueueFacts): Promise<readonly string[]> {
  const own = new Set<string>()
  for (const { wid, session } of await facts.workers()) if (session === client.sessionId) own.add(wid)
  const leases = [...(await facts.leases())].filter(([, wid]) => own.has(wid))
  return leases.flatMap(([lease]) => parseLease(lease)?.id ?? [])
}

/** Resolves with the id of another task that has this deduplication key and a lease, or with null. */
async function olderRunOf(
  client: ZnodeClient,
  paths: QueuePaths,
  facts: QueueFacts,
  id: string,
  key: string,
): Promise<string | null> {
  const others = [...(await facts.leases()).keys()].flatMap((lease) => parseLease(lease)?.id ?? [])
  const nodes = await Promise.all(others.map((other) => readNode(client, paths.record(other))))
  return others.find((other, at) => other !== id && readRecord(nodes[at]?.data ?? null)?.dedup === key) ?? null
}

type StateWithReason = Pick<TaskReport, 'state' | 'reasonCode' | 'reason'>

const because = (state: TaskState, reasonCode: TaskReasonCode, reason: string): StateWithReason => ({
  state,
  reasonCode,
  reason,
})
const waiting = (code: TaskReasonCode, reason: string): StateWithReason => because('waiting', code, reason)

const isKeyTaken = async (context: ReportContext, paths: QueuePaths, key: string): Promise<boolean> =>
  key !== '' &&
  [...(await readIndex(context, paths)).tasks.values()].some(({ state, dedup }) => state === 'wait' && dedup === key)

/** Names the failed task that stops this one, and those remedies that would not be refused. */
export function stopReason(blockers: Blockers, task: TaskFacts, failed: TaskFacts, record: TaskRecord | null): string {
  let remedy = blockers.isUsed(failed.id) ? 'retry that task' : 'retry or delete that task'
  if (failed.job !== undefined)
    remedy = `${record?.lacksInput ? 'call map again for' : 'retry'} the job ${failed.job}, or delete it`
  const other = failed.group === '' ? 'the sequence of tasks without a group' : `the group ${failed.group}`
  return `${failed.group === task.group ? 'its group' : other} has stopped at ${failed.id}, which has failed: ${remedy}`
}

/** Resolves with the `stopReason` of a task, or with null if no failure stops it. */
async function stopOf(client: ZnodeClient, paths: QueuePaths, facts: ReportFacts, id: string): Promise<string | null> {
  const blockers = await facts.blockers()
  const failed = blockers.stopOf(id, await facts.leases())
  const task = blockers.nextOf(id)
  if (failed === null || task === undefined) return null
  const item = failed.job === undefined ? null : await readNode(client, paths.record(failed.id))
  return stopReason(blockers, task, failed, readRecord(item?.data ?? null))
}

/** Explains why a task waits in its ordered group. Resolves with null if it is its turn. */
async function waitInGroup(
  client: ZnodeClient,
  paths: QueuePaths,
  facts: ReportFacts,
  task: TaskFacts,
  awaitedBy: readonly string[],
): Promise<StateWithReason | null> {
  const blockers = await facts.blockers()
  const blocker = blockers.of(task.id)
  if (blocker === null) return null
  if (blocker.state === 'failed') {
    const reason = await stopOf(client, paths, facts, task.id)
    return reason === null ? null : waiting('group-stopped', reason)
  }
  const behind = `waits for its turn behind ${blocker.id} in its ordered group`
  // A handler may be awaiting this task if it had started before the task was added. That is no
  // sign of a cycle among the items of one job, or for a single task that is simply the next one.
  const leases = await facts.leases()
  const running = [...leases.keys()].flatMap((lease) => parseLease(lease)?.id ?? [])
  const run = blockers.runningAhead(blocker, running)
  const wid = run && leases.get(leaseName(run.id, run.attempt))
  if (run === undefined || wid === undefined) return waiting('group-order', behind)
  const isSuspect = task.job === undefined ? run !== blocker || awaitedBy.includes(run.id) : run.job !== task.job
  const lease = isSuspect ? await readNode(client, paths.lease(wid, run.id, run.attempt)) : null
  if (lease === null || lease.stat.czxid > task.czxid) return waiting('group-order', behind)
  const through = run === blocker ? '' : `, and ${blocker.id} waits for ${run.id}`
  const what = task.job === undefined ? 'task' : 'job'
  return waiting(
    'group-order',
    `${behind}${through}; if the handler of ${run.id} awaits this ${what}, that is a cycle: give the ${what} another group`,
  )
}

const IDLE: Readonly<Record<IdleCause, string>> = {
  offline: 'offline',
  paused: 'paused',
  hidden: 'in a hidden or frozen page',
  stuck: 'busy with handlers that ignore their abort signal',
  loading: 'loading their Web Workers',
  closing: 'closing',
}

/** Explains why none of these workers has a slot. */
function withoutSlots(workers: readonly KnownWorker[]): StateWithReason {
  const cause = (['offline', 'paused', 'hidden'] as const).find((one) => workers.some(({ idle }) => idle === one))
  const words = new Set(workers.map(({ idle }) => (idle ? IDLE[idle] : 'unavailable')))
  return waiting(
    `worker-${cause ?? 'unavailable'}`,
    `no suitable worker takes tasks now: they are ${[...words].sort().join(', or ') || 'unavailable'}`,
  )
}

const listOf = (ids: readonly string[]): string =>
  ids.length > 3 ? `${ids.slice(0, 3).join(', ')} and ${ids.length - 3} more` : ids.join(', ')

/**
 * Returns the state of a task and a human-readable reason, which is never empty while the task has
 * not ended.
 */
export function stateOf(record: TaskRecord, about: TaskConditions): StateWithReason {
  const { state, failure } = record
  if (state === 'done') {
    if (!about.unreachable) return because(state, 'done', 'done')
    const remedy = record.input === undefined || about.isKeyTaken ? '' : '; retry() runs the task again'
    return because(state, 'result-unavailable', `done, but ${missingFileMessage(about.unreachable)}${remedy}`)
  }
  if (state !== 'wait') return because(state, state, failure === null ? state : `${failure.name}: ${failure.message}`)
  // The id of a newer task with the same deduplication key that has replaced this one.
  const newer = replacedBy(record)
  if (about.lease !== null) {
    const last = newer === null ? '' : `; it is the last one, because ${newer} has replaced the task`
    const loading = record.loadingAt === record.attempt ? ' and is loading its model' : ''
    return because('running', 'running', `attempt ${attemptOf(record)} runs at ${about.lease.wid}${loading}${last}`)
  }
  if (newer !== null) return because('blocked', 'replaced', `will be cancelled, because ${newer} has replaced it`)
  if (about.pending.length > 0) return because('blocked', 'dependency', `waits for ${listOf(about.pending)} to end`)
  if (about.failed.length > 0 && record.onDepFail === 'fail') {
    return because('blocked', 'dependency-failed', `will fail, since ${listOf(about.failed)} did not succeed`)
  }
  // Waiting for an unfinished job (JOB_OPEN) or for unreachable files is stored as a delay, with
  // the explanation in `failure`.
  if (failure?.name === JOB_OPEN && record.delay > 0) return because('blocked', 'dependency', failure.message)
  if (lacksFiles(record))
    return because(about.due > about.now ? 'delayed' : 'waiting', 'input-unavailable', failure?.message ?? '')
  if (about.due > about.now) {
    const isAsked = failure?.name === 'RetryAfter'
    const why = (record.fails > 0 || isAsked) && failure !== null ? `, after ${failure.name}: ${failure.message}` : ''
    const code = record.attempt === 0 ? 'start-time' : isAsked ? 'retry-after' : 'backoff'
    return because('delayed', code, `due at ${new Date(about.due).toISOString()}${why}`)
  }
  if (about.unreachable) return because('waiting', 'input-unavailable', missingFileMessage(about.unreachable))
  return waitingFor(record, about)
}

/** The reason of a task whose name no worker has. */
export const noHandlerFor = (name: string): string => `no worker has a handler for ${name}`

/** Explains why a task that is due has not started. The first obstacle that applies is reported. */
function waitingFor(record: TaskRecord, about: TaskConditions): StateWithReason {
  const { config, isDispatched, pausedUntil, workers, awaitedBy, inGroup } = about
  if (!isDispatched) return waiting('no-dispatcher', 'no dispatcher is in charge of this queue now')
  if (config.paused === true) return waiting('queue-paused', 'the queue is paused')
  if (pausedUntil !== null)
    return waiting('timed-pause', `the queue is paused until ${new Date(pausedUntil).toISOString()}`)
  // A code of its own would break programs that handle every TaskReasonCode.
  if (about.isJobPaused) return waiting('queue-paused', 'its job is paused')
  if (inGroup) return inGroup
  if (about.olderRun)
    return waiting('slot-or-limit', `waits for the handler of ${about.olderRun}, which has its key, to return`)
  const named = workers.filter(({ names }) => names.includes(record.name))
  if (isKeptFromGuests(record.unfit) && named.every(isGuest)) return waiting('worker-unfit', KEPT_FROM_GUESTS)
  if (named.length === 0) return waiting('no-worker', noHandlerFor(record.name))
  if (record.lacksInput) return waiting('no-worker', 'no worker can run it, because its input was not stored')
  // Narrow the workers down: `named` have the handler, `fitting` also have the application's
  // labels, and `suitable` can also fetch its files.
  const { requires } = record
  const fitting = named.filter(({ labels }) => hasLabels(labels, requires))
  if (fitting.length === 0) return waiting('no-worker', `no worker has the labels ${JSON.stringify(requires)}`)
  const noWorker = `no worker for ${record.name}${fitting.length < named.length ? ' with its labels' : ''}`
  const suitable = fitting.filter((worker) => isSuitable(worker, record))
  if (suitable.length === 0)
    return waiting('no-worker', `${noWorker} can fetch its files: they are clients of ZooKeeper servers`)
  if (suitable.every(({ slots }) => slots === 0)) return withoutSlots(suitable)
  // The workers that have returned the task because they cannot run it.
  const { unfit = [] } = record
  if (suitable.every((worker) => isUnfit(unfit, worker.wid, worker))) {
    return waiting('worker-unfit', `no worker that is open can do it: ${unfit.at(-1)?.why}`)
  }
  const { concurrency, rate } = limitsOf(config, record.group)
  if (concurrency === 0)
    return waiting(
      'group-held',
      record.group === '' ? 'tasks without a group are held' : `the group ${record.group} is held`,
    )
  if (awaitedBy.length > 0) {
    return waiting(
      'no-slot',
      `waits for a free slot, while ${listOf(awaitedBy)} may wait in a handler for this task: give the worker more slots, or use after`,
    )
  }
  const limits = [config.concurrency, config.rate, concurrency, rate].some((limit) => limit !== undefined)
  return limits
    ? waiting('slot-or-limit', 'waits for its turn: for a free slot, or a limit of the queue or its group')
    : waiting('no-slot', 'waits for a free slot')
}

/** The queue-wide data that reports need. */
export class ReportFacts extends QueueFacts {
  /** Finds the task behind which another waits in its ordered group, with the queue's index. */
  readonly blockers: () => Promise<Blockers>

  /** `blockers` lets several instances share one update of the index. */
  constructor(context: ReportContext, paths: QueuePaths, blockers?: () => Promise<Blockers>) {
    super(context, paths)
    this.blockers = blockers ?? once(() => blockersIn(context, paths))
  }
}

async function blockersIn(context: ReportContext, paths: QueuePaths): Promise<Blockers> {
  const { blockers } = await readIndex(context, paths)
  if (!blockers.needsTime) return blockers
  // A cached time could be older than the one that another user of the index has set.
  const { now } = await dispatcherTime(context, paths, true)
  noteDue(context, blockers.setTime(now), now)
  return blockers
}
