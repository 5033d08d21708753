import { isWord } from './names.ts'

/** The parent of all queues. */
export const QUEUES_ROOT = '/tk/q'
export const BUCKETS = 256

/** The name of the queue that this path belongs to, or null. */
export function queueOf(path: string): string | null {
  const [name] = path.startsWith(`${QUEUES_ROOT}/`) ? path.slice(QUEUES_ROOT.length + 1).split('/', 1) : []
  return name || null
}

/**
 * A lease gives one attempt of a task to the worker `wid`. It is the node `a/<wid>/<id>.<attempt>`.
 */
export interface TaskLease {
  readonly wid: string
  readonly id: string
  readonly attempt: number
}

export const sameLease = (a: TaskLease, b: TaskLease): boolean =>
  a.id === b.id && a.wid === b.wid && a.attempt === b.attempt

/**
 * Asks the worker `wid` to run the task of another worker's lease, too. It is the node
 * `a/<wid>/+<the lease's wid>+<id>.<attempt>`, which the previous release ignores.
 */
export interface Speculation {
  readonly wid: string
  readonly lease: TaskLease
}

/** What the node at a path of a queue is for. */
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
 * The bucket of an id or a key, or of a group whose rate is counted. There are 256, so that no node
 * has too many children. The hash is FNV-1a, folded to 8 bits.
 */
export function bucketOf(id: string): string {
  let hash = 0x811c9dc5
  for (let i = 0; i < id.length; i++) hash = Math.imul(hash ^ id.charCodeAt(i), 0x01000193)
  return bucketName((hash ^ (hash >>> 8) ^ (hash >>> 16) ^ (hash >>> 24)) & 0xff)
}

const bucketName = (index: number): string => index.toString(16).padStart(2, '0')

/** The name of the lease for one attempt. No later lease has the same name: see transitions.ts. */
export const leaseName = (id: string, attempt: number): string => `${id}.${attempt}`

/**
 * The id of the task that a schedule adds for one of its times. If a task that was added far too
 * early has this id, the new one gets a longer one: see ScheduleRunner.
 */
export const scheduledTaskId = (sid: string, time: number): string => `${sid}@${time}`

export function parseLease(name: string): { readonly id: string; readonly attempt: number } | null {
  const cut = name.lastIndexOf('.')
  const id = name.slice(0, cut)
  const attempt = name.slice(cut + 1)
  return cut > 0 && isWord(id) && /^(0|[1-9][0-9]{0,14})$/.test(attempt) ? { id, attempt: Number(attempt) } : null
}

/** The path of the task's record if this is the path of a lease; else null. */
export function recordOfLease(path: string): string | null {
  const [queue, part, , name = ''] = path.startsWith(`${QUEUES_ROOT}/`)
    ? path.slice(QUEUES_ROOT.length + 1).split('/')
    : []
  const lease = part === 'a' ? parseLease(name) : null
  return lease === null ? null : `${QUEUES_ROOT}/${queue}/t/${bucketOf(lease.id)}/${lease.id}`
}

/**
 * The znodes of a queue. The data of its own node is the configuration. Below it are:
 *
 * - `lead`: ephemeral, of the dispatcher that is in charge. `ctl`: its version is that dispatcher's
 *   term.
 * - `t`: the records of the tasks, in buckets. `x`: one node for each failed task.
 * - `w`: the workers, ephemeral. `a`: their mailboxes. A mailbox has the worker's leases, its
 *   speculative runs and, as `own`, its RunRight.
 * - `d`: deduplication keys, in buckets. `s`: schedules. `r`: how much of the rates is used.
 * - `stat`: statistics. `poke`: written by a client that wants them brought up to date.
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
  /** Created by the first dispatcher that needs it. Queues that never had a rate lack it. */
  readonly rates: string
  readonly poke: string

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
  }

  record(id: string): string {
    return `${this.tasks}/${bucketOf(id)}/${id}`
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

  keyBucket(index: number): string {
    return `${this.keys}/${bucketName(index)}`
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

  /** Exists while the worker may start prefetched and speculative runs: see RunRight. */
  right(wid: string): string {
    return `${this.mailboxes}/${wid}/own`
  }

  /** What the node at this path is for. */
  parse(path: string): QueuePlace {
    const [, , , , part, first, second, ...more] = path.split('/')
    if (part === undefined && path === this.root) return { kind: 'config' }
    if (first === undefined && (part === 'lead' || part === 'poke')) return { kind: part }
    if (first === undefined || more.length > 0) return { kind: 'other' }
    if (part === 't' && second !== undefined && isWord(second) && bucketOf(second) === first) {
      return { kind: 'record', id: second }
    }
    if (part === 'w' && second === undefined) return { kind: 'worker', wid: first }
    if (part === 's' && second === undefined && isWord(first)) return { kind: 'schedule', sid: first }
    if (part !== 'a') return { kind: 'other' }
    if (second === undefined) return { kind: 'mailbox', wid: first }
    const [, owner, name = second] = second.startsWith('+') ? second.split('+') : []
    const lease = parseLease(name)
    if (lease === null) return { kind: 'other' }
    if (owner === undefined) return { kind: 'lease', wid: first, ...lease }
    return { kind: 'speculation', wid: first, lease: { wid: owner, ...lease } }
  }
}
