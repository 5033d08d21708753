import { EMPTY } from '../base/bytes.ts'
import type { SessionId } from '../base/ids.ts'
import type { Shared } from './messages.ts'
import type { RemoteStream } from './remote-stream.ts'

/** The events of a channel. `content` is an encoded value, or empty if there is none. */
export interface StreamListener {
  joined(page: SessionId, content: Uint8Array): void
  left(page: SessionId): void
  said(page: SessionId, content: Uint8Array): void
  shared(page: SessionId, content: Uint8Array): void
  /** The first list of others is complete. */
  listed(): void
  /** This page has no replica, and no permission for the channel. It must close the stream. */
  refused(): void
}

/** A message that has not left completely. */
interface Outgoing {
  /** Null: all pages. */
  readonly to: RemoteStream | null
  readonly content: Uint8Array
  /** How many of its bytes have left. */
  sent: number
}

/** A channel that this page has open. */
export class LocalStream {
  readonly id: number
  readonly channel: string
  readonly listener: StreamListener
  /** By `keyOf`. */
  readonly others = new Map<string, RemoteStream>()
  readonly outbox: Outgoing[] = []
  /** The number of the last message to all. */
  last = 0
  shared: Shared = { version: 0, content: EMPTY }
  /** A newer shared value, which waits for its time. */
  nextShared: Uint8Array | null = null
  sharedAt = Number.NEGATIVE_INFINITY
  /** By how many milliseconds values that had to wait have left late: the latest count most. */
  late = 0
  /** When the last message left. */
  sentAt = Number.NEGATIVE_INFINITY
  /** When to send the others the last numbers. */
  checkAt = Number.POSITIVE_INFINITY
  /** When the first list of others counts as complete; null: it was. */
  listedAt: number | null
  /** The page has closed it; it ends when all has left. */
  isClosing = false

  constructor(id: number, channel: string, listener: StreamListener, listedAt: number) {
    this.id = id
    this.channel = channel
    this.listener = listener
    this.listedAt = listedAt
  }
}

export const keyOf = (node: number, stream: number): string => `${node} ${stream}`
