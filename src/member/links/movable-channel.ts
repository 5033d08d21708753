import { concat, textOrEmpty, utf8 } from '../../base/bytes.ts'
import { LIMITS } from '../../base/limits.ts'

/** The first byte of a frame on the relay. `moved` is the last frame that a side sends there. */
const KIND = { binary: 0, text: 1, moved: 2 } as const
/** The first message over WebRTC if the sender has used the relay before. */
const AFTER_RELAY = '\0after the relay'
/** What a held message counts in addition to its content, so that empty ones are limited too. */
const MESSAGE_OVERHEAD = 64

type Data = string | ArrayBuffer
type EventName = 'open' | 'message' | 'bufferedamountlow' | 'close'

/**
 * A data channel of a thin client or guest that may start on a signaling server's relay and move to
 * WebRTC, without losing or reordering a message. It has the parts of RTCDataChannel that their
 * code uses. If the relay is never used, the other side sees an ordinary data channel.
 */
export class MovableChannel extends EventTarget {
  readyState: RTCDataChannelState = 'connecting'
  onopen: ((event: Event) => void) | null = null
  onmessage: ((event: Event) => void) | null = null
  onbufferedamountlow: ((event: Event) => void) | null = null
  onclose: ((event: Event) => void) | null = null
  bufferedAmountLowThreshold = 0
  readonly #changed: () => void
  /** The data channel, once it is open. All later messages are sent on it. */
  #direct: RTCDataChannel | null = null
  /** The port to the ServerLink, once that is open. */
  #port: MessagePort | null = null
  /** The bytes that were sent on the relay and are not acknowledged yet. */
  #relayedBytes = 0
  #hasPeerMoved = false
  /** The messages over WebRTC that wait for the last relayed one. Null if none need to wait. */
  #held: Data[] | null = null
  #heldBytes = 0

  /** `changed` is called when `needsRelay` or `isDelivered` may have changed. */
  constructor(changed: () => void) {
    super()
    this.#changed = changed
  }

  /** True if messages would be lost without the relay. */
  get needsRelay(): boolean {
    if (this.readyState === 'closed') return false
    return this.#held !== null || (this.#port !== null && (this.#direct === null || !this.#hasPeerMoved))
  }

  /** True if the other side has everything that this one has sent on the relay. */
  get isDelivered(): boolean {
    return this.readyState === 'closed' || this.#relayedBytes === 0
  }

  get isDirect(): boolean {
    return this.#direct !== null
  }

  get bufferedAmount(): number {
    return this.#direct?.bufferedAmount ?? this.#relayedBytes
  }

  send(data: Data | Uint8Array<ArrayBuffer>): void {
    if (this.readyState !== 'open') return
    if (this.#direct === null) {
      if (typeof data === 'string') this.#relay(KIND.text, utf8(data))
      else this.#relay(KIND.binary, new Uint8Array(data))
    } else if (this.#direct.readyState === 'open') {
      this.#direct.bufferedAmountLowThreshold = this.bufferedAmountLowThreshold
      this.#direct.send(data as ArrayBuffer)
    }
  }

  close(): void {
    if (this.readyState === 'closed') return
    this.readyState = 'closed'
    this.#held = null
    this.#direct?.close()
    if (this.#direct === null) this.#port?.postMessage('the channel was closed')
    queueMicrotask(() => this.#emit('close'))
  }

  /** Moves to this data channel when it opens. */
  attachDirect(channel: RTCDataChannel): void {
    channel.binaryType = 'arraybuffer'
    channel.onmessage = ({ data }: MessageEvent<Data>) => this.#fromDirect(data)
    channel.onbufferedamountlow = () => this.#emit('bufferedamountlow')
    channel.onopen = () => {
      if (this.readyState === 'closed') return channel.close()
      this.#direct = channel
      channel.onclose = () => this.close()
      channel.onerror = () => this.close()
      if (this.#port !== null) {
        this.#relay(KIND.moved)
        channel.send(AFTER_RELAY)
        this.#emit('bufferedamountlow')
      }
      this.#opened()
    }
  }

  /** Starts to use a port of a ServerLink that has opened. */
  attachRelay(port: MessagePort): void {
    this.#port = port
    port.onmessage = ({ data }: MessageEvent<unknown>) => {
      if (data instanceof ArrayBuffer) this.#fromRelay(data)
      else if (typeof data === 'number') this.#acknowledged(data)
      else if (this.needsRelay) this.close()
      this.#changed()
    }
    if (this.#direct !== null) this.#relay(KIND.moved)
    this.#opened()
  }

  #opened(): void {
    if (this.readyState === 'connecting') {
      this.readyState = 'open'
      this.#emit('open')
    }
    this.#changed()
  }

  #relay(kind: number, content: Uint8Array = new Uint8Array()): void {
    const frame = concat([Uint8Array.of(kind), content])
    this.#relayedBytes += frame.length
    this.#port?.postMessage(frame.buffer)
  }

  #acknowledged(bytes: number): void {
    if (!(bytes > 0 && bytes <= this.#relayedBytes)) return this.close()
    this.#relayedBytes -= bytes
    if (this.bufferedAmount <= this.bufferedAmountLowThreshold) this.#emit('bufferedamountlow')
  }

  #fromRelay(frame: ArrayBuffer): void {
    this.#port?.postMessage(frame.byteLength)
    const bytes = new Uint8Array(frame)
    if (bytes[0] === KIND.binary) return this.#deliver(frame.slice(1))
    if (bytes[0] === KIND.text) return this.#deliver(textOrEmpty(bytes.subarray(1)))
    const held = this.#held ?? []
    this.#hasPeerMoved = true
    this.#held = null
    for (const data of held) this.#deliver(data)
  }

  #fromDirect(data: Data): void {
    if (data === AFTER_RELAY) {
      if (!this.#hasPeerMoved) this.#held ??= []
      return this.#changed()
    }
    if (this.#held === null) return this.#deliver(data)
    this.#held.push(data)
    this.#heldBytes += MESSAGE_OVERHEAD + (typeof data === 'string' ? data.length : data.byteLength)
    if (this.#heldBytes > LIMITS.linkQueueBytesMax) this.close()
  }

  #deliver(data: Data): void {
    if (this.readyState !== 'closed') this.#emit('message', new MessageEvent('message', { data }))
  }

  #emit(name: EventName, event: Event = new Event(name)): void {
    this[`on${name}`]?.(event)
    this.dispatchEvent(event)
  }
}
