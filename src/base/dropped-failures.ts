// Reports the failed tasks that were deleted for lack of space. The dispatcher counts them in one
// znode, so every replica can tell its own page, also one that was offline at the time.
import { utf8 } from './bytes.ts'

/** The path of the znode that holds the `Dropped` of all queues. */
export const DROPPED_FAILURES = '/tk/dropped-failures'
/** How long a queue keeps a failed task beyond the latest 1000 by default, in milliseconds. */
export const FAILED_FOR: number = 7 * 86_400_000

/** A notice waits this many milliseconds for further deletions, so that one covers a burst. */
const GATHER_MS = 2000
/** The minimum interval between two notices, in milliseconds. */
const NOTICE_EVERY = 10_000
/** This exceeds the size of any count with a queue's name. */
const DATA_BYTES_MAX = 1024

export interface Dropped {
  /** How many tasks were deleted for lack of space. It restarts after a week without any. */
  readonly total: number
  /** The queue of the latest one. */
  readonly queue: string
}

export const NONE_DROPPED: Dropped = { total: 0, queue: '' }

export const encodeDropped = ({ total, queue }: Dropped): Uint8Array => utf8(`${total} ${queue}`)

/**
 * Decodes the znode at the wall time `now`. After a week, the tasks would be gone anyway, so a new
 * device is not told about them. Any client can write the node, so other data counts as none.
 */
export function readDropped(
  node: { readonly data: Uint8Array | null; readonly stat: { readonly mtime: number } } | null,
  now: number,
): Dropped {
  if (node?.data == null || node.data.length > DATA_BYTES_MAX || node.stat.mtime + FAILED_FOR < now) return NONE_DROPPED
  const match = /^(\d{1,15}) ([!-~]+)$/.exec(String.fromCharCode(...node.data))
  return match === null ? NONE_DROPPED : { total: Number(match[1]), queue: match[2] as string }
}

/** Turns the growing count into the messages of the notice `FailedTasksDeleted`. */
export class DroppedNotices {
  #reported: number
  /** When the next notice is due. Null while everything is reported. */
  #dueAt: number | null = null
  #reportedAt = Number.NEGATIVE_INFINITY

  constructor(known: Dropped) {
    this.#reported = known.total
  }

  /** Returns the message that is due at `now` (milliseconds), or null. Call it periodically. */
  next({ total, queue }: Dropped, now: number): string | null {
    if (total < this.#reported) this.#reported = 0
    const count = total - this.#reported
    if (count === 0) return null
    this.#dueAt ??= Math.max(now + GATHER_MS, this.#reportedAt + NOTICE_EVERY)
    if (now < this.#dueAt) return null
    this.#dueAt = null
    this.#reportedAt = now
    this.#reported = total
    return `${count} failed ${count === 1 ? 'task was' : 'tasks were'} deleted early, most recently in the queue "${queue}", because space is short in the tree, a server's quota, a disk or the list of dead letters. Retry or delete failed tasks sooner, make more space, or set keepFailed.`
  }
}
