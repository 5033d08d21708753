import { EMPTY } from '../base/bytes.ts'
import { QUEUE_BYTES_MAX } from './limits.ts'
import { type NodeId, streamShown } from './messages.ts'

/** Streams of one sender whose shared values wait here. The values of more wait in its queue. */
const SHOWN_MAX = 64

interface Queue {
  messages: Uint8Array[]
  first: number
  bytes: number
}

/**
 * What waits for one link. Senders take turns, so a flood delays and loses only its own messages.
 * Announcements come first, and only the newest of each node. Shared values come last, and only the
 * newest of each stream; but what a page says next never overtakes them.
 */
export class FairQueue {
  readonly #announcements = new Map<NodeId, Uint8Array>()
  /** In the order of their turns. */
  readonly #queues = new Map<NodeId, Queue>()
  /** Shared values by sender and stream. */
  readonly #shown = new Map<NodeId, Map<number, Uint8Array>>()
  /** A visible page waits for one of the shared values. */
  #isWatched = false

  announce(node: NodeId, announcement: Uint8Array): void {
    this.#announcements.delete(node)
    this.#announcements.set(node, announcement)
  }

  /** Returns false if the sender has too much here: then the message is lost. */
  push(sender: NodeId, message: Uint8Array): boolean {
    const stream = streamShown(message)
    const shown = this.#shown.get(sender)
    if (stream === null) {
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

  /** Do shared values wait? */
  get hasShown(): boolean {
    return this.#shown.size > 0
  }

  /** Does a visible page wait for one of them? */
  get isWatched(): boolean {
    return this.#isWatched
  }

  /** A visible page waits for the shared values that are here now. */
  watched(): void {
    this.#isWatched = this.hasShown
  }

  /** Do announcements wait? */
  get hasNews(): boolean {
    return this.#announcements.size > 0
  }

  /**
   * `withShown`: is it time for shared values? `withNews`: and for announcements? These never wait
   * if anything else leaves, which may need them.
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
      // With a single sender there are no turns.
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
