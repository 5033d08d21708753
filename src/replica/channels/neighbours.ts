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
   * The neighbour's timeout, in milliseconds. It grows each time the neighbour returns after one.
   */
  patience: number
}

/**
 * The failure detector for the routing of channel messages, the unstored messaging between pages.
 * It tells the router which linked replicas ("neighbours") have fallen silent, and sends them
 * keepalives. Zab messages on the same link count as signs of life too, so a link with heartbeats
 * needs no keepalives.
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

  /** Records that `peer` has sent something, at `at` or later. Peers that are pages are ignored. */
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

  /** To be called each second. */
  ticked(): void {
    const now = this.#clock.now()
    // If this worker slept or was delayed, the neighbours' silence proves nothing.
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
