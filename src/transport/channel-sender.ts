import { equalBytes } from '../base/bytes.ts'
import { isHeartbeat } from './codec.ts'
import { endStream, FrameQueue } from './framing.ts'
import { isIntroduction } from './introduction.ts'

/*
 * A link between replicas has two channels, so that large transfers do not delay heartbeats.
 * `control` carries ordinary messages. `bulk` carries *streams*: either a snapshot, or the overflow
 * when more than CONTROL_BYTES_MAX would be queued on `control`.
 *
 * A *mark* message on `control` tells the receiver to continue with a stream on `bulk`, and a mark
 * on `bulk` ends that stream. So the receiver can deliver all messages in order, as on a single
 * channel. Only heartbeats, probes and introductions (relayed signals) overtake a stream,
 * because their order does not matter.
 */

/**
 * The most data that may be queued on `control`, where it delays heartbeats: about a second at 1
 * Mbit/s. Without a limit, sending megabytes over a slow link would make each side time out, and
 * the link would restart endlessly.
 */
const CONTROL_BYTES_MAX = 128 * 1024

/** The type byte of a mark. The types of Zab's messages count up from 1 (see codec.ts). */
const MARK_TYPE = 129
const MARK = Uint8Array.of(MARK_TYPE)

/** A probe tests whether a link is alive. The other side answers it with an echo. */
export const PROBE: Uint8Array = Uint8Array.of(130)
export const ECHO: Uint8Array = Uint8Array.of(131)

export const isStreamMark = (message: Uint8Array): boolean => equalBytes(message, MARK)

/** True if this message may be delivered before messages that were sent earlier. */
export const mayOvertake = (message: Uint8Array): boolean =>
  isHeartbeat(message) || isIntroduction(message) || equalBytes(message, PROBE) || equalBytes(message, ECHO)

/** Orders the outgoing messages of a link. Without a bulk channel all of them share `control`. */
export class ChannelSender {
  readonly #control: FrameQueue
  readonly #bulk: FrameQueue | null
  /** True while a stream is being sent on `bulk`. Messages in `#afterStream` wait for its end. */
  #streaming = false
  /**
   * True while the current stream is an overflow from `control` whose end mark is not queued yet.
   * Further messages may then be appended to it.
   */
  #isOpen = false
  /** Messages and streams that must follow the current stream, in order. */
  #afterStream: (Uint8Array | Iterator<Uint8Array>)[] = []
  #afterStreamBytes = 0

  constructor(controlFrameBytesMax: number, bulkFrameBytesMax: number | null) {
    this.#control = new FrameQueue(controlFrameBytesMax)
    this.#bulk = bulkFrameBytesMax === null ? null : new FrameQueue(bulkFrameBytesMax)
  }

  /** The number of queued bytes. For a stream, only what was read from its iterator counts. */
  get bytes(): number {
    return this.#control.bytes + (this.#bulk?.bytes ?? 0) + this.#afterStreamBytes
  }

  /**
   * Queues a message. `onTheWay` is the number of bytes that the control channel is still
   * buffering.
   */
  push(message: Uint8Array, onTheWay = 0): void {
    if (mayOvertake(message)) return this.#control.push(message)
    const isFull = onTheWay + this.#control.bytes + message.length > CONTROL_BYTES_MAX
    // Too much is queued on `control`, so continue on `bulk`, as an overflow stream.
    if (!this.#streaming && isFull && this.#bulk !== null) {
      this.#streaming = true
      this.#isOpen = true
      this.#control.push(MARK)
    }
    if (!this.#streaming) return this.#control.push(message)
    if (this.#isOpen && this.#afterStream.length === 0) return this.#bulk?.push(message)
    this.#afterStream.push(message)
    this.#afterStreamBytes += message.length
  }

  /** Queues a stream: messages that are read from the iterator only as they can be sent. */
  pushStream(messages: Iterator<Uint8Array>): void {
    if (this.#bulk === null) return this.#control.pushStream(messages)
    if (this.#streaming) return void this.#afterStream.push(messages)
    this.#streaming = true
    this.#control.push(MARK)
    this.#bulk.pushStream(messages)
    this.#bulk.push(MARK)
  }

  nextControl(): Uint8Array<ArrayBuffer> | null {
    return this.#control.next()
  }

  /**
   * Returns the next frame for the bulk channel, or null if there is none. When a stream ends, this
   * requeues the messages that waited for it, and also returns null. So after null, call
   * `nextControl`, and then this method again.
   */
  nextBulk(): Uint8Array<ArrayBuffer> | null {
    if (!this.#streaming || this.#bulk === null) return null
    const frame = this.#bulk.next()
    if (frame !== null) return frame
    // The overflow has drained, so end its stream with a mark.
    if (this.#isOpen) {
      this.#isOpen = false
      this.#bulk.push(MARK)
      return this.#bulk.next()
    }
    this.#streamEnded()
    return null
  }

  /** Drops everything, because the link has closed. */
  clear(): void {
    this.#control.clear()
    this.#bulk?.clear()
    for (const one of this.#afterStream.splice(0)) endStream(one)
    this.#afterStreamBytes = 0
  }

  /** Switches back to `control`, and requeues what has waited for the end of the stream. */
  #streamEnded(): void {
    const waiting = this.#afterStream
    this.#streaming = false
    this.#afterStream = []
    this.#afterStreamBytes = 0
    for (const one of waiting)
      if (one instanceof Uint8Array) this.push(one)
      else this.pushStream(one)
  }
}
