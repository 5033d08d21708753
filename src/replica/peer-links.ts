import { EMPTY } from '../base/bytes.ts'
import type { LinkId } from '../base/ids.ts'
import type { PeerLink } from '../transport/peer-link.ts'
import type { Fact } from '../zab/facts.ts'
import type { Message, SnapshotChunk } from '../zab/messages.ts'
import type { Platform } from './api.ts'

/**
 * While one follower writes without pause, the other one gets a batch every PAUSE_MS milliseconds,
 * if it has sent no request for QUIET_MS. A follower that has sent one gets each batch, because its
 * clients may be waiting for their turn at a lock, or for a task.
 */
const PAUSE_MS = 8
const QUIET_MS = 1000

interface Outgoing {
  readonly link: PeerLink
  waiting: Message[]
  /** Has the peer sent requests since it last got a proposal? */
  hasAsked: boolean
  /** When its last request came. */
  askedAt: number
  /** Was its last Commit an early one? Then it and this leader are a quorum. */
  decides: boolean
}

const isProposal = ({ kind }: Message): boolean => kind === 'proposal'
const mayBeLate = (message: Message): boolean => isProposal(message) || message.kind === 'commit'

/**
 * The links of this replica to its peers. The messages of a turn wait here for its end, or until
 * the replica applies entries. All those for one link then leave as one batch, in order.
 */
export class PeerLinks {
  readonly #links = new Map<LinkId, Outgoing>()
  /** Links whose messages wait for the leader's write, or for the end of a pause. */
  readonly #deferred = new Set<Outgoing>()
  readonly #platform: Pick<Platform, 'now' | 'every'>
  /** Stops the timer of the pauses. Null: there is no pause. */
  #stopPauses: (() => void) | null = null

  constructor(platform: Pick<Platform, 'now' | 'every'>) {
    this.#platform = platform
  }

  get size(): number {
    return this.#links.size
  }

  all(): PeerLink[] {
    return [...this.#links.values()].map(({ link }) => link)
  }

  /** `received` gets each message that arrives on the link. */
  add(link: PeerLink, received: (fact: Fact) => void): void {
    const out: Outgoing = { link, waiting: [], hasAsked: false, askedAt: -QUIET_MS, decides: false }
    this.#links.set(link.id, out)
    link.onmessages = (messages) => {
      for (const message of messages) {
        if (message.kind === 'request') {
          out.hasAsked = true
          out.askedAt = this.#platform.now()
          this.#deferred.delete(out)
        }
        received({ kind: 'received', from: link.peer, link: link.id, message })
      }
    }
  }

  remove(link: PeerLink): void {
    this.#links.delete(link.id)
  }

  send(to: LinkId, message: Message): void {
    const out = this.#links.get(to)
    if (out === undefined) return
    out.waiting.push(message)
    if (message.kind === 'commit') out.decides = message.early === true
  }

  /**
   * Sends the messages that wait for this link, and then the snapshot. The link reads the chunks as
   * it can take them. What is sent later comes after them, except heartbeats.
   */
  sendSnapshot(to: LinkId, nonce: number, chunks: Iterable<Uint8Array>): void {
    const messages = new SnapshotMessages(nonce, chunks[Symbol.iterator]())
    const out = this.#links.get(to)
    if (out === undefined) return void messages.return()
    this.#flush(out)
    out.link.sendStream(messages)
  }

  flush(): void {
    for (const out of this.#links.values()) if (!this.#deferred.has(out)) this.#flush(out)
    this.flushDeferred()
  }

  /**
   * Like `flush`. But if a follower that has asked for a proposal is a quorum with this leader, its
   * clients wait for these two disks only. The other follower then gets the proposal after the
   * leader's write, in one batch with its early Commit. That saves a message, and the write begins
   * sooner. The caller must call `flushDeferred` before the turn ends.
   */
  flushBeforeWrite(): void {
    const followers = [...this.#links.values()].filter(({ waiting }) => waiting.some(isProposal))
    if (!followers.some(({ hasAsked, decides }) => hasAsked && decides)) {
      // For a new proposal, either follower may be the one that completes the quorum.
      if (followers.some((out) => !this.#deferred.has(out))) this.#deferred.clear()
      return this.flush()
    }
    for (const out of followers) if (!out.hasAsked) this.#deferred.add(out)
    for (const out of this.#links.values()) if (!this.#deferred.has(out)) this.#flush(out)
  }

  /**
   * Sends what has waited for the write, and begins a pause if the follower is quiet. Its proposals
   * and Commits then gather until the pause ends, so that it wakes and flushes its disk once for
   * all of them. Any other message takes them along at once. `mayWait` false: all leaves now.
   */
  flushDeferred(mayWait = true): void {
    for (const out of this.#deferred) {
      if (mayWait && this.#platform.now() - out.askedAt >= QUIET_MS) {
        if (this.#stopPauses !== null && out.waiting.every(mayBeLate)) continue
        this.#stopPauses ??= this.#platform.every(PAUSE_MS, () => this.#pauseEnded())
      }
      this.#deferred.delete(out)
      this.#flush(out)
    }
  }

  /** Another pause follows if something has gathered in this one. */
  #pauseEnded(): void {
    if (this.#deferred.size > 0) return this.flushDeferred(false)
    this.#stopPauses?.()
    this.#stopPauses = null
  }

  #flush(out: Outgoing): void {
    if (out.waiting.length === 0) return
    const messages = out.waiting
    out.waiting = []
    if (messages.some(isProposal)) out.hasAsked = false
    out.link.send(messages)
  }

  close(id: LinkId, reason: string): void {
    const out = this.#links.get(id)
    if (out === undefined) return
    this.#flush(out)
    this.#links.delete(id)
    out.link.close(reason)
  }

  closeAll(reason: string): void {
    for (const id of [...this.#links.keys()]) this.close(id, reason)
    this.#deferred.clear()
    this.#pauseEnded()
  }
}

const END = { value: undefined, done: true } as const

/**
 * Turns a snapshot's chunks into messages. It reads one chunk ahead, because the last message says
 * that it is the last.
 *
 * It is no generator, because `return` must end the iterator of the chunks, for which the tree
 * keeps old versions, even if nothing was read yet. A generator that has not begun would not do it.
 */
class SnapshotMessages implements IterableIterator<SnapshotChunk, undefined> {
  readonly #nonce: number
  readonly #chunks: Iterator<Uint8Array>
  #next: IteratorResult<Uint8Array> | null = null
  #isOver = false

  constructor(nonce: number, chunks: Iterator<Uint8Array>) {
    this.#nonce = nonce
    this.#chunks = chunks
  }

  [Symbol.iterator](): this {
    return this
  }

  next(): IteratorResult<SnapshotChunk, undefined> {
    if (this.#isOver) return END
    const { value } = this.#next ?? this.#chunks.next()
    this.#next = this.#chunks.next()
    this.#isOver = this.#next.done === true
    const message = { kind: 'snapshotChunk', nonce: this.#nonce, last: this.#isOver, bytes: value ?? EMPTY } as const
    return { value: message, done: false }
  }

  return(): typeof END {
    this.#isOver = true
    this.#chunks.return?.()
    return END
  }
}
