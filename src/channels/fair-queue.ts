import { EMPTY } from '../base/bytes.ts'
import { QUEUE_BYTES_MAX } from './limits.ts'
import { type NodeId, streamShown } from './messages.ts'

/**
 * For at most this many streams per sender, the queue keeps only the newest shared value. The
 * values of further streams are queued as ordinary messages.
 */
const SHOWN_MAX = 64

/** One sender's messages. `first` is the index of the next one, and `bytes` the queued total. */
interface Queue {
  messages: Uint8Array[]
  first: number
  bytes: number
}

/**
 * The outgoing queue of one link, on which messages between pages are forwarded. A *node* is a page
 * or a replica, and a *stream* is one channel that a page has open. There are three priorities:
 *
 * 1. Routing announcements ("news"). Only the newest of each node is kept.
 * 2. Messages, round-robin between senders, so that a flood delays and drops only its own sender's
 *    messages.
 * 3. Shared values ("shown"): a page's presence state, such as its cursor. Only the newest of each
 *    stream is kept. A later message of the same sender never overtakes them.
 */
export class FairQueue {
  readonly #announcements = new Map<NodeId, Uint8Array>()
  /** The message queue of each sender, in round-robin order. */
  readonly #queues = new Map<NodeId, Queue>()
  /** Shared values by sender and stream. */
  readonly #shown = new Map<NodeId, Map<number, Uint8Array>>()
  /** True if a queued shared value is on its way to a visible page, and so is urgent. */
  #isWatched = false

  announce(node: NodeId, announcement: Uint8Array): void {
    this.#announcements.delete(node)
    this.#announcements.set(node, announcement)
  }

  /** Queues a message. Returns false, and drops the message, if the sender's queue is full. */
  push(sender: NodeId, message: Uint8Array): boolean {
    // The stream's id if the message is a shared value, otherwise null.
    const stream = streamShown(message)
    const shown = this.#shown.get(sender)
    if (stream === null) {
      // Move the sender's shared values into its queue first, so that this message follows them.
      this.#forgetShown(sender)
      for (const value of shown?.values() ?? []) this.#push(sender, value)
    } else if (shown === undefined) {
      this.#shown.set(sender, new Map([[stream, message]]))
      return true
    } else if (shown.has(stream) || shown.size < SHOWN_MAX) {
      shown.set(stream, message)
      return true
    }
    return this.#push(sender, message)
  }

  #push(sender: NodeId, message: Uint8Array): boolean {
    let queue = this.#queues.get(sender)
    if (queue === undefined) {
      queue = { messages: [], first: 0, bytes: 0 }
      this.#queues.set(sender, queue)
    }
    if (queue.bytes + message.length > QUEUE_BYTES_MAX) return false
    queue.messages.push(message)
    queue.bytes += message.length
    return true
  }

  #forgetShown(sender: NodeId): void {
    this.#shown.delete(sender)
    this.#isWatched &&= this.hasShown
  }

  bytesOf(sender: NodeId): number {
    return this.#queues.get(sender)?.bytes ?? 0
  }

  /** True if shared values are queued. */
  get hasShown(): boolean {
    return this.#shown.size > 0
  }

  /** True if a queued shared value is on its way to a visible page, and so is urgent. */
  get isWatched(): boolean {
    return this.#isWatched
  }

  /** Records that the currently queued shared values are on their way to a visible page. */
  watched(): void {
    this.#isWatched = this.hasShown
  }

  /** True if announcements are queued. */
  get hasNews(): boolean {
    return this.#announcements.size > 0
  }

  /**
   * Removes and returns the next message, or null. If `withShown` is false, shared values stay
   * queued. If `withNews` is false, announcements stay queued as long as there is nothing else to
   * send. They always go before other messages, which may depend on them.
   */
  next(withShown = true, withNews = true): Uint8Array | null {
    const isAlone = this.#queues.size === 0 && !(withShown && this.hasShown)
    for (const [node, announcement] of isAlone && !withNews ? [] : this.#announcements) {
      this.#announcements.delete(node)
      return announcement
    }
    for (const [sender, queue] of this.#queues) {
      const message = queue.messages[queue.first] as Uint8Array
      queue.messages[queue.first++] = EMPTY
      queue.bytes -= message.length
      const isEmpty = queue.first === queue.messages.length
      // Reinserting the sender moves it to the back. With a single sender that is unnecessary.
      if (isEmpty || this.#queues.size > 1) this.#queues.delete(sender)
      if (!isEmpty) {
        if (queue.first >= 256) {
          queue.messages = queue.messages.slice(queue.first)
          queue.first = 0
        }
        this.#queues.set(sender, queue)
      }
      return message
    }
    for (const [sender, values] of withShown ? this.#shown : []) {
      for (const [stream, value] of values) {
        values.delete(stream)
        if (values.size === 0) this.#forgetShown(sender)
        return value
      }
    }
    return null
  }
}
