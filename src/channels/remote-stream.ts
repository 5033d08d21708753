import { concat, EMPTY } from '../base/bytes.ts'
import type { SessionId } from '../base/ids.ts'
import { REPORT_BYTES, STAMP_BYTES, TO_ALL_BYTES_MAX, TO_ONE_BYTES_MAX } from './limits.ts'
import type { NodeId, Part, Shared } from './messages.ts'

/** The signed difference between two sequence numbers, which wrap around at 2^32. */
const distance = (from: number, to: number): number => (to - from) | 0

/**
 * Tracks one sequence of incoming messages from a page, either its broadcasts or its direct
 * messages. It checks their sequence numbers, and reassembles their parts.
 */
export class Incoming {
  readonly #bytesMax: number
  #number = 0
  #parts: Uint8Array[] | null = null
  #length = 0
  /** The content bytes received, modulo 2^32, and how many of them have been acknowledged. */
  #bytes = 0
  #reported = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Resets the sequence to continue after `number`, and discards any partial message. */
  restart(number: number, bytes = 0): void {
    this.#number = number
    this.#bytes = bytes
    this.#parts = null
  }

  /** True if any message up to the sequence number `last` has not arrived. */
  lacks(last: number): boolean {
    return distance(this.#number, last) > 0
  }

  /**
   * Checks a sequence number, and advances if it is the `next` one. `old` means a duplicate, and
   * `missed` a gap.
   */
  count(number: number): 'next' | 'old' | 'missed' {
    const steps = distance(this.#number, number)
    if (steps === 1) this.#number = number
    return steps === 1 ? 'next' : steps > 1 ? 'missed' : 'old'
  }

  /** Adds a part. Returns the message if this completes it, otherwise null. */
  take(part: Part, content: Uint8Array): Uint8Array | null {
    this.#bytes = (this.#bytes + content.length) >>> 0
    if (part === 'whole') return content
    if (part === 'first') {
      this.#parts = []
      this.#length = 0
    }
    this.#length += content.length
    // `#parts` is null if this page joined after the message's first part.
    if (this.#parts === null || this.#length > this.#bytesMax) return null
    // A copy, because the content is a view into a frame.
    this.#parts.push(content.slice())
    if (part !== 'last') return null
    const whole = concat(this.#parts)
    this.#parts = null
    return whole
  }

  /** Returns the byte count to acknowledge, or null if no acknowledgement is due. */
  report(isUrgent: boolean): number | null {
    if (!isUrgent && distance(this.#reported, this.#bytes) < REPORT_BYTES) return null
    this.#reported = this.#bytes
    return this.#bytes
  }
}

/**
 * The status of another page in a channel.
 *
 * - `awaited`: its `state` message has not arrived, so it is not yet in the list of other pages.
 * - `here`: it is in the list.
 * - `lost`: it is in the list, but messages were lost. When its state arrives, it leaves and
 *   rejoins.
 * - `ended`: it has closed the channel.
 */
type State = 'awaited' | 'here' | 'lost' | 'ended'

/**
 * This page's record of another page that has the same channel open. That page's `state` message
 * has its last sequence numbers and its *shared value* (presence state, such as a cursor).
 */
export class RemoteStream {
  /** The other page's id in the routing graph. */
  readonly node: NodeId
  /** The other page's id for its stream. */
  readonly id: number
  readonly session: SessionId
  state: State = 'awaited'
  /** When to request the page's state. Infinite while there is no route to it. */
  askAt: number
  /** How often its state was requested since it last arrived. */
  unanswered = 0
  /**
   * When to report that the page has left, because it is unreachable, has closed the channel or
   * does not answer. Otherwise null.
   */
  goneAt: number | null = null
  shared: Shared = { version: 0, content: EMPTY }
  /** True if the page has a newer shared value, which was lost in transit. */
  isStale = false
  /** The incoming broadcasts of the other page, and its direct messages to this one. */
  readonly toAll = new Incoming(STAMP_BYTES + TO_ALL_BYTES_MAX)
  readonly toThis = new Incoming(STAMP_BYTES + TO_ONE_BYTES_MAX)
  /**
   * The direct messages that this page has sent to the other: the last sequence number, and the
   * total bytes.
   */
  sent = { number: 0, bytes: 0 }
  /** How many of those bytes the other page has acknowledged. */
  taken = 0

  constructor(node: NodeId, id: number, session: SessionId, askAt: number) {
    this.node = node
    this.id = id
    this.session = session
    this.askAt = askAt
  }

  /** True if `version` is newer than that of the stored shared value. */
  isNews(version: number): boolean {
    return distance(this.shared.version, version) > 0
  }

  /** True if the page is in the list of other pages that the application sees. */
  get isListed(): boolean {
    return this.state === 'here' || this.state === 'lost'
  }
}
