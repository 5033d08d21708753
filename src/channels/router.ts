import { NO_SESSION, type SessionId } from '../base/ids.ts'
import { FairQueue } from './fair-queue.ts'
import { HOPS_MAX, QUEUE_BYTES_HIGH } from './limits.ts'
import {
  type Announcement,
  decodeAnnouncement,
  encodeAnnouncement,
  hopsOf,
  type NodeId,
  passedOn,
  type Routed,
  type Stream,
} from './messages.ts'
import { Routes } from './routes.ts'

/**
 * The link-state router of one node, which is a page or a replica. It floods *announcements* (each
 * node's links and open channels), and queues messages for the next hop, which is called a `way`.
 * It has no clock and does no I/O: its host sends what is queued for the neighbours in `ready`.
 *
 * A *shared value* (`shown` in names) is a page's presence state, such as its cursor. The host
 * sends queued shared values less often if only hidden pages will get them. A link is marked
 * *watched* if a visible page will.
 */
export class Router {
  readonly self: NodeId
  readonly routes: Routes
  /** The neighbours that may have queued output. The host empties this set. */
  readonly ready = new Set<NodeId>()
  /** Increases with each restart of this node, so that its announcements supersede earlier ones. */
  readonly #life: number
  readonly #session: SessionId
  readonly #links = new Map<NodeId, FairQueue>()
  /** Neighbours that have timed out. They still get announcements, so that the link can recover. */
  readonly #silent = new Set<NodeId>()
  #version = 0

  constructor(self: NodeId, life: number, session: SessionId = NO_SESSION) {
    this.self = self
    this.#life = life
    this.#session = session
    this.routes = new Routes(self)
  }

  /** Adds a neighbour, and sends it all known announcements. */
  linkOpened(peer: NodeId): void {
    const link = new FairQueue()
    this.#links.set(peer, link)
    this.#silent.delete(peer)
    this.announce()
    for (const one of this.routes.announcements)
      if (one.node !== this.self) link.announce(one.node, encodeAnnouncement(one))
  }

  fellSilent(peer: NodeId): void {
    this.#silent.add(peer)
    this.announce()
  }

  linkClosed(peer: NodeId): void {
    this.#links.delete(peer)
    this.#silent.delete(peer)
    this.ready.delete(peer)
    this.announce()
  }

  /**
   * Dequeues the next message for a neighbour, or returns null if there is none. Shared values are
   * held back unless `withShown` is true, and announcements unless `withNews` is true.
   */
  next(peer: NodeId, withShown = true, withNews = true): Uint8Array | null {
    return this.#links.get(peer)?.next(withShown, withNews) ?? null
  }

  /** True if announcements are queued for this neighbour. */
  hasNews(peer: NodeId): boolean {
    return this.#links.get(peer)?.hasNews === true
  }

  /**
   * Returns whether the shared values that are queued for this neighbour are for a visible page, or
   * only for hidden ones. Returns null if none are queued.
   */
  shownFor(peer: NodeId): 'visible' | 'hidden' | null {
    const link = this.#links.get(peer)
    if (link?.hasShown !== true) return null
    return link.isWatched ? 'visible' : 'hidden'
  }

  /**
   * Announces this node's links, its open channels (`streams`), and whether it is a hidden page.
   * This replaces the previous announcement. The defaults are those of a replica, which has no
   * channels.
   */
  announce(streams: readonly Stream[] = [], hidden = false): void {
    const own = {
      node: this.self,
      life: this.#life,
      version: ++this.#version,
      session: this.#session,
      links: [...this.#links.keys()].filter((peer) => !this.#silent.has(peer)),
      streams,
      hidden,
    }
    this.routes.learn(own)
    this.#tell(this.self, encodeAnnouncement(own), this.self)
  }

  /** Resends this node's announcement to a neighbour, as a heartbeat. */
  repeat(peer: NodeId): void {
    this.#links.get(peer)?.announce(this.self, encodeAnnouncement(this.routes.of(this.self) as Announcement))
    this.ready.add(peer)
  }

  /**
   * Handles an announcement from `peer`. If it is new, floods and returns it; otherwise returns
   * null. Throws DecodeError.
   */
  announced(peer: NodeId, bytes: Uint8Array): Announcement | null {
    const news = decodeAnnouncement(bytes)
    const wasHidden = this.routes.of(news.node)?.hidden === true
    if (news.node === this.self || !this.routes.learn(news)) return null
    this.#tell(news.node, bytes.slice(), peer)
    if (wasHidden && !news.hidden) this.#hurry()
    return news
  }

  /**
   * Expedites the queued shared values after a page has become visible. Its values may be queued on
   * any link.
   */
  #hurry(): void {
    for (const [peer, link] of this.#links) {
      link.watched()
      this.ready.add(peer)
    }
  }

  /** Floods the announcement of `node` to all neighbours except `from`. */
  #tell(node: NodeId, bytes: Uint8Array, from: NodeId): void {
    for (const [peer, link] of this.#links) {
      if (peer === from) continue
      link.announce(node, bytes)
      this.ready.add(peer)
    }
  }

  /**
   * Forwards a page's message, if this node is on its route. `bytes` is the encoded message, which
   * may be modified. Returns false if the sender should pause (backpressure), because its queue is
   * above the high-water mark on every outgoing link.
   */
  relay(peer: NodeId, { kind, from, to, stream }: Routed, bytes: Uint8Array): boolean {
    if (hopsOf(bytes) >= HOPS_MAX) return true
    const channel = this.routes.streamOf(from, stream)?.channel ?? ''
    // For a broadcast (`to` is 0), `onward` maps each next hop to whether a visible page is behind
    // it.
    const onward = to === 0 ? this.routes.toAll(from, channel) : null
    const all = onward === null ? [this.routes.toOne(from, to as NodeId)] : [...onward.keys()]
    const routes = all.filter((way) => way !== null && way !== peer) as NodeId[]
    if (routes.length === 0) return true
    // Increment the hop count.
    const own = passedOn(bytes)
    for (const way of routes) {
      this.push(way, from, own)
      if (kind === 'share' && onward?.get(way) !== false) this.#links.get(way)?.watched()
    }
    return routes.some((way) => this.hasRoom(way, from))
  }

  push(way: NodeId, sender: NodeId, bytes: Uint8Array): void {
    if (this.#links.get(way)?.push(sender, bytes) === true) this.ready.add(way)
  }

  /** True if the sender's queue on the link to `way` is below the high-water mark. */
  hasRoom(way: NodeId, sender: NodeId): boolean {
    return (this.#links.get(way)?.bytesOf(sender) ?? 0) < QUEUE_BYTES_HIGH
  }

  /**
   * True if a paused sender may resume: it has nothing queued, or its shortest queue is below the
   * high-water mark.
   */
  hasRoomFor(sender: NodeId): boolean {
    const used = [...this.#links.values()].map((link) => link.bytesOf(sender)).filter((bytes) => bytes > 0)
    return used.length === 0 || Math.min(...used) < QUEUE_BYTES_HIGH
  }
}
