import type { SessionId } from '../base/ids.ts'

/** A session is due at most this many milliseconds after its timeout. */
const BUCKET_MS = 250

/**
 * Tracks, in the leader, when each session expires if its client stays silent. Sessions are grouped
 * into time buckets, so that `touch` costs O(1). It corresponds to ZooKeeper's ExpiryQueue.
 */
export class SessionExpiry {
  readonly #buckets = new Map<number, Set<SessionId>>()
  readonly #bucketOf = new Map<SessionId, number>()
  /** The first bucket that was not emptied yet. */
  #next: number

  constructor(now: number) {
    this.#next = Math.floor(now / BUCKET_MS)
  }

  /**
   * Restarts a session's timeout from `now`, because its client was active. Also adds new sessions.
   */
  touch(session: SessionId, timeout: number, now: number): void {
    const bucket = Math.max(this.#next, Math.ceil((now + timeout) / BUCKET_MS))
    const before = this.#bucketOf.get(session)
    if (before === bucket) return
    this.remove(session)
    this.#bucketOf.set(session, bucket)
    const sessions = this.#buckets.get(bucket)
    if (sessions === undefined) this.#buckets.set(bucket, new Set([session]))
    else sessions.add(session)
  }

  has(session: SessionId): boolean {
    return this.#bucketOf.has(session)
  }

  remove(session: SessionId): void {
    const bucket = this.#bucketOf.get(session)
    if (bucket === undefined) return
    this.#bucketOf.delete(session)
    const sessions = this.#buckets.get(bucket)
    sessions?.delete(session)
    if (sessions?.size === 0) this.#buckets.delete(bucket)
  }

  /** Removes and returns the sessions that have expired. */
  due(now: number): SessionId[] {
    const out: SessionId[] = []
    for (; this.#next * BUCKET_MS <= now; this.#next++) {
      const sessions = this.#buckets.get(this.#next)
      if (sessions === undefined) continue
      this.#buckets.delete(this.#next)
      for (const session of sessions) {
        this.#bucketOf.delete(session)
        out.push(session)
      }
    }
    return out
  }
}
