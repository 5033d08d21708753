/**
 * An ordered, reliable pipe of byte frames to one peer: a WebRTC data channel in the worker, a
 * MessagePort that the page relays, or an in-memory pair. No frame arrives after `onclose`. The
 * interface uses no platform types.
 */
export interface ByteChannel {
  /** The largest frame that `send` accepts, in bytes. */
  readonly frameBytesMax: number
  /** True if `send` copies a frame before it returns, so the caller may free it. */
  readonly copies?: boolean
  /** Bytes that were passed to `send` and that the peer is not yet known to have received. */
  readonly bufferedBytes: number
  /**
   * Enables flow control, once both sides are known to support it: each then reports how many bytes
   * it has received. Only data channels need this, because the other channel types track that
   * already.
   */
  beginFlowControl?(): void
  /**
   * Applies backpressure: while held, this side does not acknowledge received bytes, so a peer that
   * respects `bufferedBytes` soon stops sending. Not all channels support this.
   */
  hold?(isHeld: boolean): void
  /** Queues one frame. Never blocks and never throws: a channel that cannot send closes. */
  send(frame: Uint8Array): void
  close(reason: string): void
  onframe: ((frame: Uint8Array) => void) | null
  /** Called once, whichever side closed. */
  onclose: ((reason: string) => void) | null
  /**
   * Called when `bufferedBytes` has decreased, so there may be space to send more. If frames are
   * acknowledged out of order, `end` is the offset in the stream at which this one ends.
   */
  ondrain: ((end?: number) => void) | null
}
