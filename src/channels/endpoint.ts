import type { SessionId } from '../base/ids.ts'
import { ENDED_MAX, FIRST_LIST_MAX, GONE_AFTER, IN_FLIGHT_MS } from './limits.ts'
import { LocalStream, type StreamListener } from './local-stream.ts'
import {
  decodeRefusal,
  decodeRouted,
  isAnnouncement,
  type NodeId,
  nodeOf,
  type Routed,
  type Stream,
} from './messages.ts'
import { Receiver } from './receiver.ts'
import type { RemoteStream } from './remote-stream.ts'
import { Router } from './router.ts'
import { Sender } from './sender.ts'
import { Timetable } from './timetable.ts'

/**
 * One page's end of the protocol for messages and presence between pages, with one *stream* for
 * each open channel. The page is linked to one replica, which forwards its messages. Pages and
 * replicas are the *nodes* of a routing graph, and each floods an *announcement* of its links and
 * streams. A *shared value* is a page's presence state in a channel, such as its cursor.
 *
 * This class has no clock and does no I/O. Its caller sets `time.now` before each call, calls
 * `ticked` at `time.dueAt`, and then sends what is queued in `router`.
 *
 * Messages are neither retransmitted nor stored, and a change of routes may lose or duplicate them.
 * Sequence numbers make that harmless: a duplicate is dropped, and a gap reveals a loss. After a
 * loss, this page requests the sender's `state` message (its sequence numbers and shared value),
 * and reports that the sender has left and rejoined.
 */
export class Endpoint {
  readonly router: Router
  readonly time = new Timetable()
  readonly #replica: NodeId
  readonly #receiver: Receiver
  readonly #sender: Sender
  /** This page's open streams, by id. */
  readonly #own = new Map<number, LocalStream>()
  /** Streams that have ended. Replicas need them to forward the last messages. */
  #ended: { readonly stream: Stream; readonly at: number }[] = []
  #nextId: number
  #isHidden = false

  /**
   * `life` is the number of this connection to a replica. It must be higher than that of the
   * session's previous connection. `goneAfter` is how long to wait for the last messages of a
   * departed page, in milliseconds.
   */
  constructor(session: SessionId, life: number, replica: NodeId, goneAfter: number = GONE_AFTER) {
    this.#replica = replica
    // Each connection has its own range of ids, so that no stream is mistaken for an earlier one.
    this.#nextId = ((life * 65_536) >>> 0) + 1
    this.router = new Router(nodeOf(session), life, session)
    this.#sender = new Sender(this.router, replica, this.time)
    this.#receiver = new Receiver(this.router, this.#sender, this.time, goneAfter)
    this.router.linkOpened(replica)
  }

  /**
   * Opens a channel. `shared` is the page's initial shared value, or empty. The caller must then
   * pass the returned stream to `list`, once the listener is ready to be notified.
   */
  open(channel: string, listener: StreamListener, shared: Uint8Array): LocalStream {
    const own = new LocalStream(this.#nextId++, channel, listener, this.time.now + FIRST_LIST_MAX)
    own.shared = { version: 0, content: shared }
    this.#own.set(own.id, own)
    this.#announce()
    // Greet the pages that are already known to have this channel open.
    for (const one of this.router.routes.announcements) if (one.node !== this.router.self) this.#receiver.look(own, one)
    return own
  }

  /** Closes a channel once all its queued messages have been sent. */
  close(own: LocalStream): void {
    own.isClosing = true
  }

  share(own: LocalStream, content: Uint8Array): void {
    this.#sender.share(own, content)
  }

  /** Announces whether this page is hidden. A hidden page receives shared values less often. */
  view(isHidden: boolean): void {
    this.#isHidden = isHidden
    this.#announce()
  }

  /**
   * Queues a message for the page `to`, or for all pages if that is null. Returns false if the page
   * `to` is not in the channel.
   */
  post(own: LocalStream, to: SessionId | null, content: Uint8Array): boolean {
    const other = to === null ? null : this.#find(own, to)
    if (other !== undefined) own.outbox.push({ to: other, content, sent: 0 })
    return other !== undefined
  }

  /** Moves as many queued messages to the link as it accepts. Returns the number of bytes moved. */
  send(): number {
    let sent = 0
    for (const own of this.#own.values()) {
      sent += this.#sender.send(own)
      if (own.isClosing && own.outbox.length === 0) this.#end(own)
    }
    return sent
  }

  /** True if a posted message has not been moved to the link completely. */
  get hasUnsent(): boolean {
    return [...this.#own.values()].some(({ outbox }) => outbox.length > 0)
  }

  /** True if the replica has announced that this page is its only neighbour. */
  get isAlone(): boolean {
    return this.router.routes.of(this.#replica)?.links.every((node) => node === this.router.self) === true
  }

  #end(own: LocalStream): void {
    this.#sender.broadcastNext(own, 'end')
    this.#own.delete(own.id)
    this.#ended.push({ stream: { id: own.id, channel: own.channel, ended: true }, at: this.time.now })
    this.#announce()
  }

  /** Handles a message from the replica. Throws DecodeError if it is malformed. */
  received(bytes: Uint8Array): void {
    if (isAnnouncement(bytes)) return this.#announced(bytes)
    const refused = decodeRefusal(bytes)
    if (refused !== null) return this.#own.get(refused)?.listener.refused()
    this.#routed(decodeRouted(bytes))
  }

  /**
   * Delivers a direct message to its target stream, and a broadcast (`to` is 0) to every stream of
   * its channel.
   */
  #routed(message: Routed): void {
    const { from, to, stream, target, kind } = message
    if (to !== 0) {
      const own = this.#own.get(target)
      if (own === undefined || to !== this.router.self) return
      this.#receiver.received(own, message)
      if (kind === 'state') this.list(own)
      return
    }
    const channel = this.router.routes.streamOf(from, stream)?.channel
    for (const own of this.#own.values()) if (own.channel === channel) this.#receiver.received(own, message)
  }

  #announced(bytes: Uint8Array): void {
    const news = this.router.announced(this.#replica, bytes)
    if (news === null) return
    for (const own of this.#own.values()) {
      this.#receiver.look(own, news)
      this.#routesChanged(own)
      this.list(own)
    }
  }

  /**
   * Runs what is due: timeouts of other pages, rate-limited shared values, and `check` messages,
   * which repeat the last sequence numbers. Each step registers its next deadline in `time`.
   */
  ticked(): void {
    const { time } = this
    time.dueAt = Number.POSITIVE_INFINITY
    this.router.routes.ticked(time.now)
    for (const own of this.#own.values()) {
      this.#receiver.ticked(own)
      if (own.nextShared !== null) this.#sender.share(own, own.nextShared)
      if (own.checkAt <= time.now) this.#sender.check(own)
      time.due(own.checkAt)
      this.list(own)
    }
  }

  #find(own: LocalStream, session: SessionId): RemoteStream | undefined {
    for (const other of own.others.values()) if (other.session === session && other.isListed) return other
    return undefined
  }

  #routesChanged(own: LocalStream): void {
    this.#receiver.routesChanged(own)
    // Messages in flight may have been lost, so schedule a check of the sequence numbers.
    if (this.time.now - own.sentAt < IN_FLIGHT_MS) this.#sender.checkLater(own)
  }

  /**
   * Calls the listener's `listed` if the initial list of other pages is complete, or if its
   * deadline (`listedAt`) has passed. That happens only once for each stream.
   */
  list(own: LocalStream): void {
    if (own.listedAt === null) return
    const isComplete = this.#knowsAll() && this.#receiver.isComplete(own)
    if (!isComplete && own.listedAt > this.time.now) return this.time.due(own.listedAt)
    own.listedAt = null
    own.listener.listed()
  }

  /**
   * True if the routing graph looks complete: it has a node besides this page and its replica, and
   * every announced link leads to a known node.
   */
  #knowsAll(): boolean {
    const { announcements } = this.router.routes
    return (
      announcements.length > 2 && announcements.every(({ links }) => links.every((one) => this.router.routes.of(one)))
    )
  }

  /** Announces this page's open and recently ended streams. */
  #announce(): void {
    this.#ended = this.#ended.filter(({ at }) => this.time.now - at < IN_FLIGHT_MS).slice(-ENDED_MAX)
    const open = [...this.#own.values()].map(({ id, channel }) => ({ id, channel, ended: false }))
    this.router.announce([...open, ...this.#ended.map(({ stream }) => stream)], this.#isHidden)
  }
}
