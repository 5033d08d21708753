import { backoff } from '../base/backoff.ts'
import type { ReplicaId } from '../base/ids.ts'
import { DIALING } from './dialing-limits.ts'
import { type MemberStatus, partnersOf, type Standing, standingOf, votes } from './partners.ts'

/** What Mesh must do, in this order. */
export type MeshOrder =
  /** Announce this member to all. `routine`: only so that they do not forget it. */
  | { readonly kind: 'announce'; readonly routine?: true }
  /** Announce it to one member, or to a page that asks which members are here. */
  | { readonly kind: 'answer'; readonly to: ReplicaId }
  /** Ask a member to dial: this one needs a link to it, and it has the larger id. */
  | { readonly kind: 'askToDial'; readonly to: ReplicaId }
  /** Tell a member that wants a link that there are too many here. */
  | { readonly kind: 'full'; readonly to: ReplicaId }
  /** Open a connection, as its initiator or as the other side. */
  | { readonly kind: 'dial' | 'accept'; readonly peer: ReplicaId; readonly attempt: number }
  | { readonly kind: 'close'; readonly peer: ReplicaId; readonly attempt: number; readonly reason: string }

/** The reason when an attempt took longer than `connectWithin`. */
export const LATE = 'not connected in time'

/** An attempt to connect, or the link that came of it. */
interface Link {
  readonly attempt: number
  /** When it began; once it is open, when it opened. */
  since: number
  open: boolean
  /** This member has dialled, and no step of the other one has come yet. */
  isUnanswered?: boolean
}

interface Peer {
  incarnation: number
  heardAt: number
  stands: Standing | null
  /** See `Candidate` of partners.ts. */
  readonly draw: number
  /** When this member first had a signal of this incarnation. */
  readonly metAt: number
  /** When it last asked this member to dial, and when this one may ask it again. */
  askedAt: number
  mayAskAt: number
  answeredAt: number
  link: Link | null
  /** The highest number of an attempt with this incarnation. Older attempts are over. */
  lastAttempt: number
  failures: number
  retryAt: number
}

/**
 * Decides which members to connect to, and when. Of two members that need a link (see partners.ts)
 * the one with the larger id dials, so that they never dial each other simultaneously. If only the
 * other one needs it, that asks to be dialled. The dialer numbers its attempts upwards from a
 * random number, so that signals to an earlier page of the same replica fit none of them. This
 * class has no clock, no random numbers of its own, and no WebRTC: it takes facts and returns
 * orders.
 */
export class Dialing {
  readonly #self: ReplicaId
  readonly #random: () => number
  readonly #peers = new Map<ReplicaId, Peer>()
  /** The last incarnation of each member that is gone. Signals of it are ignored. */
  readonly #gone = new Map<ReplicaId, number>()
  #nextAttempt: number
  #announcedAt = 0
  #announcesNow = true
  /** Between 0.75 and 1.25, so that not all announce themselves together. */
  #spread = 1
  /**
   * Null until the replica has reported it. Until then this member needs links to all others, as if
   * it voted, but announces itself as an observer.
   */
  #status: MemberStatus | null = null
  /** Since when the replica serves, or does not. */
  #since = 0
  /** Members to which the further channels of a link are needed, as for files. */
  #neededAlso: ReadonlySet<ReplicaId> = new Set()

  /** `random` returns random numbers in [0, 1). */
  constructor(self: ReplicaId, random: () => number) {
    this.#self = self
    this.#random = random
    this.#nextAttempt = 1 + Math.floor(random() * 2 ** 31)
  }

  /** The replica has a new status. */
  statusChanged(status: MemberStatus, now: number): void {
    const settled = (one: MemberStatus | null): boolean => one?.serving === true
    if (this.#status === null || settled(status) !== settled(this.#status)) this.#since = now
    // Other members choose their links by this.
    const before = this.role
    this.#status = status
    this.#announcesNow ||= this.role !== before && this.#isNews(before)
  }

  /**
   * Do others need to know immediately that this member has another role than `before`? That an
   * observer can serve others from now on is news only if few relays are known: a thousand members
   * that come together find room at them.
   */
  #isNews(before: Standing): boolean {
    const relays = [...this.#peers.values()].filter(({ stands }) => stands === 'relays').length
    const few = this.role === 'relays' && relays < 4 * DIALING.knownEnough
    return few || votes(before) || votes(this.role)
  }

  /**
   * Signals may reach other members than before, as after a server was away. So this member tries
   * again immediately to connect to those that it needs.
   */
  reached(now: number): MeshOrder[] {
    this.#announcesNow = true
    const orders: MeshOrder[] = []
    for (const [id, peer] of this.#peers) {
      this.#dropIfUnanswered(id, peer, now - DIALING.answerWithin, orders)
      peer.retryAt = Math.min(peer.retryAt, now)
      peer.mayAskAt = Math.min(peer.mayAskAt, now)
    }
    return [...orders, ...this.ticked(now)]
  }

  /**
   * Ends an attempt that began `before` this time and has no answer. Its offer was probably lost on
   * a dead connection to a signaling server.
   */
  #dropIfUnanswered(id: ReplicaId, peer: Peer, before: number, orders: MeshOrder[]): void {
    const { link } = peer
    if (link?.isUnanswered !== true || link.open || link.since > before) return
    orders.push(closing(id, link, 'its offer was lost'))
    peer.link = null
    peer.failures += 1
  }

  /** See `Mesh.votes`. */
  votes(id: ReplicaId): boolean | null {
    const peer = this.#peers.get(id)
    return peer === undefined ? null : votes(peer.stands)
  }

  /** From now on links to these members are needed, besides those that the protocol needs. */
  needAlso(peers: readonly ReplicaId[]): void {
    this.#neededAlso = new Set(peers)
  }

  get #observes(): boolean {
    return this.#status?.stands === 'observes'
  }

  /** The role that this member announces. */
  get role(): Standing {
    return this.#status === null ? 'observes' : standingOf(this.#status)
  }

  /**
   * A member has announced itself. `asked`: it wants to know which others are here. `called`: it
   * asks this one to dial.
   */
  announced(
    from: ReplicaId,
    incarnation: number,
    asked: boolean,
    now: number,
    stands: Standing | null = null,
    called = false,
  ): MeshOrder[] {
    const orders: MeshOrder[] = []
    const peer = this.#meet(from, incarnation, now, orders, asked || called || stands !== 'observes', called)
    if (peer === null) return orders
    peer.stands = stands
    if (called) {
      peer.askedAt = now
      // A member that has got an offer does not ask for one. But a hidden page needs seconds to make
      // its offer, so this waits longer, and longer again after each failure.
      const patience = backoff(DIALING.answerWithin, peer.failures + 1, DIALING.connectWithin)
      this.#dropIfUnanswered(from, peer, now - patience, orders)
    }
    const needed = this.#needed(now)
    if (asked && peer.link?.open !== true && this.#answers(from, peer, needed, now)) {
      peer.answeredAt = now
      orders.push({ kind: 'answer', to: from })
    }
    this.#dialIfDue(from, peer, needed, now, orders)
    if (called && peer.link === null && this.#full(from, peer)) orders.push({ kind: 'full', to: from })
    return orders
  }

  /**
   * A step of an attempt has come. Carry out the orders, then give it to the connection of that
   * attempt, if `current` is true.
   */
  stepArrived(from: ReplicaId, incarnation: number, attempt: number, now: number): MeshOrder[] {
    const orders: MeshOrder[] = []
    const peer = this.#meet(from, incarnation, now, orders, true, true)
    if (peer?.link?.attempt === attempt) peer.link.isUnanswered = false
    if (peer === null || this.#dials(from) || attempt <= peer.lastAttempt) return orders
    peer.lastAttempt = attempt
    if (this.#full(from, peer)) return [...orders, { kind: 'full', to: from }]
    if (peer.link !== null) orders.push(closing(from, peer.link, 'the other side dialled anew'))
    peer.link = { attempt, since: now, open: false }
    orders.push({ kind: 'accept', peer: from, attempt })
    return orders
  }

  /** Is this the attempt that counts between this member and `peer`? */
  current(peer: ReplicaId, attempt: number): boolean {
    return this.#peers.get(peer)?.link?.attempt === attempt
  }

  /** The link of this attempt is open. */
  opened(from: ReplicaId, attempt: number, now: number): void {
    const link = this.#peers.get(from)?.link
    if (link?.attempt !== attempt) return
    link.open = true
    link.since = now
  }

  /**
   * The attempt failed, or its link closed. `refused`: for a reason that will last, so that the
   * next attempt comes after the longest pause.
   */
  closed(from: ReplicaId, attempt: number, refused: boolean, now: number): void {
    const peer = this.#peers.get(from)
    if (peer?.link?.attempt !== attempt) return
    if (peer.link.open && now - peer.link.since >= DIALING.steady) peer.failures = 0
    this.#failed(peer, refused, now)
  }

  /** This member has too many links for another one, so this one tries others immediately. */
  refused(from: ReplicaId, now: number): MeshOrder[] {
    const peer = this.#peers.get(from)
    if (peer === undefined || peer.link?.open === true) return []
    const orders = peer.link === null ? [] : [closing(from, peer.link, 'it has too many links')]
    this.#failed(peer, false, now)
    return [...orders, ...this.ticked(now)]
  }

  #failed(peer: Peer, refused: boolean, now: number): void {
    peer.link = null
    const pause = refused ? DIALING.backoffMax : backoff(DIALING.backoffMin, peer.failures, DIALING.backoffMax)
    peer.retryAt = now + pause * (0.5 + this.#random() / 2)
    peer.failures += 1
  }

  /** This incarnation said goodbye, or its lock is free. */
  gone(from: ReplicaId, incarnation: number, reason: string): MeshOrder[] {
    const peer = this.#peers.get(from)
    // A late signal may be about an earlier incarnation.
    const last = Math.max(incarnation, this.#gone.get(from) ?? 0)
    this.#gone.delete(from)
    this.#gone.set(from, last)
    const oldest = this.#gone.keys().next()
    if (this.#gone.size > DIALING.peersMax && !oldest.done) this.#gone.delete(oldest.value)
    if (peer === undefined || peer.incarnation > incarnation) return []
    this.#peers.delete(from)
    return peer.link === null ? [] : [closing(from, peer.link, reason)]
  }

  /** Has it sent a signal, and is it neither gone nor forgotten? */
  knows(peer: ReplicaId): boolean {
    return this.#peers.has(peer)
  }

  /** To be called every 250 ms. */
  ticked(now: number): MeshOrder[] {
    const orders: MeshOrder[] = []
    // The interval is reset when the replica is served or no longer served: so observers that have
    // lost their leader do not all announce themselves together.
    if (this.#announcesNow || now >= Math.max(this.#announcedAt, this.#since) + this.#announcePause * this.#spread) {
      const isRoutine = !this.#announcesNow && this.#status?.serving === true && this.connecting(now).length === 0
      orders.push(isRoutine ? { kind: 'announce', routine: true } : { kind: 'announce' })
      this.#announcedAt = now
      this.#spread = 0.75 + this.#random() / 2
    }
    const needed = this.#needed(now)
    this.#announcesNow = this.#foundNoPlace(needed) && now - this.#announcedAt >= DIALING.seekEvery
    const closesUnneeded = this.#observes && this.#status?.serving === true && this.#steady(this.#since, now)
    for (const [id, peer] of this.#peers) {
      const link = peer.link
      const mayClose = closesUnneeded && !needed.has(id) && (votes(peer.stands) || this.#wanted(id, peer))
      if (link?.open === true && mayClose && this.#steady(link.since, now)) {
        orders.push(closing(id, link, 'not needed'))
        this.closed(id, link.attempt, false, now)
      }
      if (link !== null && !link.open && now - link.since >= DIALING.connectWithin) {
        orders.push(closing(id, link, LATE))
        this.closed(id, link.attempt, false, now)
      }
      if (peer.link === null && now - peer.heardAt >= DIALING.forgetAfter) this.#peers.delete(id)
      else this.#dialIfDue(id, peer, needed, now, orders)
    }
    return orders
  }

  /**
   * Does this observer look for a place, without success at all members that it knows? Then it
   * announces itself, so that others answer that have room.
   */
  #foundNoPlace(needed: ReadonlySet<ReplicaId>): boolean {
    if (!this.#observes || this.#status?.serving !== false || needed.size === 0) return false
    for (const id of needed) {
      const peer = this.#peers.get(id)
      if (peer?.link?.open !== true && peer?.failures === 0) return false
    }
    return true
  }

  /**
   * Did this member want the link to that one? If not, the other one may need it, as an observer
   * needs its relay, and closes it by itself.
   */
  #wanted(id: ReplicaId, peer: Peer): boolean {
    return this.#dials(id) ? peer.askedAt < peer.metAt : peer.mayAskAt > peer.metAt
  }

  /**
   * Does this member announce itself so often that others never forget it? Then it answers no
   * routine announcement: among thirty tabs, answers would be nine tenths of all signals.
   */
  get staysKnown(): boolean {
    return this.#announcePause * 1.25 < DIALING.forgetAfter
  }

  get #announcePause(): number {
    const isSettled = this.#observes && this.#status?.serving === true
    return DIALING.announceEvery * (isSettled ? Math.max(1, this.#peers.size / DIALING.knownEnough) ** 2 : 1)
  }

  /** The members to which a link is needed or begun, and not open yet. */
  connecting(now = this.#since): ReplicaId[] {
    const needed = this.#needed(now)
    return [...this.#peers]
      .filter(([id, { link }]) => link?.open !== true && (link !== null || needed.has(id)))
      .map(([id]) => id)
  }

  /** Is a link to this member needed? */
  needs(peer: ReplicaId, now: number): boolean {
    return this.#needed(now).has(peer)
  }

  #needed(now: number): ReadonlySet<ReplicaId> {
    const status = this.#status
    if (status === null) return new Set(this.#peers.keys())
    const others = [...this.#peers].map(([id, { stands, link, failures, draw }]) => ({
      id,
      stands,
      open: link?.open === true,
      failures,
      draw,
    }))
    return new Set([...partnersOf(status, others, now - this.#since), ...this.#neededAlso])
  }

  /**
   * Should this member answer an announcement? A voter always does, because observers need voters.
   * An observer answers members that it needs, and any other one every `answerEvery`, first when it
   * is new, because it may know no others. Of many observers that are no relays, only some answer.
   */
  #answers(from: ReplicaId, peer: Peer, needed: ReadonlySet<ReplicaId>, now: number): boolean {
    const some = this.role === 'relays' || this.#random() * this.#peers.size < 2 * DIALING.knownEnough
    return !this.#observes || needed.has(from) || (some && now - peer.answeredAt >= DIALING.answerEvery)
  }

  /** Has this lasted for at least `DIALING.steady`? */
  #steady = (since: number, now: number): boolean => now - since >= DIALING.steady

  /** Are there too many links for one more, which would not be between voters? */
  #full(id: ReplicaId, peer: Peer): boolean {
    const known = peer.stands !== null || this.#status?.voters.includes(id) !== false
    if (known && votes(peer.stands) && !this.#observes) return false
    let links = 0
    for (const { link } of this.#peers.values()) if (link !== null) links++
    return links >= DIALING.linksMax
  }

  /**
   * Forgets an observer without a link, so that voters, relays and those that ask for a link are
   * known however many observers there are. If there is none, a member that `wants` a link now
   * takes the place of another one that has none and is no voter, as far as is known. Returns false
   * if no room was made.
   */
  #makeRoom(wants: boolean): boolean {
    let other: ReplicaId | null = null
    for (const [id, { link, stands }] of this.#peers) {
      if (link !== null) continue
      if (stands === 'observes') return this.#peers.delete(id)
      if (stands === 'relays' || stands === null) other ??= id
    }
    return wants && other !== null && this.#peers.delete(other)
  }

  /**
   * Returns what is known of the sender of a signal, and resets it for a later incarnation. Null:
   * the signal does not count, because it is this member's own, its sender is gone or of an earlier
   * incarnation, or there are too many members and this one does not matter.
   */
  #meet(
    from: ReplicaId,
    incarnation: number,
    now: number,
    orders: MeshOrder[],
    matters: boolean,
    wants: boolean,
  ): Peer | null {
    if (from === this.#self || incarnation <= (this.#gone.get(from) ?? -1)) return null
    const known = this.#peers.get(from)
    if (known !== undefined && incarnation < known.incarnation) return null
    if (known !== undefined && incarnation === known.incarnation) {
      known.heardAt = now
      return known
    }
    if (known === undefined && this.#peers.size >= DIALING.peersMax && !(matters && this.#makeRoom(wants))) return null
    if (known?.link) orders.push(closing(from, known.link, 'it started anew'))
    const peer: Peer = {
      incarnation,
      heardAt: now,
      stands: null,
      draw: this.#random(),
      metAt: now,
      askedAt: Number.NEGATIVE_INFINITY,
      mayAskAt: now,
      answeredAt: Number.NEGATIVE_INFINITY,
      link: null,
      lastAttempt: 0,
      failures: 0,
      retryAt: now,
    }
    this.#peers.set(from, peer)
    return peer
  }

  #dials(peer: ReplicaId): boolean {
    return this.#self > peer
  }

  #dialIfDue(id: ReplicaId, peer: Peer, needed: ReadonlySet<ReplicaId>, now: number, orders: MeshOrder[]): void {
    if (peer.link !== null || now < peer.retryAt) return
    if (!this.#dials(id)) {
      // The other one dials by itself if both vote. This replica may learn only later whether it
      // votes: so it waits before it asks to be dialled.
      const waits = !this.#observes && now - peer.metAt < DIALING.askEvery
      if (!needed.has(id) || waits || now < peer.mayAskAt || this.#full(id, peer)) return
      peer.mayAskAt = now + DIALING.askEvery
      orders.push({ kind: 'askToDial', to: id })
      return
    }
    if ((!needed.has(id) && now - peer.askedAt >= DIALING.askEvery) || this.#full(id, peer)) return
    const attempt = this.#nextAttempt++
    peer.link = { attempt, since: now, open: false, isUnanswered: true }
    peer.lastAttempt = attempt
    orders.push({ kind: 'dial', peer: id, attempt })
  }
}

const closing = (peer: ReplicaId, link: Link, reason: string): MeshOrder => ({
  kind: 'close',
  peer,
  attempt: link.attempt,
  reason,
})
