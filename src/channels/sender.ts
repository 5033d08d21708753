import { EMPTY } from '../base/bytes.ts'
import {
  CHECK_AFTER,
  LATE_MAX,
  LATE_USUAL,
  PART_BYTES,
  SHARE_EVERY,
  SHARE_EVERY_BUSY,
  SLOWER_BY,
  WINDOW_BYTES,
} from './limits.ts'
import type { LocalStream } from './local-stream.ts'
import { encodeRouted, encodeState, encodeVersion, type NodeId, type Part, type Routed } from './messages.ts'
import type { RemoteStream } from './remote-stream.ts'
import type { Router } from './router.ts'
import type { Timetable } from './timetable.ts'

type ToOne = Pick<Routed, 'kind' | 'number'> & Partial<Pick<Routed, 'part' | 'content'>>

/**
 * The sending half of a page's channel protocol. It splits messages into numbered parts, applies
 * backpressure, and rate-limits shared values (presence state, such as a cursor).
 *
 * A *stream* is one channel that one page has open. `own` is this page's stream, and `other` or
 * `to` is another page's. Broadcasts share one sequence number (`own.last`). Direct messages have a
 * separate one for each receiver (`to.sent`).
 */
export class Sender {
  readonly #router: Router
  readonly #time: Timetable
  /** The replica that serves this page, which is the page's only neighbour. */
  readonly #replica: NodeId

  constructor(router: Router, replica: NodeId, time: Timetable) {
    this.#router = router
    this.#replica = replica
    this.#time = time
  }

  /** Sends a shared value now, or holds it back until the rate limit allows it. */
  share(own: LocalStream, content: Uint8Array): void {
    const at = this.#shareAt(own)
    const late = this.#time.now - at
    // Track a moving average of how late held-back values are sent, as a sign of a busy machine.
    if (late >= 0 && own.nextShared !== null) own.late += (Math.min(late, LATE_MAX) - own.late) / 8
    own.nextShared = content
    if (late < 0) this.#time.due(at)
    else this.#broadcastShared(own, content)
  }

  /**
   * Returns when the next shared value may be sent. The interval grows on a busy machine. It is
   * also at least one millisecond for each other page in the channel, so that no page receives more
   * than 1000 values a second from all senders together.
   */
  #shareAt({ sharedAt, others, late }: LocalStream): number {
    const busy = Math.min(SHARE_EVERY + (late - LATE_USUAL) * SLOWER_BY, SHARE_EVERY_BUSY)
    return sharedAt + Math.max(SHARE_EVERY, busy, others.size)
  }

  /** Broadcasts a shared value now, as its next version. */
  #broadcastShared(own: LocalStream, content: Uint8Array): void {
    own.nextShared = null
    own.sharedAt = this.#time.now
    own.shared = { version: (own.shared.version + 1) >>> 0, content }
    this.#wasSent(own)
    this.#broadcast(own, { kind: 'share', number: own.shared.version, part: 'whole', content })
  }

  /** Sends as much of the outbox as the link accepts. Returns the number of bytes sent. */
  send(own: LocalStream): number {
    let total = 0
    // A pending shared value is sent first, so that the next message does not overtake it.
    const isTime = own.outbox.length > 0 || this.#shareAt(own) <= this.#time.now
    if (own.nextShared !== null && isTime) this.#broadcastShared(own, own.nextShared)
    for (let next = own.outbox[0]; next !== undefined && this.#maySend(next.to); next = own.outbox[0]) {
      const { to, content, sent } = next
      const end = Math.min(sent + PART_BYTES, content.length)
      const isLast = end === content.length
      const part: Part = sent === 0 ? (isLast ? 'whole' : 'first') : isLast ? 'last' : 'middle'
      const bytes = content.subarray(sent, end)
      if (to === null) this.broadcastNext(own, 'post', bytes, part)
      else {
        to.sent = { number: (to.sent.number + 1) >>> 0, bytes: (to.sent.bytes + bytes.length) >>> 0 }
        this.toOne(own, to, { kind: 'post', number: to.sent.number, content: bytes, part })
        this.#wasSent(own)
      }
      total += bytes.length
      next.sent = end
      if (isLast) own.outbox.shift()
    }
    return total
  }

  /**
   * Sends this stream's sequence numbers and shared value to a page that is new or has requested
   * them.
   */
  greet(own: LocalStream, other: RemoteStream): void {
    this.toOne(own, other, { kind: 'state', number: own.last, content: encodeState(other.sent, own.shared) })
  }

  /**
   * Sends the latest sequence numbers. A receiver normally detects a loss by a gap in the numbers,
   * but the loss of the last message leaves no gap.
   */
  check(own: LocalStream): void {
    own.checkAt = Number.POSITIVE_INFINITY
    this.#broadcast(own, { kind: 'check', number: own.last, part: 'whole', content: encodeVersion(own.shared.version) })
    for (const other of own.others.values())
      if (other.sent.number > 0) this.toOne(own, other, { kind: 'check', number: other.sent.number })
    // Keep checking while the outbox is not empty: it may be blocked by a lost acknowledgement.
    if (own.outbox.length > 0) this.checkLater(own)
  }

  checkLater(own: LocalStream): void {
    own.checkAt = this.#time.now + CHECK_AFTER
    this.#time.due(own.checkAt)
  }

  /** Broadcasts a message part, or the end of the stream, with the next sequence number. */
  broadcastNext(own: LocalStream, kind: 'post' | 'end', content: Uint8Array = EMPTY, part: Part = 'whole'): void {
    own.last = (own.last + 1) >>> 0
    this.#wasSent(own)
    this.#broadcast(own, { kind, number: own.last, part, content })
  }

  toOne(own: LocalStream, { node: to, id: target }: RemoteStream, message: ToOne): void {
    const bytes = this.#encode({ part: 'whole', content: EMPTY, ...message, to, stream: own.id, target })
    this.#router.push(this.#replica, this.#router.self, bytes)
  }

  #broadcast(own: LocalStream, message: Pick<Routed, 'kind' | 'number' | 'part' | 'content'>): void {
    if (own.others.size === 0) return
    const bytes = this.#encode({ ...message, to: 0, stream: own.id, target: 0 })
    this.#router.push(this.#replica, this.#router.self, bytes)
  }

  #encode(message: Omit<Routed, 'from'>): Uint8Array {
    return encodeRouted({ ...message, from: this.#router.self })
  }

  /**
   * True if the link has room and, for a direct message, the flow control window is open.
   * `to.taken` counts the bytes that the receiver has acknowledged.
   */
  #maySend(to: RemoteStream | null): boolean {
    // Ignore the window of a page that has left (`isListed` is false), so that a message for it
    // does not block the messages behind it.
    const isWindowOpen = to === null || !to.isListed || (to.sent.bytes - to.taken) >>> 0 < WINDOW_BYTES
    return isWindowOpen && this.#router.hasRoom(this.#replica, this.#router.self)
  }

  #wasSent(own: LocalStream): void {
    own.sentAt = this.#time.now
    this.checkLater(own)
  }
}
