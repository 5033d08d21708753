// Stores the replies to a session's writes, so that a resent write is not executed twice. Request
// numbers wrap around, so they are compared with `isAfter`.
//
// The *digest* is a hash of the whole replicated state, by which replicas detect that they differ.
// It is a sum of hashes. A reply's hash is added when the reply is stored (`count(1, …)`), and
// subtracted when it is dropped (`count(-1, …)`).

import type { SessionId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { Stat } from '../base/stat.ts'
import type { Zxid } from '../base/zxid.ts'
import { isAfter, replyWeight } from '../jute/numbers.ts'
import type { Digest } from './digest.ts'
import { hash } from './hash.ts'

/** The result of one operation, for its reply. */
export type Outcome =
  | { readonly kind: 'create'; readonly path: string; readonly stat: Stat }
  | { readonly kind: 'stat'; readonly stat: Stat }
  | { readonly kind: 'done' }
  | { readonly kind: 'error'; readonly code: number }

/** The reply to a request. `error` is 0 on success, and otherwise a value of ERROR_CODES. */
export interface Reply {
  readonly error: number
  readonly outcomes: readonly Outcome[]
}

/** A reply, with the number (xid) of its request. */
export interface NumberedReply extends Reply {
  readonly number: number
}

/**
 * A reply in the store. `weight` is its estimated size in bytes. `high` and `low` are the halves of
 * its hash.
 */
interface StoredReply extends NumberedReply {
  readonly weight: number
  readonly high: number
  readonly low: number
}

/** The content of `Replies` as a snapshot stores it. */
export interface RepliesFields {
  readonly numberingId: number
  readonly since: Zxid
  /** The highest request number whose reply has been dropped. */
  readonly forgotten: number
  readonly replies: readonly NumberedReply[]
}

/**
 * The stored replies of one session, which make resent writes idempotent. They are part of the
 * replicated state: a request that is resent with the same number (xid) gets the same reply from
 * any replica, and is never executed twice.
 *
 * A *numbering* is one client object's sequence of request numbers, identified by a random
 * `numberingId`. A client that takes over the session has another id, and starts with no stored
 * replies. A reply is dropped when the client confirms that it has read it. Above
 * LIMITS.repliesBytesMax the oldest ones are dropped as well, but never the newest.
 */
export class Replies {
  readonly numberingId: number
  /**
   * The zxid of the txn that started this numbering. A client remembers it. If it differs after a
   * reconnect, the client knows that the stored replies were discarded meanwhile.
   */
  readonly since: Zxid
  readonly #session: SessionId
  /** The seed for the hashes of this session's replies, derived from the session's id. */
  readonly #seedHigh: number
  readonly #seedLow: number
  readonly #digest: Digest
  readonly #stored = new Map<number, StoredReply>()
  #weight = 0
  #forgotten = 0
  hasEnded = false

  constructor(session: SessionId, numberingId: number, since: Zxid, digest: Digest) {
    this.#session = session
    this.#seedHigh = hash.begin().int(2).bigLong(session).high
    this.#seedLow = hash.low
    this.numberingId = numberingId
    this.since = since
    this.#digest = digest
    this.#countInDigest(1)
  }

  static restored(session: SessionId, fields: RepliesFields, digest: Digest): Replies {
    const replies = new Replies(session, fields.numberingId, fields.since, digest)
    replies.#forgetUpTo(fields.forgotten)
    for (const { number, error, outcomes } of fields.replies) replies.#keep(number, { error, outcomes })
    return replies
  }

  get fields(): RepliesFields {
    return {
      numberingId: this.numberingId,
      since: this.since,
      forgotten: this.#forgotten,
      replies: [...this.#stored.values()],
    }
  }

  /**
   * Replies up to this number have been dropped. If such a request is resent, its outcome is
   * unknown, so it is not executed again.
   */
  get forgotten(): number {
    return this.#forgotten
  }

  get size(): number {
    return this.#stored.size
  }

  get(number: number): Reply | undefined {
    return this.#stored.get(number)
  }

  /** Drops the replies up to `number`, which the client has read. */
  forgetRead(number: number): void {
    if (!isAfter(number, this.#forgotten)) return
    for (const stored of this.#stored.values()) {
      if (isAfter(stored.number, number)) break
      this.#drop(stored)
    }
    this.#forgetUpTo(number)
  }

  add(number: number, reply: Reply): void {
    this.#keep(number, reply)
    if (this.#weight <= LIMITS.repliesBytesMax) return
    for (const oldest of this.#stored.values()) {
      if (this.#weight <= LIMITS.repliesBytesMax || this.#stored.size === 1) break
      this.#drop(oldest)
      if (isAfter(oldest.number, this.#forgotten)) this.#forgetUpTo(oldest.number)
    }
  }

  /** Drops all replies, because the session has ended or another numbering starts. */
  end(): void {
    this.hasEnded = true
    for (const stored of this.#stored.values()) this.#drop(stored)
    this.#countInDigest(-1)
  }

  #keep(number: number, { error, outcomes }: Reply): void {
    let lengths = 0
    hash.begin(this.#seedHigh, this.#seedLow).int(number).int(error)
    for (const outcome of outcomes) {
      if (outcome.kind === 'create') lengths += outcome.path.length
      hashOutcome(outcome)
    }
    hash.finish()
    // The fields are listed one by one, because an object spread would take longer than all the
    // rest of a write.
    const stored: StoredReply = {
      number,
      error,
      outcomes,
      weight: replyWeight(outcomes.length, lengths),
      high: hash.high,
      low: hash.low,
    }
    const before = this.#stored.get(number)
    if (before !== undefined) this.#drop(before)
    this.#stored.set(number, stored)
    this.#weight += stored.weight
    this.#digest.count(1, stored.high, stored.low)
  }

  #drop(stored: StoredReply): void {
    this.#stored.delete(stored.number)
    this.#weight -= stored.weight
    this.#digest.count(-1, stored.high, stored.low)
  }

  #forgetUpTo(number: number): void {
    this.#countInDigest(-1)
    this.#forgotten = number
    this.#countInDigest(1)
  }

  /**
   * Adds this object's own fields to the digest, or subtracts them. This hash begins with 1, and
   * the hashes of replies begin with 2 (in their seed), so that the two kinds differ.
   */
  #countInDigest(sign: 1 | -1): void {
    hash.begin().int(1).bigLong(this.#session).long(this.numberingId).long(this.since).int(this.#forgotten).finish()
    this.#digest.count(sign, hash.high, hash.low)
  }
}

function hashOutcome(outcome: Outcome): void {
  // The length of the kind's name serves as its tag. `stat` and `done` have the same length, but
  // their hashes still differ, because only `stat` is followed by more fields.
  hash.int(outcome.kind.length)
  if (outcome.kind === 'error') hash.int(outcome.code)
  if (outcome.kind === 'error' || outcome.kind === 'done') return
  if (outcome.kind === 'create') hash.text(outcome.path)
  const { stat } = outcome
  hash.long(stat.czxid).long(stat.mzxid).long(stat.pzxid).long(stat.ctime).long(stat.mtime)
  hash.int(stat.version).int(stat.cversion).int(stat.aversion)
  hash.bigLong(stat.ephemeralOwner).int(stat.dataLength).int(stat.numChildren)
}
