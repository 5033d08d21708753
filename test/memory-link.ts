import { LIMITS } from '../src/base/limits.ts'
import type { ByteChannel } from '../src/transport/byte-channel.ts'

export interface MemoryLinkOptions {
  readonly frameBytesMax?: number
  /**
   * Delivers a frame, or the end, to the other side, and must keep the order. Default: in the next
   * microtask.
   */
  readonly schedule?: (deliver: () => void) => void
}

/** The two ends of a pipe within one thread. */
export function memoryLinkPair(options: MemoryLinkOptions = {}): readonly [ByteChannel, ByteChannel] {
  const frameBytesMax = options.frameBytesMax ?? LIMITS.frameBytesMax
  // Wrapped, because browsers throw if `queueMicrotask` is called as a method of another object.
  const schedule = options.schedule ?? ((deliver) => queueMicrotask(deliver))
  const a = new MemoryLink(frameBytesMax, schedule)
  const b = new MemoryLink(frameBytesMax, schedule)
  a.other = b
  b.other = a
  return [a, b]
}

class MemoryLink implements ByteChannel {
  readonly frameBytesMax: number
  other: MemoryLink | null = null
  onframe: ((frame: Uint8Array) => void) | null = null
  onclose: ((reason: string) => void) | null = null
  ondrain: (() => void) | null = null
  readonly #schedule: (deliver: () => void) => void
  #buffered = 0
  isHeld = false
  /** What arrived while it was held. */
  #heldBytes = 0
  #open = true

  constructor(frameBytesMax: number, schedule: (deliver: () => void) => void) {
    this.frameBytesMax = frameBytesMax
    this.#schedule = schedule
  }

  get bufferedBytes(): number {
    return this.#buffered
  }

  send(frame: Uint8Array): void {
    if (!this.#open) return
    this.#buffered += frame.length
    this.#schedule(() => {
      const wasAbove = this.#buffered >= LOW_WATER
      this.other?.receive(frame)
      if (this.other?.isHeld) this.other.#heldBytes += frame.length
      else this.#taken(frame.length, wasAbove)
    })
  }

  hold(isHeld: boolean): void {
    this.isHeld = isHeld
    if (isHeld || this.other === null) return
    this.other.#taken(this.#heldBytes, this.other.#buffered >= LOW_WATER)
    this.#heldBytes = 0
  }

  #taken(bytes: number, wasAbove: boolean): void {
    this.#buffered -= bytes
    if (this.#open && wasAbove && this.#buffered < LOW_WATER) this.ondrain?.()
  }

  close(reason: string): void {
    if (!this.#open) return
    this.#schedule(() => this.other?.ended(reason))
    this.ended(reason)
  }

  receive(frame: Uint8Array): void {
    if (this.#open) this.onframe?.(frame)
  }

  ended(reason: string): void {
    if (!this.#open) return
    this.#open = false
    this.onclose?.(reason)
  }
}

const LOW_WATER = LIMITS.linkBufferedBytesMax / 4
