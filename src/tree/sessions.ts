import type { SessionId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Digest } from './digest.ts'
import { hash } from './hash.ts'
import { Replies, type RepliesFields } from './replies.ts'

/** What all replicas know of a session. Never changed, only replaced. */
export interface Session {
  readonly id: SessionId
  /** Milliseconds. */
  readonly timeout: number
  readonly password: Uint8Array
  /** The connection that has the session. A request of another one is refused (SessionMoved). */
  readonly origin: number
  /**
   * The id of the client's request numbering (see replies.ts). 0: the client does not number its
   * requests.
   */
  readonly numberingId: number
}

/**
 * The replicated sessions. ZooKeeper: sessionsWithTimeouts; here a password is random and no
 * function of the id.
 */
export class SessionTable {
  readonly #sessions = new Map<SessionId, Session>()
  readonly #replies = new Map<SessionId, Replies>()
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

  /** Adds, or replaces one of the same id. */
  set(session: Session): void {
    this.#remove(session.id)
    this.#sessions.set(session.id, session)
    this.#countInDigest(1, session)
  }

  delete(id: SessionId): void {
    this.#endReplies(id)
    this.#remove(id)
  }

  /** The remembered replies, if the client numbers its requests. */
  replies(id: SessionId): Replies | undefined {
    return this.#replies.get(id)
  }

  /**
   * Another numbering begins with this txn. `numberingId` 0: from here on the client does not
   * number its requests.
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
