import { ZXID_NONE, type Zxid } from '../base/zxid.ts'
import type { WatcherEvent } from '../jute/headers.ts'

/**
 * Tracks up to which zxid a client has received its watch events, so that a new connection can
 * resume them without gaps or duplicates.
 *
 * A reply proves that all events up to its zxid have arrived, because the server sends them first.
 * An event does not prove that for its own zxid: its transaction may have more events, and the
 * connection may break between them. So the next connection replays all events of that transaction,
 * if its server supports that, and `isNew` filters out the duplicates.
 */
export class EventCursor {
  /** The zxid of the last reply: all events up to here have arrived. */
  #complete: Zxid = ZXID_NONE
  /**
   * The zxid of the last event after that reply. Other events of its transaction may be missing.
   */
  #partial: Zxid = ZXID_NONE
  /** How often each event of `#partial` has arrived. */
  readonly #seen = new Map<string, number>()
  /** How many duplicates of each event of `#partial` the new connection will still replay. */
  readonly #repeated = new Map<string, number>()
  /** The zxid of the first read without a connection, and of the last one since the last reply. */
  #firstOffline: Zxid = ZXID_NONE
  #lastOffline: Zxid = ZXID_NONE

  get lastZxid(): Zxid {
    return this.#complete
  }

  /** The newest change that the client has seen in an event or a reply. */
  get newest(): Zxid {
    return Math.max(this.#partial, this.#complete, this.#lastOffline) as Zxid
  }

  /** The zxid after which the next connection must replay the events. */
  get resumeFrom(): Zxid {
    return this.#partial > this.#complete ? ((this.#partial - 1) as Zxid) : this.#complete || this.#firstOffline
  }

  /** Records a read without a connection. It does not prove that any events have arrived. */
  readOffline(zxid: Zxid): void {
    this.#firstOffline ||= zxid
    this.#lastOffline = zxid
  }

  replied(zxid: Zxid): void {
    this.#complete = zxid
    this.#lastOffline = ZXID_NONE
    // Reset only if there was an event: clearing a map costs more than the rest of handling a
    // reply.
    if (this.#partial !== ZXID_NONE && this.#partial <= zxid) this.#begin(ZXID_NONE)
  }

  /** Call this when a new connection is about to replay the events after `resumeFrom`. */
  resumed(): void {
    this.#repeated.clear()
    for (const [event, times] of this.#seen) this.#repeated.set(event, times)
  }

  /** Records an event. Returns false if it is a duplicate that the client has already received. */
  isNew({ type, path }: WatcherEvent, zxid: number): boolean {
    // An event without a zxid has 0 or less here. It cannot be compared, so it counts as new. Such
    // events come from ZooKeeper before 3.9, or from a replica that no longer has all changes.
    if (zxid <= this.#complete) return true
    if (zxid !== this.#partial) this.#begin(zxid as Zxid)
    const event = `${type} ${path}`
    const repeated = this.#repeated.get(event) ?? 0
    if (repeated > 0) {
      this.#repeated.set(event, repeated - 1)
      return false
    }
    this.#seen.set(event, (this.#seen.get(event) ?? 0) + 1)
    return true
  }

  /** Starts counting the events of the transaction with this zxid. */
  #begin(zxid: Zxid): void {
    this.#partial = zxid
    this.#seen.clear()
    this.#repeated.clear()
  }
}
