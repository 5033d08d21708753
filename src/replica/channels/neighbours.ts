import { backoff } from '../../base/backoff.ts'
import { SILENCE, SILENCE_MAX } from '../../channels/limits.ts'
import type { NodeId } from '../../channels/messages.ts'
import type { Router } from '../../channels/router.ts'
import type { PeerLink } from '../../transport/peer-link.ts'
import type { Platform } from '../api.ts'

type Counts = Pick<PeerLink, 'sent' | 'received'>

interface Neighbour {
  readonly link: Counts
  /** The link's message counters at the last tick. */
  sent: number
  received: number
  /** When the neighbour last sent anything. Null after a timeout, while it counts as gone. */
  heardAt: number | null
  /**
   * How long the neighbour may be silent before it counts as gone, in milliseconds. This grows each
   * time a neighbour that counted as gone is heard again.
   */
  patience: number
}

/**
 * The failure detector for routing channel messages, which pages send to each other without storing
 * them in the log. A *neighbour* is a replica to which this one has a link. This class sends
 * keepalives to the neighbours, and tells the router which of them have fallen silent. Zab messages
 * on the same link also count as signs of life, so a link with heartbeats needs no keepalives.
 */
export class Neighbours {
  readonly #router: Router
  readonly #clock: Pick<Platform, 'now'>
  readonly #neighbours = new Map<NodeId, Neighbour>()
  #tickedAt: number

  constructor(router: Router, clock: Pick<Platform, 'now'>) {
    this.#router = router
    this.#clock = clock
    this.#tickedAt = clock.now()
  }

  add(peer: NodeId, link: Counts): void {
    const { sent, received } = link
    this.#neighbours.set(peer, { link, sent, received, heardAt: this.#clock.now(), patience: SILENCE })
  }

  remove(peer: NodeId): void {
    this.#neighbours.delete(peer)
  }

  /**
   * Records that `peer` has sent something, at the time `at` or later. Does nothing if `peer` is
   * not a neighbour, for example if it is a page and not a replica.
   */
  heard(peer: NodeId, at = this.#clock.now()): void {
    const neighbour = this.#neighbours.get(peer)
    if (neighbour === undefined) return
    const { heardAt, patience } = neighbour
    neighbour.heardAt = Math.max(heardAt ?? at, at)
    if (heardAt !== null) return
    // The neighbour has returned after a timeout, so route through it again.
    neighbour.patience = backoff(patience, 1, SILENCE_MAX)
    this.#router.linkOpened(peer)
  }

  /** To be called instead of `ticked` during a lull, in which no neighbour sends keepalives. */
  excuse(): void {
    this.#tickedAt = Number.NEGATIVE_INFINITY
  }

  /** To be called each second. */
  ticked(): void {
    const now = this.#clock.now()
    // If this worker slept, was delayed or had a lull, the neighbours' silence proves nothing.
    const isAwake = now - this.#tickedAt < SILENCE / 2
    for (const [peer, neighbour] of this.#neighbours) {
      const { sent, received } = neighbour.link
      // Nothing was sent since the last tick, so resend this node's announcement as a keepalive.
      if (sent === neighbour.sent) this.#router.repeat(peer)
      if (received !== neighbour.received) this.heard(peer, this.#tickedAt)
      neighbour.sent = sent
      neighbour.received = received
      if (neighbour.heardAt === null) continue
      if (!isAwake) neighbour.heardAt = now
      else if (now - neighbour.heardAt > neighbour.patience) {
        neighbour.heardAt = null
        this.#router.fellSilent(peer)
      }
    }
    this.#tickedAt = now
  }
}
