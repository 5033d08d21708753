import { concat, EMPTY } from '../base/bytes.ts'
import type { SessionId } from '../base/ids.ts'
import { REPORT_BYTES, TO_ALL_BYTES_MAX, TO_ONE_BYTES_MAX } from './limits.ts'
import type { NodeId, Part, Shared } from './messages.ts'

/** The difference between two numbers, which count modulo 2^32. */
const distance = (from: number, to: number): number => (to - from) | 0

/** The messages that one page sends to all, or to one other: their numbers, and their parts. */
export class Incoming {
  readonly #bytesMax: number
  #number = 0
  #parts: Uint8Array[] | null = null
  #length = 0
  /** How many bytes of content have come, modulo 2^32, and how many of them were reported. */
  #bytes = 0
  #reported = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Continues after this message. */
  restart(number: number, bytes = 0): void {
    this.#number = number
    this.#bytes = bytes
    this.#parts = null
  }

  /** Were there messages up to this one that did not come? */
  lacks(last: number): boolean {
    return distance(this.#number, last) > 0
  }

  /** Counts a message. `old`: it came before; `missed`: others did not come. */
  count(number: number): 'next' | 'old' | 'missed' {
    const steps = distance(this.#number, number)
    if (steps === 1) this.#number = number
    return steps === 1 ? 'next' : steps > 1 ? 'missed' : 'old'
  }

  /** Returns the message that this part completes, or null. */
  take(part: Part, content: Uint8Array): Uint8Array | null {
    this.#bytes = (this.#bytes + content.length) >>> 0
    if (part === 'whole') return content
    if (part === 'first') {
      this.#parts = []
      this.#length = 0
    }
    this.#length += content.length
    // Null: the message began before this page was there.
    if (this.#parts === null || this.#length > this.#bytesMax) return null
    // A copy, because the content is a view into a frame.
    this.#parts.push(content.slice())
    if (part !== 'last') return null
    const whole = concat(this.#parts)
    this.#parts = null
    return whole
  }

  /** The bytes that have come, if it is time to report them; else null. */
  report(isUrgent: boolean): number | null {
    if (!isUrgent && distance(this.#reported, this.#bytes) < REPORT_BYTES) return null
    this.#reported = this.#bytes
    return this.#bytes
  }
}

/**
 * - `awaited`: its state has not come yet, so it is not in the list of others.
 * - `here`: it is.
 * - `lost`: it is, and messages were lost. When its state comes, it leaves and joins again.
 * - `ended`: it has said goodbye.
 */
type State = 'awaited' | 'here' | 'lost' | 'ended'

/** A channel of this page that another page has open, too. */
export class RemoteStream {
  readonly node: NodeId
  /** The other page's id for it. */
  readonly id: number
  readonly session: SessionId
  state: State = 'awaited'
  /** When to ask for its state. Infinite: there is no route to it. */
  askAt: number
  /** How often its state was requested since it last arrived. */
  unanswered = 0
  /** When it counts as gone, because there is no route to it or it has ended; else null. */
  goneAt: number | null = null
  shared: Shared = { version: 0, content: EMPTY }
  /** Has it shared a newer value, which was lost? */
  isStale = false
  readonly toAll = new Incoming(TO_ALL_BYTES_MAX)
  readonly toThis = new Incoming(TO_ONE_BYTES_MAX)
  /** What this page has sent to that one alone: the number of the last part, and all bytes. */
  sent = { number: 0, bytes: 0 }
  /** How many of these bytes the other page has reported. */
  taken = 0

  constructor(node: NodeId, id: number, session: SessionId, askAt: number) {
    this.node = node
    this.id = id
    this.session = session
    this.askAt = askAt
  }

  /** Is this shared value newer than the one that is here? */
  isNews(version: number): boolean {
    return distance(this.shared.version, version) > 0
  }

  get isListed(): boolean {
    return this.state === 'here' || this.state === 'lost'
  }
}
