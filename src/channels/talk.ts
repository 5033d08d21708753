import type { ReplicaId, SessionId } from '../base/ids.ts'
import { DecodeError } from '../jute/reader.ts'
import { ENDED_MAX, FIRST_LIST_MAX, ON_THE_WAY } from './bounds.ts'
import { DirectLinks } from './direct-links.ts'
import { Hearing } from './hearing.ts'
import {
  decodeRefusal,
  decodeRouted,
  isAnnouncement,
  type NodeId,
  nodeOf,
  type Routed,
  type Stream,
} from './messages.ts'
import { Network } from './network.ts'
import type { OtherStream } from './other-stream.ts'
import { OwnStream, type StreamListener } from './own-stream.ts'
import { Speaking } from './speaking.ts'
import { Timetable } from './timetable.ts'

/**
 * One page's part in what pages say to each other. It is linked to one replica, which passes on its
 * messages. It has no clock and no link: the host tells it the time (`time.now`) before all else,
 * calls `ticked` at `time.dueAt`, and then sends what waits in `network`.
 *
 * No message is repeated, and nothing is written. Messages have numbers: a number that is not new
 * is dropped, and a gap shows a loss. Then this page asks for the sender's state, and the sender
 * leaves and joins again. So ways may change at any time.
 */
export class Talk {
  readonly network: Network
  readonly time = new Timetable()
  /** The host sends what waits there, too. */
  readonly direct: DirectLinks
  readonly #replica: NodeId
  readonly #deaf: (replica: ReplicaId) => void
  readonly #hearing: Hearing
  readonly #speaking: Speaking
  readonly #own = new Map<number, OwnStream>()
  /** Streams that have ended. Replicas need them to pass on the last words. */
  #ended: { readonly stream: Stream; readonly at: number }[] = []
  #nextId: number
  #isHidden = false

  /**
   * `life`: higher than at the last connection of this session. `deaf`: called with each replica of
   * an earlier build, perhaps several times: its page hears nothing.
   */
  constructor(session: SessionId, life: number, replica: NodeId, deaf: (replica: ReplicaId) => void) {
    this.#replica = replica
    this.#deaf = deaf
    // So that no stream is taken for one of an earlier connection.
    this.#nextId = ((life * 65_536) >>> 0) + 1
    this.network = new Network(nodeOf(session), life, session)
    this.direct = new DirectLinks(this.network.self)
    this.#speaking = new Speaking(this.network, replica, this.time, this.direct)
    this.#hearing = new Hearing(this.network, this.#speaking, this.time)
    this.network.linkOpened(replica)
  }

  /**
   * Opens a channel. `shared`: the value that the page shows in it, or nothing. Call `list` as soon
   * as the listener knows the stream.
   */
  open(channel: string, listener: StreamListener, shared: Uint8Array): OwnStream {
    const own = new OwnStream(this.#nextId++, channel, listener, this.time.now + FIRST_LIST_MAX)
    own.shared = { version: 0, content: shared }
    this.#own.set(own.id, own)
    this.#announce()
    for (const one of this.network.ways.announcements) if (one.node !== this.network.self) this.#hearing.look(own, one)
    return own
  }

  /** Closes a channel as soon as all that was posted has left. */
  close(own: OwnStream): void {
    own.isClosing = true
  }

  share(own: OwnStream, content: Uint8Array): void {
    this.#speaking.share(own, content)
  }

  /** Tells all nodes whether this page is hidden: if so, it gets shared values less often. */
  view(isHidden: boolean): void {
    this.#isHidden = isHidden
    this.#announce()
  }

  /** `to`: one page; null: all. Returns false if that page has left. */
  post(own: OwnStream, to: SessionId | null, content: Uint8Array): boolean {
    const other = to === null ? null : this.#find(own, to)
    if (other !== undefined) own.outbox.push({ to: other, content, sent: 0 })
    return other !== undefined
  }

  /** Sends what the link takes. Returns how many bytes of messages have left. */
  send(): number {
    let sent = 0
    for (const own of this.#own.values()) {
      sent += this.#speaking.send(own)
      if (own.isClosing && own.outbox.length === 0 && own.change === null) this.#end(own)
    }
    return sent
  }

  #end(own: OwnStream): void {
    this.#speaking.toAll(own, 'end')
    this.#own.delete(own.id)
    this.#ended.push({ stream: { id: own.id, channel: own.channel, ended: true }, at: this.time.now })
    this.#announce()
  }

  /** There is a direct link to this page (true), or no longer. */
  linked(page: NodeId, isLinked: boolean): void {
    if (isLinked) this.direct.opened(page)
    else this.direct.closed(page)
    for (const own of this.#own.values()) own.isWayChosen = false
  }

  /** A page has sent something over its direct link. Throws DecodeError. */
  receivedFrom(page: NodeId, bytes: Uint8Array): void {
    const message = decodeRouted(bytes)
    if (message.from !== page) throw new DecodeError('a page has spoken for another one')
    this.#routed(message)
  }

  /** Throws DecodeError if the replica sends what none sends. */
  received(bytes: Uint8Array): void {
    if (isAnnouncement(bytes)) return this.#announced(bytes)
    const refused = decodeRefusal(bytes)
    if (refused !== null) return this.#own.get(refused)?.listener.refused()
    this.#routed(decodeRouted(bytes))
  }

  #routed(message: Routed): void {
    const { from, to, stream, target, kind } = message
    if (to !== 0) {
      const own = this.#own.get(target)
      if (own === undefined || to !== this.network.self) return
      this.#hearing.received(own, message)
      if (kind === 'state') this.list(own)
      return
    }
    const channel = this.network.ways.streamOf(from, stream)?.channel
    for (const own of this.#own.values()) if (own.channel === channel) this.#hearing.received(own, message)
  }

  #announced(bytes: Uint8Array): void {
    const news = this.network.announced(this.#replica, bytes)
    if (news === null) return
    for (const own of this.#own.values()) {
      this.#hearing.look(own, news)
      this.#waysChanged(own)
      this.list(own)
    }
    for (const replica of news.deaf)
      if (this.network.ways.of(replica as number as NodeId) === undefined) this.#deaf(replica)
  }

  ticked(): void {
    const { time } = this
    time.dueAt = Number.POSITIVE_INFINITY
    this.network.ways.ticked(time.now)
    for (const own of this.#own.values()) {
      this.#hearing.ticked(own)
      if (own.nextShared !== null) this.#speaking.share(own, own.nextShared)
      if (own.checkAt <= time.now) this.#speaking.check(own)
      time.due(own.checkAt)
      this.list(own)
    }
  }

  #find(own: OwnStream, session: SessionId): OtherStream | undefined {
    for (const other of own.others.values()) if (other.session === session && other.isListed) return other
    return undefined
  }

  #waysChanged(own: OwnStream): void {
    this.#hearing.waysChanged(own)
    // What was on the way may be lost.
    if (this.time.now - own.sentAt < ON_THE_WAY) this.#speaking.checkLater(own)
  }

  /** Tells the page when its list of others is complete for the first time. */
  list(own: OwnStream): void {
    if (own.listedAt === null) return
    const isComplete = this.#knowsAll() && this.#hearing.isComplete(own)
    if (!isComplete && own.listedAt > this.time.now) return this.time.due(own.listedAt)
    own.listedAt = null
    own.listener.listed()
  }

  /** Does this page know any node beside its replica, and all that are linked to those it knows? */
  #knowsAll(): boolean {
    const { announcements } = this.network.ways
    return (
      announcements.length > 2 && announcements.every(({ links }) => links.every((one) => this.network.ways.of(one)))
    )
  }

  #announce(): void {
    this.#ended = this.#ended.filter(({ at }) => this.time.now - at < ON_THE_WAY).slice(-ENDED_MAX)
    const open = [...this.#own.values()].map(({ id, channel }) => ({ id, channel, ended: false }))
    this.network.announce([...open, ...this.#ended.map(({ stream }) => stream)], this.#isHidden)
  }
}
