import { EMPTY } from '../base/bytes.ts'
import { LIMITS } from '../base/limits.ts'
import type { ByteChannel } from './byte-channel.ts'
import { FlowControl } from './flow-control.ts'

/**
 * A peer whose page bridges the channel sends no reports, so only the browser's event wakes a
 * sender. Its threshold, in bytes, must be below the smallest send window of a file transfer.
 */
const LOW_WITHOUT_REPORTS: number = 16 * 1024

/**
 * Wraps a WebRTC data channel that was transferred into this worker, or that a gateway created.
 * Call it in the same event-loop task in which the channel arrived, because handlers that are
 * attached later miss earlier frames.
 */
export const rtcByteChannel = (channel: RTCDataChannel): ByteChannel => new RtcByteChannel(channel)

class RtcByteChannel implements ByteChannel {
  readonly frameBytesMax = LIMITS.frameBytesMax
  onframe: ((frame: Uint8Array) => void) | null = null
  onclose: ((reason: string) => void) | null = null
  ondrain: (() => void) | null = null
  readonly #channel: RTCDataChannel
  /** Frames that were passed to `send` before the channel opened. */
  #unsent: Uint8Array<ArrayBuffer>[] = []
  #unsentBytes = 0
  #open = true
  /**
   * Counts the bytes that the peer has not received yet. The browser's `bufferedAmount` counts only
   * those that are not sent yet. For that, each side sends the other *reports*: text frames with
   * the number of bytes that it has received ("taken").
   */
  readonly #flow = new FlowControl()

  constructor(channel: RTCDataChannel) {
    this.#channel = channel
    channel.binaryType = 'arraybuffer'
    channel.bufferedAmountLowThreshold = LOW_WITHOUT_REPORTS
    channel.onopen = () => this.#opened()
    channel.onmessage = ({ data }: MessageEvent<unknown>) => {
      if (!this.#open || (typeof data === 'string' && this.#takeReport(data))) return
      if (data instanceof ArrayBuffer) this.#report(this.#flow.countTaken(data.byteLength))
      // Blobs, and text other than flow-control reports, violate the protocol. They are passed on
      // as an empty frame. That is always invalid, so the link closes and reports the peer as
      // faulty.
      this.onframe?.(data instanceof ArrayBuffer ? new Uint8Array(data) : EMPTY)
    }
    channel.onbufferedamountlow = () => {
      if (this.#open) this.ondrain?.()
    }
    channel.onclosing = () => this.#ended('data channel closing')
    channel.onclose = () => this.#ended('data channel closed')
    channel.onerror = () => this.#ended('data channel error')
    if (channel.readyState === 'closing' || channel.readyState === 'closed') {
      queueMicrotask(() => this.#ended('data channel closed'))
    }
  }

  get bufferedBytes(): number {
    return (this.#flow.begun ? this.#flow.bytesInFlight : this.#channel.bufferedAmount) + this.#unsentBytes
  }

  /** Starts the reports. Called once the handshake has shown that the peer supports them. */
  beginFlowControl(): void {
    this.#channel.bufferedAmountLowThreshold = LIMITS.linkBufferedBytesMax / 4
    this.#report(this.#flow.begin())
  }

  send(frame: Uint8Array): void {
    if (!this.#open) return
    const bytes = frame as Uint8Array<ArrayBuffer>
    if (this.#channel.readyState === 'connecting') {
      this.#unsent.push(bytes)
      this.#unsentBytes += bytes.length
      return
    }
    this.#flow.countSent(bytes.length)
    this.#put(bytes)
  }

  #put(data: Uint8Array<ArrayBuffer> | string): void {
    try {
      // Two calls, because `send` has an overload for each of the two types.
      if (typeof data === 'string') this.#channel.send(data)
      else this.#channel.send(data)
    } catch (error) {
      this.close(`data channel cannot send: ${String(error)}`)
    }
  }

  #report(report: string | null): void {
    if (report !== null && this.#open) this.#put(report)
  }

  /** Handles a text frame from the peer. Returns false if it is not a valid report. */
  #takeReport(text: string): boolean {
    const isReport = this.#flow.takeReport(text)
    if (isReport) this.ondrain?.()
    return isReport
  }

  close(reason: string): void {
    if (!this.#open) return
    this.#channel.close()
    this.#ended(reason)
  }

  #opened(): void {
    const unsent = this.#unsent
    this.#unsent = []
    this.#unsentBytes = 0
    for (const frame of unsent) this.send(frame)
    if (this.#open && unsent.length > 0) this.ondrain?.()
  }

  #ended(reason: string): void {
    if (!this.#open) return
    this.#open = false
    this.#unsent = []
    this.onclose?.(reason)
  }
}
