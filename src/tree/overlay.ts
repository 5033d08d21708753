// The leader *prepares* a request by validating it and turning it into a txn, which is applied only
// after it is committed. Later requests must be validated against its effect before that, so the
// *overlay* records it. A *numbering* is a client's sequence of request numbers (xids), which
// continues across reconnects.

import type { SessionId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Acls } from './acl.ts'
import { ownerKind, PERSISTENT } from './owner.ts'
import type { Session } from './sessions.ts'
import type { State } from './state.ts'

/**
 * A node as it will be once all prepared txns are applied, reduced to the fields that request
 * validation needs. Immutable.
 */
export interface Draft {
  readonly exists: boolean
  readonly version: number
  /** How many children were ever created in this node; the next sequence number. */
  readonly creates: number
  readonly aversion: number
  readonly numChildren: number
  readonly acl: Acls
  /** The session of an ephemeral node, or a marker for a persistent, container or TTL node. */
  readonly owner: bigint
  readonly czxid: Zxid
  readonly mzxid: Zxid
}

/** A pending value, with the zxid of the last txn that changed it. */
type Latest<T> = { readonly zxid: Zxid; readonly value: T }
/** One entry of the undo journal: what was changed, and its previous value. */
type Step =
  | { readonly zxid: Zxid; readonly path: string; readonly before: Latest<Draft> | undefined }
  | { readonly zxid: Zxid; readonly session: SessionId; readonly before: Latest<Session | null> | undefined }

interface PendingNumber {
  readonly zxid: Zxid
  readonly session: SessionId
  readonly number: number
}

/**
 * A placeholder that no real request has as its number. Among a session's pending numbers, it marks
 * a prepared txn that starts a new numbering.
 */
const RENUMBERED = 0

/**
 * The numbers (xids) of each session's requests that are prepared but not yet applied. `Replies`
 * has those that are applied. With both, the leader recognizes a request that a client resends.
 */
class PendingNumbers {
  readonly #bySession = new Map<SessionId, Set<number>>()
  /** Ascending zxids. Those before `#firstPending` are applied. */
  #order: PendingNumber[] = []
  #firstPending = 0

  has(session: SessionId, number: number): boolean {
    return this.#bySession.get(session)?.has(number) ?? false
  }

  add(zxid: Zxid, session: SessionId, number: number): void {
    this.#order.push({ zxid, session, number })
    const numbers = this.#bySession.get(session)
    if (numbers === undefined) this.#bySession.set(session, new Set([number]))
    else numbers.add(number)
  }

  /** Discards the session's pending numbers, because the txn `zxid` restarts its numbering. */
  renumber(zxid: Zxid, session: SessionId): void {
    if (this.#bySession.delete(session)) {
      this.#order = this.#order.slice(this.#firstPending).filter((one) => one.session !== session)
      this.#firstPending = 0
    }
    this.add(zxid, session, RENUMBERED)
  }

  /**
   * True while a txn that starts a new numbering is prepared but not yet applied. The session's
   * stored replies then still belong to the old numbering.
   */
  isRenumbered(session: SessionId): boolean {
    return this.has(session, RENUMBERED)
  }

  /** Drops the numbers up to `zxid`, whose txns are now applied. */
  applied(zxid: Zxid): void {
    for (let one = this.#order[this.#firstPending]; one !== undefined && one.zxid <= zxid;) {
      const numbers = this.#bySession.get(one.session)
      if (numbers?.delete(one.number) && numbers.size === 0) this.#bySession.delete(one.session)
      one = this.#order[++this.#firstPending]
    }
    if (this.#firstPending * 2 > this.#order.length) {
      this.#order = this.#order.slice(this.#firstPending)
      this.#firstPending = 0
    }
  }
}

/**
 * The leader's view of the state, including all txns that are prepared but not yet applied. It
 * exists only while the leader accepts requests. It corresponds to ZooKeeper's
 * `outstandingChanges`. Rolling back a failed `multi` also restores the parents of the changed
 * nodes (see ZOOKEEPER-1624).
 */
export class Overlay {
  readonly #state: State
  readonly #drafts = new Map<string, Latest<Draft>>()
  /** Indexes the ephemeral drafts by owner, because many sessions may end together. */
  readonly #owned = new Map<bigint, Set<string>>()
  readonly #sessions = new Map<SessionId, Latest<Session | null>>()
  /**
   * The undo journal, in ascending order of zxids. The steps before `#firstPending` are applied.
   */
  #journal: Step[] = []
  /**
   * The numbers of the prepared requests. `rollBack` does not remove them, because a client may
   * also resend a request that was rejected, and the leader must recognize it.
   */
  readonly pendingNumbers: PendingNumbers = new PendingNumbers()
  #firstPending = 0

  constructor(state: State) {
    this.#state = state
  }

  node(path: string): Draft | undefined {
    const latest = this.#drafts.get(path)
    if (latest !== undefined) return latest.value.exists ? latest.value : undefined
    const node = this.#state.tree.get(path)
    if (node === undefined) return undefined
    const { version, creates, aversion, numChildren, acl, owner, czxid, mzxid } = node
    return { exists: true, version, creates, aversion, numChildren, acl, owner, czxid, mzxid }
  }

  setNode(zxid: Zxid, path: string, value: Draft): void {
    this.#journal.push({ zxid, path, before: this.#drafts.get(path) })
    this.#putDraft(path, { zxid, value })
  }

  #putDraft(path: string, latest: Latest<Draft> | undefined): void {
    const before = this.#ownerOf(path)
    put(this.#drafts, path, latest)
    const owner = this.#ownerOf(path)
    if (owner === before) return
    const left = this.#owned.get(before)
    if (left?.delete(path) && left.size === 0) this.#owned.delete(before)
    if (owner !== PERSISTENT) this.#owned.set(owner, (this.#owned.get(owner) ?? new Set()).add(path))
  }

  /** The owner, if the draft at this path is an ephemeral node that will exist; else PERSISTENT. */
  #ownerOf(path: string): bigint {
    const draft = this.#drafts.get(path)?.value
    return draft?.exists === true && ownerKind(draft.owner) === 'ephemeral' ? draft.owner : PERSISTENT
  }

  /**
   * The number of sessions in the applied state. Prepared txns that create or close one do not
   * count.
   */
  get sessions(): number {
    return this.#state.sessions.size
  }

  session(id: SessionId): Session | undefined {
    const latest = this.#sessions.get(id)
    return latest === undefined ? this.#state.sessions.get(id) : (latest.value ?? undefined)
  }

  /** Records a pending change of a session. A null `value` means that it is closed. */
  setSession(zxid: Zxid, session: SessionId, value: Session | null): void {
    this.#journal.push({ zxid, session, before: this.#sessions.get(session) })
    this.#sessions.set(session, { zxid, value })
  }

  /** The ephemeral nodes that the session will own. */
  ephemeralsOf(session: SessionId): string[] {
    const paths: string[] = []
    for (const path of this.#state.tree.ephemeralsOf(session)) if (!this.#drafts.has(path)) paths.push(path)
    return [...paths, ...(this.#owned.get(session) ?? [])]
  }

  /**
   * The current position in the undo journal, for `rollBack`. Valid only until the next call of
   * `applied`.
   */
  get mark(): number {
    return this.#journal.length
  }

  /** Undoes everything since the mark. */
  rollBack(mark: number): void {
    for (let step = this.#journal.length - 1; step >= mark; step--) {
      const undone = this.#journal.pop() as Step
      if ('path' in undone) this.#putDraft(undone.path, undone.before)
      else put(this.#sessions, undone.session, undone.before)
    }
  }

  /** Drops the pending changes up to `zxid`, which are now applied to the state. */
  applied(zxid: Zxid): void {
    this.pendingNumbers.applied(zxid)
    for (let step = this.#journal[this.#firstPending]; step !== undefined && step.zxid <= zxid;) {
      if ('path' in step) this.#forgetDraft(step.path, zxid)
      else this.#forgetSession(step.session, zxid)
      step = this.#journal[++this.#firstPending]
    }
    if (this.#firstPending * 2 > this.#journal.length) {
      this.#journal = this.#journal.slice(this.#firstPending)
      this.#firstPending = 0
    }
  }

  #forgetDraft(path: string, zxid: Zxid): void {
    const latest = this.#drafts.get(path)
    if (latest !== undefined && latest.zxid <= zxid) this.#putDraft(path, undefined)
  }

  #forgetSession(session: SessionId, zxid: Zxid): void {
    const latest = this.#sessions.get(session)
    if (latest !== undefined && latest.zxid <= zxid) this.#sessions.delete(session)
  }
}

function put<K, V>(map: Map<K, V>, key: K, value: V | undefined): void {
  if (value === undefined) map.delete(key)
  else map.set(key, value)
}
