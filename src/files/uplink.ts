import { LIMITS } from '../base/limits.ts'
import type { Clock } from '../client/clock.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import { FrameQueue } from '../transport/framing.ts'
import { release } from './pieces.ts'
import { SendWindow } from './send-window.ts'

/** A receiver does not acknowledge fewer bytes than this, so they do not count as in flight. */
const UNACKNOWLEDGED = 32 * 1024
/** A link does not count either if it has acknowledged nothing for so many milliseconds. */
const STALLED_AFTER = 1000
/**
 * While the shared window is full, the uplink looks for stalled links so often, in milliseconds.
 */
const LOOK_EVERY = 100
/** Frames may leave so many milliseconds ahead of their pace, because timers are not exact. */
const BURST = 5
/** Fewer bytes than this are requests and progress, which do not wait for the shared window. */
const SMALL = 1024
/**
 * On a link with a shorter round trip, in milliseconds, the processor limits a transfer. There it
 * pauses while the ensemble writes: for so many times a frame's round trip, up to PAUSE_MAX.
 */
const LOCAL = 10
const PAUSE_SHARE = 3
const PAUSE_MAX = 50
/** The memory of this many frames is released together, which is faster than one by one. */
const RELEASED_TOGETHER = 32

/**
 * Sends the frames of all file links of a replica in turns, within one congestion window and paced
 * over the round trip, because all links share the device's uplink. Each link also has a window of
 * its own, so that a slow receiver does not use up the shared one.
 */
export class Uplink {
  readonly window = new SendWindow()
  readonly clock: Clock
  readonly isWriting: () => boolean
  /** The one whose turn comes next is the first. */
  readonly senders = new Set<FrameSender>()
  readonly #usedFrames: Uint8Array[] = []
  /** When the next frame is due by the pace. */
  #nextAt = Number.NEGATIVE_INFINITY
  #timer: { readonly at: number; readonly cancel: () => void } | null = null

  /** `isWriting` returns true while the ensemble writes. */
  constructor(clock: Clock, isWriting: () => boolean) {
    this.clock = clock
    this.isWriting = isWriting
  }

  /** Sends as many frames as the windows and the pace allow. */
  pump(): void {
    const now = this.clock.now()
    let inFlight = 0
    for (const sender of this.senders) inFlight += sender.inFlight(now)
    // A sender that has had its turn moves to the end of the set, where this loop meets it again.
    for (const sender of this.senders) {
      if (!sender.canSend) continue
      let at = sender.pausedUntil
      if (!sender.isUrgent) {
        at = Math.max(at, inFlight < this.window.bytes ? this.#nextAt - BURST : now + LOOK_EVERY)
      }
      if (at > now) {
        this.#wakeAt(at, now)
        continue
      }
      this.senders.delete(sender)
      this.senders.add(sender)
      const bytes = sender.sendFrame(inFlight, now)
      inFlight += bytes
      this.#nextAt = Math.max(this.#nextAt, now) + (bytes * (sender.base ?? 0)) / this.window.bytes
    }
  }

  /** Frees the memory of a frame that is not needed any more. */
  release(frame: Uint8Array): void {
    if (this.#usedFrames.push(frame) >= RELEASED_TOGETHER) release(...this.#usedFrames.splice(0))
  }

  #wakeAt(at: number, now: number): void {
    if (this.#timer !== null && this.#timer.at <= at) return
    this.#timer?.cancel()
    const cancel = this.clock.after(Math.ceil(at - now), () => {
      this.#timer = null
      this.pump()
    })
    this.#timer = { at, cancel }
  }
}

interface SentFrame {
  /** Where it ends among all bytes of its link. */
  readonly end: number
  readonly at: number
  /** The bytes that were in flight with it: on its link, and on all links. */
  readonly onLink: number
  readonly onAll: number
}

/** The sending side of one link. */
export class FrameSender {
  /** The shortest round trip of a frame, in milliseconds. Null: none was acknowledged yet. */
  base: number | null = null
  pausedUntil = Number.NEGATIVE_INFINITY
  /** A channel that still connects keeps a frame itself, and not a copy. */
  isConnected = false
  readonly #channel: ByteChannel
  readonly #uplink: Uplink
  readonly #out: FrameQueue
  readonly #window = new SendWindow()
  readonly #unacknowledged: SentFrame[] = []
  /**
   * The answers that wait until `#out` is empty, the shortest first. A message cannot interrupt
   * another one, so requests and small files would otherwise wait behind several pieces.
   */
  readonly #answers: Uint8Array[] = []
  /** The answer that is being cut into frames. */
  #current: Uint8Array | undefined
  #sent = 0
  #onDrained = (): void => undefined

  constructor(channel: ByteChannel, uplink: Uplink) {
    this.#channel = channel
    this.#uplink = uplink
    this.#out = new FrameQueue(channel.frameBytesMax)
    uplink.senders.add(this)
  }

  /** The bytes that wait to be sent. */
  get waiting(): number {
    return this.#answers.reduce((sum, { length }) => sum + length, this.#out.bytes)
  }

  /** Only requests and progress are next. */
  get isUrgent(): boolean {
    return this.#out.bytes > 0 && this.#out.bytes <= SMALL
  }

  get canSend(): boolean {
    return this.waiting > 0 && this.#channel.bufferedBytes < this.#window.bytes
  }

  /** The bytes that count towards the shared window. */
  inFlight(now: number): number {
    const bytes = this.#channel.bufferedBytes
    const isStalled = now - (this.#unacknowledged.at(-1)?.at ?? now) > STALLED_AFTER
    return bytes < UNACKNOWLEDGED || isStalled ? 0 : bytes
  }

  /** Sends the message, and frees its memory then. */
  push(message: Uint8Array): void {
    if (message.length <= SMALL) this.#out.push(message)
    else this.#answers.splice(this.#answers.findLastIndex(({ length }) => length <= message.length) + 1, 0, message)
    this.#uplink.pump()
  }

  /** Resolves when less than a piece waits. */
  async drained(): Promise<void> {
    while (this.waiting >= LIMITS.filePieceBytes) {
      await new Promise<void>((resolve) => {
        this.#onDrained = resolve
      })
    }
  }

  /** Returns the length of the frame. `onAll`: the bytes that are in flight on all links. */
  sendFrame(onAll: number, now: number): number {
    if (this.#out.bytes === 0) {
      this.#current = this.#answers.shift() as Uint8Array
      this.#out.push(this.#current)
    }
    const frame = this.#out.next() as Uint8Array
    const { length } = frame
    this.#sent += length
    this.#channel.send(frame)
    this.#unacknowledged.push({ end: this.#sent, at: now, onLink: this.#channel.bufferedBytes, onAll: onAll + length })
    if (this.isConnected) this.#uplink.release(frame)
    if (this.#out.bytes === 0 && this.#current !== undefined) {
      release(this.#current)
      this.#current = undefined
    }
    if (this.waiting < LIMITS.filePieceBytes) this.#onDrained()
    return length
  }

  /** The receiver has acknowledged frames. The last of them has caused that, so it is timed. */
  acknowledged(): void {
    const taken = this.#sent - this.#channel.bufferedBytes
    const count = this.#unacknowledged.findLastIndex(({ end }) => end <= taken) + 1
    const frame = this.#unacknowledged.splice(0, count).at(-1)
    if (frame !== undefined) this.#time(frame)
    this.#uplink.pump()
  }

  #time({ at, onLink, onAll }: SentFrame): void {
    const { clock, window, isWriting } = this.#uplink
    const now = clock.now()
    const took = now - at
    // The least window hardly forms a queue, so then the path itself may have become slower.
    const base = Math.min(took, (this.base ?? took) * (this.#window.isLeast && window.isLeast ? 1.02 : 1))
    const isFirst = this.base === null
    this.base = base
    this.#window.sample({ base, delay: took - base, inFlight: onLink }, now)
    if (isFirst) window.drain(now + 2 * took)
    else window.sample({ base, delay: took - base, inFlight: onAll }, now)
    if (base >= LOCAL || at < this.pausedUntil || !isWriting()) return
    this.pausedUntil = now + Math.min(PAUSE_MAX, PAUSE_SHARE * took)
  }

  close(): void {
    this.#out.clear()
    this.#answers.length = 0
    this.#uplink.senders.delete(this)
    this.#onDrained()
    this.#uplink.pump()
  }
}
