import { VERSION } from '../base/build.ts'
import type { Offer } from '../jute/headers.ts'
import { nextNumber } from '../jute/numbers.ts'

/**
 * Reads get negative xids, counting down from READ_FIRST to READ_LAST. Positive xids belong to
 * writes, and those just below 0 are reserved for pings and the like (XIDS).
 */
const READ_FIRST = -1000
const READ_LAST = -0x7fffffff

/**
 * Numbers a session's writes (their xids) across all its connections, which makes retries
 * idempotent. If the reply to a write is lost, the write is resent with the same number, and the
 * ensemble returns its cached reply. ZooKeeper servers do not support this.
 */
export class RequestNumbers {
  /**
   * A random id of this sequence of numbers. Another client may take over the session and number
   * its own writes, and the id lets the ensemble tell the two sequences apart.
   */
  readonly numberingId: number
  /** The zxid at which the ensemble started to track this numbering, or 0 if it is not known. */
  since = 0
  #last = 0
  #lastRead = READ_FIRST
  /**
   * The number of the last write whose reply has arrived. The ensemble may forget replies up to it.
   */
  repliesRead = 0

  /** `random` returns a number, 0 ≤ x < 1. */
  constructor(random: () => number) {
    this.numberingId = Math.floor(random() * 2 ** 48) || 1
  }

  /** The field of the connect request that offers Tabkeeper's protocol extensions. */
  get offer(): Offer {
    const { numberingId, since } = this
    return { version: VERSION, numberingId, since }
  }

  /** Returns the next number for a write. */
  take(): number {
    this.#last = nextNumber(this.#last)
    return this.#last
  }

  /**
   * Returns the next xid for a read. Reads have their own range, because write numbers wrap around
   * after 2^31. If reads used them up, the ensemble could mistake the next write for an old one.
   */
  takeForRead(): number {
    this.#lastRead = this.#lastRead === READ_LAST ? READ_FIRST : this.#lastRead - 1
    return this.#lastRead
  }

  /** Restarts the numbering. Call it when the ensemble does not know the current one. */
  restart(): void {
    this.#last = 0
    this.repliesRead = 0
  }
}
