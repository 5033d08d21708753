import { EMPTY } from '../base/bytes.ts'
import { LIMITS } from '../base/limits.ts'
import type { ByteChannel } from './byte-channel.ts'

/** The part of MessagePort that is used here; Node's ports have it too. */
export interface Port {
  onmessage: ((event: { readonly data: unknown }) => void) | null
  onmessageerror: ((event: never) => void) | null
  postMessage(message: unknown, transfer: ArrayBuffer[]): void
  addEventListener(type: 'close', listener: () => void): void
  close(): void
}

/**
 * Wraps a MessagePort as a ByteChannel. A port does not expose its queue length, so each side
 * reports how many bytes it has received. There are three kinds of messages: an ArrayBuffer is a
 * frame; a number reports the bytes received since the last report, and is sent after each 64 KiB;
 * a string is the reason why the other side closed the channel.
 *
 * If `isTimed`, the sender measures the delay by the reports. They are then sent twice as often,
 * and each one calls `ondrain`, as on a data channel.
 */
export const portByteChannel = (port: Port, isTimed = false): ByteChannel => new PortByteChannel(port, isTimed)

/**
 * A port accepts messages of any size. This limit lets a batch of several hundred writes fit into
 * one frame.
 */
const FRAME_BYTES_MAX = 256 * 1024
const REPORT_EVERY_BYTES = 64 * 1024
/** `ondrain` is called when `bufferedBytes` falls below this. */
const LOW_WATER = LIMITS.linkBufferedBytesMax / 4

class PortByteChannel implements ByteChannel {
  readonly frameBytesMax = FRAME_BYTES_MAX
  readonly copies = true
  onframe: ((frame: Uint8Array) => void) | null = null
  onclose: ((reason: string) => void) | null = null
  ondrain: (() => void) | null = null
  readonly #port: Port
  readonly #isTimed: boolean
  #buffered = 0
  /** The bytes that were received and not yet reported to the other side. */
  #taken = 0
  #isHeld = false
  #open = true

  constructor(port: Port, isTimed: boolean) {
    this.#isTimed = isTimed
    this.#port = port
    port.onmessage = ({ data }) => this.#receive(data)
    port.onmessageerror = () => this.close('message could not be read')
    // Not every browser has this event. Without it, the replica notices a closed port only when
    // heartbeats stop arriving.
    port.addEventListener('close', () => this.#ended('port closed'))
  }

  /**
   * The number of bytes that were sent and not yet reported as received. Up to 64 KiB of them may
   * have arrived already, because reports are sent only that often.
   */
  get bufferedBytes(): number {
    return this.#buffered
  }

  /** Backpressure: while held, no reports are sent, so the other side soon stops sending. */
  hold(isHeld: boolean): void {
    this.#isHeld = isHeld
    this.#report()
  }

  #report(): void {
    if (this.#isHeld || this.#taken < REPORT_EVERY_BYTES / (this.#isTimed ? 2 : 1) || !this.#open) return
    this.#port.postMessage(this.#taken, [])
    this.#taken = 0
  }

  send(frame: Uint8Array): void {
    if (!this.#open) return
    const whole = frame.byteLength === frame.buffer.byteLength && frame.buffer instanceof ArrayBuffer
    const buffer = (whole ? frame.buffer : frame.slice().buffer) as ArrayBuffer
    this.#buffered += buffer.byteLength
    // Copy instead of transferring: for frames of this size, a copy takes half the time.
    this.#port.postMessage(buffer, [])
  }

  close(reason: string): void {
    if (!this.#open) return
    this.#port.postMessage(reason, [])
    this.#ended(reason)
  }

  #receive(data: unknown): void {
    if (!this.#open) return
    if (data instanceof ArrayBuffer) {
      this.#taken += data.byteLength
      this.#report()
      this.onframe?.(new Uint8Array(data))
    } else if (typeof data === 'number' && Number.isInteger(data) && data > 0 && data <= this.#buffered) {
      const wasAbove = this.#buffered >= LOW_WATER
      this.#buffered -= data
      if (this.#isTimed || (wasAbove && this.#buffered < LOW_WATER)) this.ondrain?.()
    } else if (typeof data === 'string') {
      this.#ended(data)
    } else {
      // This is a protocol violation. Deliver an empty frame, which is always invalid, so that the
      // link closes and blames the peer.
      this.onframe?.(EMPTY)
    }
  }

  #ended(reason: string): void {
    if (!this.#open) return
    this.#open = false
    this.#port.close()
    this.onclose?.(reason)
  }
}
