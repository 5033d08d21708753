import type { ReplicaId } from '../../base/ids.ts'
import type { Introduction } from '../../transport/introduction.ts'
import type { IntroducingLink } from '../../transport/peer-link.ts'

/**
 * How many linked members are asked to forward a signal, if it is a broadcast or if no route to its
 * receiver is known.
 */
const MEMBERS_ASKED_MAX = 2
/** How many routes are remembered. */
const ROUTES_MAX = 256
/**
 * The token bucket that limits the signals forwarded for one member: its size, and its refill rate.
 */
const BURST = 400
const PER_SECOND = 40

interface LinkedMember {
  readonly link: IntroducingLink
  /** The tokens that were left in this member's bucket at `filledAt`. */
  left: number
  filledAt: number
}

/**
 * Forwards signals (announcements and WebRTC negotiation steps), as opaque texts, over this
 * replica's existing links, so that two pages without a connection can negotiate one. A signal
 * travels at most two hops: it is sent to at most MEMBERS_ASKED_MAX linked members, which forward
 * it once. So a running ensemble needs no signaling server: a page that has one link can set up
 * further links through it.
 */
export class Introducer {
  readonly #self: ReplicaId
  readonly #now: () => number
  readonly #deliver: (text: string) => void
  readonly #members = new Map<ReplicaId, LinkedMember>()
  /**
   * The voters. They are preferred for forwarding, because they are linked to each other, whereas
   * an observer may have no link except the one to this replica.
   */
  #voters: ReadonlySet<ReplicaId> = new Set()
  /** The next hop to each member: the linked peer through which its last signal arrived. */
  readonly #routes = new Map<ReplicaId, ReplicaId>()

  /** `deliver` receives the signals for this replica's page. */
  constructor(self: ReplicaId, now: () => number, deliver: (text: string) => void) {
    this.#self = self
    this.#now = now
    this.#deliver = deliver
  }

  /**
   * To be called after `Replica.linkOpened`, because it wraps the `onclose` that the replica has
   * set.
   */
  linkOpened(link: IntroducingLink): void {
    const member = { link, left: BURST, filledAt: this.#now() }
    // Move the peer to the end of the map. `say` prefers the links at the end, because the newest
    // link may be the only one that is still alive.
    this.#members.delete(link.peer)
    this.#members.set(link.peer, member)
    link.onintroduction = (introduction) => this.#introduced(member, introduction)
    const closed = link.onclose
    link.onclose = (reason, bad) => {
      if (this.#members.get(link.peer) === member) this.#members.delete(link.peer)
      closed?.(reason, bad)
    }
  }

  /** The voters of the newest configuration. */
  set voters(voters: readonly ReplicaId[]) {
    this.#voters = new Set(voters)
  }

  /**
   * Sends a signal of this replica's page to one member or, if `to` is null, to all. Does nothing
   * if there are no links.
   */
  say(to: ReplicaId | null, text: string): void {
    const introduction = { from: this.#self, to, forward: true, text }
    const route = to === null ? undefined : this.#members.get(this.#routes.get(to) ?? to)
    if (route !== undefined) return route.link.introduce(introduction)
    const latest = [...this.#members.values()].reverse()
    const votes = ({ link }: LinkedMember): number => Number(this.#voters.has(link.peer))
    for (const { link } of latest.sort((a, b) => votes(b) - votes(a)).slice(0, MEMBERS_ASKED_MAX))
      link.introduce(introduction)
  }

  /**
   * Handles a signal that arrived from `by`. Delivers it, and forwards it if this is its first hop.
   */
  #introduced(by: LinkedMember, { from, to, forward, text }: Introduction): void {
    if (from === this.#self) return
    this.#remember(from, by.link.peer)
    if (to === null || to === this.#self) this.#deliver(text)
    if (!forward || to === this.#self || !this.#allows(by)) return
    const forwarded = { from, to, forward: false, text }
    if (to !== null) return this.#members.get(to)?.link.introduce(forwarded)
    for (const [peer, { link }] of this.#members) if (peer !== from && link !== by.link) link.introduce(forwarded)
  }

  #remember(member: ReplicaId, over: ReplicaId): void {
    this.#routes.delete(member)
    this.#routes.set(member, over)
    const oldest = this.#routes.keys().next()
    if (this.#routes.size > ROUTES_MAX && !oldest.done) this.#routes.delete(oldest.value)
  }

  #allows(by: LinkedMember): boolean {
    const now = this.#now()
    by.left = Math.min(BURST, by.left + ((now - by.filledAt) / 1000) * PER_SECOND)
    by.filledAt = now
    if (by.left < 1) return false
    by.left -= 1
    return true
  }
}
