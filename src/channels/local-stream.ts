import { EMPTY } from '../base/bytes.ts'
import type { SessionId } from '../base/ids.ts'
import type { Shared } from './messages.ts'
import type { RemoteStream } from './remote-stream.ts'

/**
 * Receives the events of a channel: another page has joined or left, sent a message (`said`), or
 * changed its shared value. `content` is an encoded value, or empty if there is none.
 */
export interface StreamListener {
  joined(page: SessionId, content: Uint8Array): void
  left(page: SessionId): void
  said(page: SessionId, content: Uint8Array): void
  shared(page: SessionId, content: Uint8Array): void
  /**
   * Called once, when `joined` has been reported for the pages that were already in the channel.
   */
  listed(): void
  /**
   * The replica has denied access to the channel, which happens only to a page without a replica of
   * its own. The listener must close the stream.
   */
  refused(): void
}

/** A message that has not been sent completely. */
interface Outgoing {
  /** The receiver, or null for all pages. */
  readonly to: RemoteStream | null
  readonly content: Uint8Array
  /** The number of bytes sent so far. */
  sent: number
}

/**
 * A *stream*: the protocol state of a channel that this page has open. It has an outbox, a sequence
 * number, and a shared value (presence state, such as a cursor). `Sender` and `Receiver` update it.
 * Times are in milliseconds.
 */
export class LocalStream {
  readonly id: number
  readonly channel: string
  readonly listener: StreamListener
  /** The other pages' streams in this channel, keyed by `keyOf`. */
  readonly others = new Map<string, RemoteStream>()
  readonly outbox: Outgoing[] = []
  /** The sequence number of the last broadcast. */
  last = 0
  shared: Shared = { version: 0, content: EMPTY }
  /** A newer shared value that the rate limit is holding back. */
  nextShared: Uint8Array | null = null
  /** When the last shared value was sent. */
  sharedAt = Number.NEGATIVE_INFINITY
  /**
   * A moving average of how much later than planned the held-back shared values were sent, in
   * milliseconds. A high value is a sign of a busy machine.
   */
  late = 0
  /** When the last message was sent. */
  sentAt = Number.NEGATIVE_INFINITY
  /**
   * When to send a `check` message. It repeats the last sequence numbers, so that receivers notice
   * if the final message was lost.
   */
  checkAt = Number.POSITIVE_INFINITY
  /** The latest time at which to call `listener.listed`, or null once it has been called. */
  listedAt: number | null
  /** True if the page has closed the channel. The stream ends when its outbox is empty. */
  isClosing = false

  constructor(id: number, channel: string, listener: StreamListener, listedAt: number) {
    this.id = id
    this.channel = channel
    this.listener = listener
    this.listedAt = listedAt
  }
}

export const keyOf = (node: number, stream: number): string => `${node} ${stream}`
