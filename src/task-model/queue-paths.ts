// The layout of a task queue's znodes. A task's *record* is its znode. The *dispatcher* assigns a
// task by creating a *lease* node in the worker's *mailbox*, a parent node that the worker watches.
// `wid` is a worker's id, and `sid` a schedule's id.
import { isWord } from './names.ts'
import { parseMarkedRange } from './records/item-ids.ts'

/** The parent of all queues. */
export const QUEUES_ROOT = '/tk/q'
export const BUCKETS = 256

/**
 * Ends the id of a worker that the browser may stop at any time. It is part of the id, because the
 * worker's znode is gone when the dispatcher revokes its leases.
 */
export const STOPPABLE = '-stoppable'

/**
 * A lease assigns one attempt of a task to the worker with the id `wid`. It is the node
 * `a/<wid>/<id>.<attempt>` below the queue.
 */
export interface TaskLease {
  readonly wid: string
  readonly id: string
  readonly attempt: number
}

export const sameLease = (a: TaskLease, b: TaskLease): boolean =>
  a.id === b.id && a.wid === b.wid && a.attempt === b.attempt

/**
 * A request to the worker `wid` to also run a task for which another worker has the lease
 * (speculative execution). It is the node `a/<wid>/+<the lease's wid>+<id>.<attempt>`.
 */
export interface Speculation {
  readonly wid: string
  readonly lease: TaskLease
}

/** The role of a node within a queue, as `QueuePaths.parse` derives it from the path. */
export type QueuePlace =
  | { readonly kind: 'record'; readonly id: string }
  | ({ readonly kind: 'lease' } & TaskLease)
  | ({ readonly kind: 'speculation' } & Speculation)
  | { readonly kind: 'worker'; readonly wid: string }
  | { readonly kind: 'mailbox'; readonly wid: string }
  | { readonly kind: 'schedule'; readonly sid: string }
  | { readonly kind: 'config' }
  | { readonly kind: 'poke' }
  | { readonly kind: 'lead' }
  | { readonly kind: 'other' }

/**
 * Returns the name of the bucket for a task id, a deduplication key or a rate-limited group. There
 * are 256 buckets, so that no node has too many children. The hash is FNV-1a, folded to 8 bits.
 */
export const bucketOf = (id: string): string => bucketName(hashOf(id))

function hashOf(id: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < id.length; i++) hash = Math.imul(hash ^ id.charCodeAt(i), 0x01000193)
  return (hash ^ (hash >>> 8) ^ (hash >>> 16) ^ (hash >>> 24)) & 0xff
}

const bucketName = (index: number): string => index.toString(16).padStart(2, '0')

/** How many consecutive items of a job share a bucket. It is part of the stored format. */
const BUCKET_ITEMS = 1024

/**
 * Returns the name of a job's bucket number `n`. Jobs share 256 further buckets, `g0` to `vf`. Each
 * job begins at the hash of its prefix and continues in order, so its tasks are found in few.
 */
function jobBucket(prefix: string, n: number): string {
  const index = (hashOf(prefix) + n) % BUCKETS
  return (16 + (index >> 4)).toString(32) + (index & 15).toString(16)
}

/** Returns the name of the bucket that has this task's record. */
export function recordBucketOf(id: string): string {
  const range = parseMarkedRange(id)
  return range === null ? bucketOf(id) : jobBucket(range.prefix, Math.floor(range.first / BUCKET_ITEMS))
}

/**
 * Returns the names of the buckets for a job's items before the index `end`, or null if they may be
 * in any bucket.
 */
export function bucketsOfJob(prefix: string, end: number): string[] | null {
  if (parseMarkedRange(`${prefix}0`) === null) return null
  return Array.from({ length: Math.min(BUCKETS, Math.ceil(end / BUCKET_ITEMS)) }, (_, n) => jobBucket(prefix, n))
}

/**
 * The node name of an attempt's lease. A name is never reused, so a run that has lost its lease
 * cannot mistake a later one for its own.
 */
export const leaseName = (id: string, attempt: number): string => `${id}.${attempt}`

/**
 * The id of the task that the schedule `sid` adds for one of its times. A dispatcher whose clock
 * was far ahead may already have used this id. ScheduleRunner then uses a longer one.
 */
export const scheduledTaskId = (sid: string, time: number): string => `${sid}@${time}`

export function parseLease(name: string): { readonly id: string; readonly attempt: number } | null {
  const cut = name.lastIndexOf('.')
  const id = name.slice(0, cut)
  const attempt = name.slice(cut + 1)
  return cut > 0 && isWord(id) && /^(0|[1-9][0-9]{0,14})$/.test(attempt) ? { id, attempt: Number(attempt) } : null
}

/**
 * The paths of a queue's znodes. The data of the queue's root node is its configuration. Below it
 * are:
 *
 * - `lead`: an ephemeral node of the active dispatcher.
 * - `ctl`: its version is that dispatcher's term, and serves as a fencing token.
 * - `t`: the records of the tasks, in buckets.
 * - `x`: one node for each failed task (the dead letters).
 * - `w`: an ephemeral node for each worker.
 * - `a`: a mailbox for each worker, with its leases, its speculative runs and the node `own` (see
 *   `right`).
 * - `d`: deduplication keys, in buckets.
 * - `s`: schedules.
 * - `r`: the usage counters of rate limits.
 * - `stat`: statistics. A client writes `poke` to ask the dispatcher to refresh them.
 * - `stops`: the groups with `stopOnFailure`.
 * - `+<prefix><n>`: which items of an incomplete job have been stored.
 */
export class QueuePaths {
  readonly name: string
  readonly root: string
  readonly lead: string
  readonly ctl: string
  readonly stat: string
  readonly tasks: string
  readonly workers: string
  readonly mailboxes: string
  readonly dead: string
  readonly keys: string
  readonly schedules: string
  /**
   * The parent of the rate limits' counters. It is created on demand, so a queue that never had a
   * rate limit lacks it.
   */
  readonly rates: string
  readonly poke: string
  readonly stops: string

  constructor(name: string) {
    this.name = name
    this.root = `${QUEUES_ROOT}/${name}`
    this.lead = `${this.root}/lead`
    this.ctl = `${this.root}/ctl`
    this.stat = `${this.root}/stat`
    this.tasks = `${this.root}/t`
    this.workers = `${this.root}/w`
    this.mailboxes = `${this.root}/a`
    this.dead = `${this.root}/x`
    this.keys = `${this.root}/d`
    this.schedules = `${this.root}/s`
    this.rates = `${this.root}/r`
    this.poke = `${this.root}/poke`
    this.stops = `${this.root}/stops`
  }

  record(id: string): string {
    return `${this.tasks}/${recordBucketOf(id)}/${id}`
  }

  bucket(index: number): string {
    return `${this.tasks}/${bucketName(index)}`
  }

  deadLetter(id: string): string {
    return `${this.dead}/${id}`
  }

  /** The node of a deduplication key. Its data is the id of the latest task that has the key. */
  key(key: string): string {
    return `${this.keys}/${bucketOf(key)}/${key}`
  }

  schedule(sid: string): string {
    return `${this.schedules}/${sid}`
  }

  worker(wid: string): string {
    return `${this.workers}/${wid}`
  }

  mailbox(wid: string): string {
    return `${this.mailboxes}/${wid}`
  }

  lease(wid: string, id: string, attempt: number): string {
    return `${this.mailboxes}/${wid}/${leaseName(id, attempt)}`
  }

  speculation({ wid, lease }: Speculation): string {
    return `${this.mailboxes}/${wid}/+${lease.wid}+${leaseName(lease.id, lease.attempt)}`
  }

  /**
   * The node that exists while the worker has the right to start runs without asking the
   * dispatcher. That applies to speculative runs, and to *prefetched* tasks, which were assigned
   * before the worker had a free slot. Pausing the queue waits until these nodes are gone, or the
   * rights have expired.
   */
  right(wid: string): string {
    return `${this.mailboxes}/${wid}/own`
  }

  /** Classifies the node at a path of this queue. */
  parse(path: string): QueuePlace {
    // The path is `/tk/q/<queue>/<part>/<first>/<second>`.
    const [, , , , part, first, second, ...more] = path.split('/')
    if (part === undefined && path === this.root) return { kind: 'config' }
    if (first === undefined && (part === 'lead' || part === 'poke')) return { kind: part }
    if (first === undefined || more.length > 0) return { kind: 'other' }
    if (part === 't' && second !== undefined && isWord(second) && recordBucketOf(second) === first) {
      return { kind: 'record', id: second }
    }
    if (part === 'w' && second === undefined) return { kind: 'worker', wid: first }
    if (part === 's' && second === undefined && isWord(first)) return { kind: 'schedule', sid: first }
    if (part !== 'a') return { kind: 'other' }
    if (second === undefined) return { kind: 'mailbox', wid: first }
    // A node in a mailbox. Only a speculation's name has an `owner`: the worker with the lease.
    const [, owner, name = second] = second.startsWith('+') ? second.split('+') : []
    const lease = parseLease(name)
    if (lease === null) return { kind: 'other' }
    if (owner === undefined) return { kind: 'lease', wid: first, ...lease }
    return { kind: 'speculation', wid: first, lease: { wid: owner, ...lease } }
  }
}
