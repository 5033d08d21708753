/**
 * An ordered, reliable pipe of byte frames to one peer: a data channel in the worker, a MessagePort
 * that the page relays, or a pair in memory. No frame arrives after `onclose`. This interface names
 * no type of the platform.
 */
export interface ByteChannel {
  /** The largest frame that `send` takes, in bytes. */
  readonly frameBytesMax: number
  /** True: `send` copies a frame before it returns, so the caller may free it. */
  readonly copies?: boolean
  /** Bytes that were handed to `send` and, as far as this side knows, not taken by the other. */
  readonly bufferedBytes: number
  /**
   * To be called when both sides support flow control: from then on each tells the other how many
   * bytes it has taken (see FlowControl). Only data channels need it: the other links know without
   * it what the other side has taken.
   */
  beginFlowControl?(): void
  /**
   * While it is held, this side does not report what it takes. So the other side soon sends no
   * more, if it heeds `bufferedBytes`. Not all links can be held.
   */
  hold?(isHeld: boolean): void
  /** Queues one frame. Never blocks and never throws: a link that cannot send closes. */
  send(frame: Uint8Array): void
  close(reason: string): void
  onframe: ((frame: Uint8Array) => void) | null
  /** Called once, whichever side closed. */
  onclose: ((reason: string) => void) | null
  /** `bufferedBytes` has decreased, so that more can perhaps be sent. */
  ondrain: (() => void) | null
}
