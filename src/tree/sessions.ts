import type { SessionId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Digest } from './digest.ts'
import { hash } from './hash.ts'
import { Replies, type RepliesFields } from './replies.ts'

/** The replicated state of a session. Immutable. */
export interface Session {
  readonly id: SessionId
  /** Milliseconds. */
  readonly timeout: number
  readonly password: Uint8Array
  /**
   * The id of the connection that owns the session. Requests from others fail with SessionMoved.
   */
  readonly origin: number
  /**
   * Identifies the client's sequence of request numbers, by which resent writes are recognized
   * (replies.ts). 0 if the client does not use that extension.
   */
  readonly numberingId: number
}

/**
 * The replicated sessions, like ZooKeeper's sessionsWithTimeouts. Unlike there, passwords are
 * stored too, because they are random and not derived from the session id.
 */
export class SessionTable {
  readonly #sessions = new Map<SessionId, Session>()
  readonly #replies = new Map<SessionId, Replies>()
  /**
   * The hash of the whole replicated state, which is a sum of hashes. A session's hash is added
   * when the session enters the table, and subtracted when it leaves.
   */
  readonly #digest: Digest

  constructor(digest: Digest) {
    this.#digest = digest
  }

  get size(): number {
    return this.#sessions.size
  }

  get(id: SessionId): Session | undefined {
    return this.#sessions.get(id)
  }

  values(): IterableIterator<Session> {
    return this.#sessions.values()
  }

  /** Adds a session, or replaces the one with the same id. */
  set(session: Session): void {
    this.#remove(session.id)
    this.#sessions.set(session.id, session)
    this.#countInDigest(1, session)
  }

  delete(id: SessionId): void {
    this.#endReplies(id)
    this.#remove(id)
  }

  /** Returns the replies that are stored for resent requests, if the client uses that extension. */
  replies(id: SessionId): Replies | undefined {
    return this.#replies.get(id)
  }

  /**
   * Discards the session's stored replies, and starts a new sequence of request numbers at `zxid`.
   * If `numberingId` is 0, no replies are stored from now on.
   */
  startReplies(id: SessionId, numberingId: number, zxid: Zxid): void {
    this.#endReplies(id)
    if (numberingId !== 0) this.#replies.set(id, new Replies(id, numberingId, zxid, this.#digest))
  }

  /** Takes replies from a snapshot. Their session must be in the table. */
  restoreReplies(session: Session, fields: RepliesFields): void {
    this.set({ ...session, numberingId: fields.numberingId })
    this.#replies.set(session.id, Replies.restored(session.id, fields, this.#digest))
  }

  #endReplies(id: SessionId): void {
    this.#replies.get(id)?.end()
    this.#replies.delete(id)
  }

  #remove(id: SessionId): void {
    const session = this.#sessions.get(id)
    if (session === undefined) return
    this.#countInDigest(-1, session)
    this.#sessions.delete(id)
  }

  #countInDigest(sign: 1 | -1, { id, timeout, password, origin, numberingId }: Session): void {
    hash.begin().bigLong(id).bytes(password).int(timeout).long(origin).long(numberingId).finish()
    this.#digest.count(sign, hash.high, hash.low)
  }
}
