import type { DirectLinks } from './direct-links.ts'
import { DIRECT_MAX, WAY_CHANGE_MAX } from './limits.ts'
import type { LocalStream } from './local-stream.ts'
import type { NodeId } from './messages.ts'
import type { RemoteStream } from './remote-stream.ts'
import type { Timetable } from './timetable.ts'

/**
 * Chooses the way that a channel's messages take: directly to the other pages, if there are few and
 * each has a direct link, or over the replicas. One way serves all, so that the messages of a page
 * keep their order.
 *
 * Before the way changes, the page asks all others whether what it has said has arrived, and says
 * nothing until they have answered. Otherwise the next message could overtake the last one.
 */
export class WayChanges {
  readonly #direct: DirectLinks
  readonly #time: Timetable
  /** Asks another page to answer once it has all that was sent before. */
  readonly #ask: (own: LocalStream, other: RemoteStream, number: number) => void
  #changes = 0

  constructor(
    direct: DirectLinks,
    time: Timetable,
    ask: (own: LocalStream, other: RemoteStream, number: number) => void,
  ) {
    this.#direct = direct
    this.#time = time
    this.#ask = ask
  }

  /** May the page say something in this channel now? If not, it may once all have answered. */
  isOpen(own: LocalStream): boolean {
    const { change } = own
    if (change !== null) {
      if (change.waiting.size > 0 && change.until > this.#time.now) return false
      own.direct = change.next
      own.change = null
    }
    if (own.isWayChosen) return true
    own.isWayChosen = true
    const next = this.#choose(own)
    if (next.size === own.direct.size && [...next].every((page) => own.direct.has(page))) return true
    this.#begin(own, next)
    return this.isOpen(own)
  }

  /** Another page has got all that was sent before the change of this number. */
  answered(own: LocalStream, other: RemoteStream, number: number): void {
    if (own.change?.number === number) own.change.waiting.delete(other)
  }

  #choose(own: LocalStream): ReadonlySet<NodeId> {
    const next = new Set<NodeId>()
    for (const { state, node } of own.others.values()) {
      if (state === 'ended') continue
      if (state !== 'here' || !this.#direct.has(node) || next.size === DIRECT_MAX) return new Set()
      next.add(node)
    }
    return next
  }

  #begin(own: LocalStream, next: ReadonlySet<NodeId>): void {
    const number = ++this.#changes
    const waiting = new Set<RemoteStream>()
    for (const other of own.others.values()) {
      const isReached = own.direct.size === 0 || (own.direct.has(other.node) && this.#direct.has(other.node))
      if (!other.isListed || !isReached) continue
      waiting.add(other)
      this.#ask(own, other, number)
    }
    own.change = { number, next, waiting, until: this.#time.now + WAY_CHANGE_MAX }
    this.#time.due(own.change.until)
  }
}
