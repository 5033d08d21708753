import type { Zxid } from '../base/zxid.ts'
import type { Stat } from '../client/api.ts'
import type { Labels } from './names.ts'
import { callOf } from './records/call-order.ts'
import { hasFilesLabel } from './records/capabilities.ts'
import type { OnDepFail, RecordState, TaskRecord } from './records/task-record.ts'
import type { UnfitWorker } from './records/unfit.ts'

/**
 * What the dispatcher keeps in memory of a task's record: neither input nor output. All times are
 * in milliseconds on the leader's clock.
 */
export interface TaskFacts {
  readonly id: string
  readonly state: RecordState
  readonly name: string
  readonly requires: Labels
  readonly priority: number
  /** Among tasks of one transaction: those with lower numbers were added first. */
  readonly call: number
  readonly group: string
  readonly affinity: string
  /** The browsers that have its files, the preferred one first. */
  readonly near?: readonly string[] | undefined
  /** Until then it only goes to a worker in the first of these, if there is one. */
  readonly nearUntil: number
  /** The tasks that it waits for now: see `awaited`. */
  readonly after: readonly string[]
  /** The tasks whose results its attempts may read: all of its `after`, until it has ended. */
  readonly uses: readonly string[]
  readonly onDepFail: OnDepFail
  readonly dedup: string
  readonly attempt: number
  /** How many of its attempts have failed. */
  readonly fails: number
  /** The worker whose attempt has failed last, if it waits for the next one; else ''. */
  readonly failedAt: string
  /** A worker may get its lease before it has a free slot: see `mayPrefetch`. */
  readonly mayPrefetch: boolean
  /** The workers that cannot do it. */
  readonly unfit: readonly UnfitWorker[]
  readonly due: number
  /** 0: never. */
  readonly expiresAt: number
  /** The task is not deleted before this time, even if it has ended: see `throttle`. */
  readonly keptUntil: number
  /** Milliseconds per attempt; 0: none. */
  readonly timeout: number
  /** The size of the record. */
  readonly bytes: number
  /** It was cancelled, and keeps the files of its input for a retry. */
  readonly keepsFiles: boolean
  readonly version: number
  readonly czxid: Zxid
  readonly mzxid: Zxid
  readonly ctime: number
  readonly mtime: number
}

type RecordStat = Pick<Stat, 'version' | 'czxid' | 'mzxid' | 'ctime' | 'mtime' | 'dataLength'>

/** When the next attempt may start, in milliseconds on the leader's clock. */
export function dueAt(record: TaskRecord, stat: Pick<Stat, 'ctime' | 'mtime'>): number {
  if (record.attempt > 0) return stat.mtime + record.delay
  return record.runAt > 0 ? record.runAt : stat.ctime + record.delay
}

/**
 * The tasks that the next attempt waits for. Only the first attempt waits, also the first one after
 * a retry by hand.
 */
export const awaited = ({ state, attempt, waitsAt = 0, after, waitsFor = after }: TaskRecord): readonly string[] =>
  state === 'wait' && attempt === waitsAt ? waitsFor : []

/**
 * Deduplication, affinity and the choice of another worker after a failure depend on the moment of
 * the start. A handler that kills its page immediately may do so before its start is known, so a
 * task is prefetched at most `maxCrashes` times, and never after a crash.
 */
const mayPrefetch = ({ dedup, affinity, fails, crashes, unstarted = 0, maxCrashes }: TaskRecord): boolean =>
  dedup === '' && affinity === '' && fails === 0 && crashes === 0 && unstarted < maxCrashes

/** Milliseconds for which a task waits for a worker that has its files, at most. */
const NEAR_WAIT_MAX = 3000

const NONE: readonly UnfitWorker[] = []

export function factsOf(id: string, record: TaskRecord, stat: RecordStat): TaskFacts {
  // Each field by its name: spreads of several objects take much longer, and every change comes
  // here.
  return {
    id,
    state: record.state,
    name: record.name,
    requires: record.requires,
    priority: record.priority,
    call: callOf(record.nonce),
    group: record.group,
    affinity: record.affinity,
    near: record.near,
    nearUntil: stat.ctime + Math.min(record.copyTime ?? 0, NEAR_WAIT_MAX),
    after: awaited(record),
    uses: record.state === 'wait' ? record.after : [],
    onDepFail: record.onDepFail,
    dedup: record.dedup,
    attempt: record.attempt,
    fails: record.fails,
    failedAt: record.state === 'wait' && record.fails > 0 ? (record.by?.split('/', 1)[0] ?? '') : '',
    mayPrefetch: mayPrefetch(record),
    unfit: record.unfit ?? NONE,
    due: dueAt(record, stat),
    expiresAt: record.expires === 0 ? 0 : stat.ctime + record.expires,
    keptUntil: stat.ctime + record.throttle,
    timeout: record.timeout,
    bytes: stat.dataLength,
    keepsFiles: record.hasInput === true && hasFilesLabel(record.requires),
    version: stat.version,
    czxid: stat.czxid,
    mzxid: stat.mzxid,
    ctime: stat.ctime,
    mtime: stat.mtime,
  }
}

/** The facts of a known task that a worker has just completed. Nothing else of it has changed. */
export const doneFacts = (known: TaskFacts, { version, mzxid, mtime, dataLength: bytes }: RecordStat): TaskFacts => ({
  ...known,
  state: 'done',
  after: [],
  uses: [],
  bytes,
  version,
  mzxid,
  mtime,
})

/**
 * When a dispatcher's term began: the zxid of its election, and its time (milliseconds, leader's
 * clock).
 */
export interface TermStart {
  readonly zxid: Zxid
  readonly at: number
}

/**
 * A Stat with times that the dispatcher of this term can use. A node that was written before the
 * term may have a time of another leader, whose clock was ahead. It would count as written in the
 * future, so its times are at most that of the term's beginning.
 */
export function inTerm({ zxid, at }: TermStart, stat: Stat): Stat {
  const ctime = stat.czxid > zxid ? stat.ctime : Math.min(stat.ctime, at)
  const mtime = stat.mzxid > zxid ? stat.mtime : Math.min(stat.mtime, at)
  return ctime === stat.ctime && mtime === stat.mtime ? stat : { ...stat, ctime, mtime }
}
