import type { ReplicaId, SessionId } from '../../base/ids.ts'
import { CLIENT_BYTES, CLIENT_MESSAGES, LINK_BYTES, SHOW_EVERY, SHOW_HIDDEN_EVERY } from '../../channels/limits.ts'
import {
  decodeAnnouncement,
  decodeRouted,
  encodeRefusal,
  isAnnouncement,
  type NodeId,
  nodeOf,
  type Routed,
  type Stream,
} from '../../channels/messages.ts'
import { Router } from '../../channels/router.ts'
import { splitPackets } from '../../jute/packets.ts'
import { decodeConnectResponse } from '../../jute/protocol.ts'
import { DecodeError } from '../../jute/reader.ts'
import { Writer } from '../../jute/writer.ts'
import type { ReplicaServer } from '../../sessions/orders.ts'
import type { ByteChannel } from '../../transport/byte-channel.ts'
import type { IntroducingLink } from '../../transport/peer-link.ts'
import { PulledLinks } from '../../transport/pulled-links.ts'
import type { ClientPipe } from '../api.ts'
import type { Replica } from '../replica.ts'
import { Neighbours } from './neighbours.ts'
import { createPace, type Pace, type RelayPlatform } from './pace.ts'

/** The interval of keepalives, and of the rate limit of thin clients, in milliseconds. */
const SECOND = 1000

/** Checks the permissions of thin clients. Without `mayUse`, everything is allowed. */
export type ClientRights = Pick<ReplicaServer, 'mayUse'>

/** A page that this replica serves. */
interface Served {
  readonly session: SessionId
  /** True for a thin client, which is untrusted: it is rate limited and subject to ACLs. */
  readonly isLimited: boolean
  messages: number
  bytes: number
}

/** True if a thin client has used up its rate limit for this second. */
const isOver = ({ isLimited, messages, bytes }: Served): boolean =>
  isLimited && (messages >= CLIENT_MESSAGES || bytes >= CLIENT_BYTES)

/**
 * Forwards channel messages (the unstored messaging and presence between pages) between other
 * replicas and the pages that this replica serves: its own page, and thin clients, which are pages
 * without a replica. The Router picks the routes; this class does the I/O and enforces the limits.
 *
 * Replicas and pages are the nodes of the routing graph. A message is either routed data, or an
 * announcement, in which a node lists its links and the channels that it has open (`streams`).
 */
export class ChannelRelay {
  readonly #router: Router
  readonly #links = new PulledLinks<NodeId>(LINK_BYTES)
  readonly #pages = new Map<NodeId, Served>()
  /** The pages that are paused by backpressure or by their rate limit. */
  readonly #held = new Set<NodeId>()
  /**
   * The two throttles for shared values (presence state, such as a cursor). `#often` applies to
   * values for visible pages, and `#seldom` to values that only hidden pages receive.
   */
  readonly #often: Pace<NodeId>
  readonly #seldom: Pace<NodeId>
  readonly #neighbours: Neighbours
  readonly #clients: ClientRights | null
  readonly #replica: Pick<Replica, 'stir'> | undefined
  readonly #stop: (() => void) | undefined
  /**
   * True once any page has used channels. Until then no route is needed, so announcements leave only
   * once a second. Flooding each new link immediately would slow down tabs that open together.
   */
  #isUsed = false
  /** True if a page's message has passed since the last tick. */
  #hasRouted = false

  /**
   * `life` is the replica's incarnation, a number that grows with each restart. `clients` is null
   * if this replica serves no thin clients, as in a gateway (a member in Node). `replica` is
   * omitted if it has no lulls.
   */
  constructor(
    self: ReplicaId,
    life: number,
    platform: RelayPlatform,
    clients: ClientRights | null,
    replica?: Pick<Replica, 'lull' | 'stir'>,
  ) {
    this.#clients = clients
    this.#replica = replica
    this.#router = new Router(self as number as NodeId, life)
    this.#router.announce()
    this.#neighbours = new Neighbours(this.#router, platform)
    const pace = (ms: number) => createPace(platform, ms, this.#router.ready, () => this.#flush())
    this.#often = pace(SHOW_EVERY)
    this.#seldom = pace(SHOW_HIDDEN_EVERY)
    this.#stop = platform.every?.(SECOND, () => {
      this.#router.routes.ticked(platform.now())
      this.#hasRouted = false
      if (replica?.lull) this.#neighbours.excuse()
      else this.#neighbours.ticked()
      for (const [node, page] of this.#pages) {
        page.messages = 0
        page.bytes = 0
        // Disconnect a page that has lost a permission. It reconnects, and that channel is then
        // refused.
        if (!this.#admits(node, page, this.#router.routes.of(node)?.streams ?? []))
          this.#links.get(node)?.close('a permission is gone')
      }
      this.#flush()
    })
  }

  /** Adds a link to another replica, if it has the optional `talk` channel for these messages. */
  linkOpened(link: IntroducingLink): void {
    const { peer, further } = link
    if (further.talk === undefined) return
    this.#add(peer as number as NodeId, further.talk)
    this.#neighbours.add(peer as number as NodeId, link)
  }

  /**
   * Serves the page of this session over `link`. The page greets with a frame of any content, and
   * gets this replica's id in reply. `isLimited` is true for a thin client.
   */
  serve(link: ByteChannel, session: SessionId, isLimited: boolean): void {
    if (isLimited && this.#clients === null) return link.close('nothing here knows what this page may do')
    const page = nodeOf(session)
    link.onframe = () => {
      this.#links.get(page)?.close('there is a newer link')
      this.#isUsed = true
      this.#pages.set(page, { session, isLimited, messages: 0, bytes: 0 })
      link.send(new Writer().long(this.#router.self).finish())
      this.#add(page, link)
    }
  }

  /**
   * Serves a thin client. `client` carries its ZooKeeper packets, and `link` its channel messages.
   * Returns a wrapper of `client`, to pass to the replica. The wrapper reads the session id from
   * the replica's connect response, so that the client cannot impersonate another page.
   */
  serveClient(client: ClientPipe, link: ByteChannel): ClientPipe {
    let isServed = false
    const pipe: ClientPipe = {
      onframe: null,
      onclose: null,
      close: () => {
        link.close('the client is gone')
        client.close()
      },
      send: (frame) => {
        client.send(frame)
        if (isServed) return
        isServed = true
        const [first] = splitPackets(frame)
        const { timeOut, sessionId } = decodeConnectResponse(first as Uint8Array)
        if (timeOut > 0) this.serve(link, sessionId, true)
        else link.close('there is no session')
      },
    }
    client.onframe = (frame) => pipe.onframe?.(frame)
    client.onclose = (reason) => {
      link.close(reason)
      pipe.onclose?.(reason)
    }
    return pipe
  }

  /**
   * Synchronously tells the other replicas that this relay's pages are gone. Called when the
   * replica ends or its page is being left.
   */
  close(): void {
    this.#stop?.()
    for (const page of this.#pages.keys()) this.#router.linkClosed(page)
    this.#pages.clear()
    this.#flush(true)
  }

  #add(peer: NodeId, link: ByteChannel): void {
    this.#links.get(peer)?.close('there is a newer link')
    const messagesOf = this.#links.add(peer, link)
    link.onframe = (frame) => {
      this.#neighbours.heard(peer)
      try {
        for (const message of messagesOf(frame)) this.#received(peer, message)
      } catch (error) {
        if (!(error instanceof DecodeError)) throw error
        link.close(`BadPeer: ${error.message}`)
      }
      this.#send()
    }
    link.ondrain = () => {
      this.#router.ready.add(peer)
      this.#send()
    }
    link.onclose = () => {
      if (this.#links.get(peer) !== link) return
      this.#links.remove(peer)
      this.#pages.delete(peer)
      this.#held.delete(peer)
      this.#neighbours.remove(peer)
      this.#router.linkClosed(peer)
      this.#send()
    }
    this.#router.linkOpened(peer)
    this.#send()
  }

  #received(peer: NodeId, message: Uint8Array): void {
    const page = this.#pages.get(peer)
    const routed = isAnnouncement(message) ? null : decodeRouted(message)
    if (page !== undefined && !this.#check(peer, page, message, routed)) return
    if (routed !== null && !this.#hasRouted) {
      // Messages need the keepalives that detect a dead route, so they end a lull.
      this.#hasRouted = true
      this.#replica?.stir()
    }
    if (routed === null) {
      // Only pages have sessions.
      if (this.#router.announced(peer, message)?.session) this.#isUsed = true
    }
    // `relay` returns false if a queue is full. A page is then paused until there is space.
    else if (!this.#router.relay(peer, routed, message) && page !== undefined) this.#hold(peer)
  }

  /**
   * Validates a page's message. Throws DecodeError if the page sends in the name of another node,
   * or announces any link besides the one to its replica. Returns false if it announces a channel
   * for which it has no permission.
   */
  #check(peer: NodeId, page: Served, message: Uint8Array, routed: Routed | null): boolean {
    page.messages += 1
    page.bytes += message.length
    if (isOver(page)) this.#hold(peer)
    if (routed !== null) {
      if (routed.from === peer) return true
    } else {
      const { node, session, links, streams } = decodeAnnouncement(message)
      if (node === peer && session === page.session && links.length === 1) return this.#admits(peer, page, streams)
    }
    throw new DecodeError('a page has spoken for another one')
  }

  /**
   * True if the page may take part in all of these channels. For a thin client, the ACL of
   * `/tk/channels/<name>` applies if that znode exists. If a channel is forbidden, the page is sent
   * a refusal. Its announcements are not passed on until it has closed that channel.
   */
  #admits(peer: NodeId, { isLimited, session }: Served, streams: readonly Stream[]): boolean {
    for (const { id, channel, ended } of isLimited ? streams : []) {
      if (ended || this.#clients?.mayUse?.(session, `/tk/channels${channel}`) !== false) continue
      this.#router.push(peer, this.#router.self, encodeRefusal(id))
      return false
    }
    return true
  }

  #hold(page: NodeId): void {
    this.#held.add(page)
    this.#links.get(page)?.hold?.(true)
  }

  #send(): void {
    if (this.#isUsed) this.#flush()
  }

  /**
   * Sends what is due, and resumes the paused pages that may send again. `isLast` skips the
   * throttle for visible pages, because this replica is ending.
   */
  #flush(isLast = false): void {
    const router = this.#router
    const [isTime, isTimeForHidden] = [isLast || this.#often.isTime(), this.#seldom.isTime()]
    this.#links.send({
      ready: router.ready,
      next: (peer) => {
        // Pick the throttle for the shared values that are queued for this peer: `shownFor` returns
        // whether they are for visible or hidden pages, or null if there are none. `leave` is true
        // if they may be sent now. `shows` records that they are sent, or else schedules them for
        // later. Queued announcements ("news") always use the faster throttle.
        const shownFor = router.shownFor(peer)
        const [pace, leave] = shownFor === 'hidden' ? [this.#seldom, isTimeForHidden] : [this.#often, isTime]
        if (shownFor !== null) pace.shows(peer, leave)
        if (router.hasNews(peer)) this.#often.shows(peer, isTime)
        return router.next(peer, leave, isTime)
      },
    })
    for (const peer of this.#held) {
      const page = this.#pages.get(peer)
      if ((page !== undefined && isOver(page)) || !this.#router.hasRoomFor(peer)) continue
      this.#held.delete(peer)
      this.#links.get(peer)?.hold?.(false)
    }
  }
}
