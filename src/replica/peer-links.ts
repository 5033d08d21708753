import { EMPTY } from '../base/bytes.ts'
import { debug } from '../base/debug.ts'
import type { LinkId } from '../base/ids.ts'
import type { PeerLink } from '../transport/peer-link.ts'
import type { Fact } from '../zab/facts.ts'
import type { Message, SnapshotChunk } from '../zab/messages.ts'
import type { Platform } from './api.ts'

/**
 * While one follower writes continuously, the other one gets a batch every PAUSE_MS milliseconds,
 * provided that it is *quiet*: it has forwarded no request for QUIET_MS. Otherwise its clients may
 * be waiting for a lock or a task.
 */
const PAUSE_MS = 20
const QUIET_MS = 1000

interface Outgoing {
  readonly link: PeerLink
  waiting: Message[]
  /** True if the peer has forwarded client requests since it last got a proposal. */
  hasAsked: boolean
  /** When it last forwarded one. */
  askedAt: number
  /**
   * True if this leader and the peer alone form a quorum. That is inferred from the last Commit to
   * the peer being an *early* one. A leader sends an early Commit right after its own write,
   * without waiting for the peer's ack. The entry is committed once the peer has written it too.
   */
  decides: boolean
}

const isProposal = ({ kind }: Message): boolean => kind === 'proposal'
const mayBeLate = (message: Message): boolean => isProposal(message) || message.kind === 'commit'

/**
 * This replica's links to its peers. Outgoing messages are buffered until the end of the turn (one
 * iteration of the replica's loop), or until the replica applies entries. All messages for one link
 * are then sent as one batch, in order.
 */
export class PeerLinks {
  readonly #links = new Map<LinkId, Outgoing>()
  /** Links whose messages wait for the leader's write, or for the end of a pause. */
  readonly #deferred = new Set<Outgoing>()
  readonly #platform: Pick<Platform, 'now' | 'every'>
  /** Stops the timer of the pauses. Null outside a pause. */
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

  /** Registers a link. `received` is called for each message that arrives on it. */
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
   * Sends the messages buffered for this link, and then the snapshot. The link pulls the chunks as
   * backpressure allows. Later messages queue behind them, except heartbeats.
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
   * Like `flush`, with one optimization for a leader. Suppose that a follower has forwarded a
   * request, and forms a quorum with the leader. Its client then waits only for the disks of these
   * two. So the proposals for followers that forwarded no request are held back until after the
   * leader's write, and are sent in one batch with their early Commit. That saves a message, and
   * the write starts sooner. The caller must call `flushDeferred` before the turn ends.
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
   * Sends the messages that have waited for the leader's write, and begins a pause for a quiet
   * follower. Its proposals and Commits then accumulate, so that it wakes and fsyncs once for all of
   * them. Any other message sends them immediately, and so does a call without `mayWait`.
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

  /** Another pause follows if messages have accumulated during this one. */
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
    debug?.('link', `closing ${id} to ${out.link.peer}: ${reason}`)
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
 * Turns a snapshot's chunks into messages. It reads one chunk ahead, because the last message must
 * be flagged as such.
 *
 * The tree retains old node versions until the chunk iterator is closed, so `return` must close it
 * even if nothing was read yet. That is why this is a class: a generator that has not started would
 * skip its cleanup.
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
