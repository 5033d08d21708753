import { LIMITS } from '../base/limits.ts'
import type { Clock } from '../client/clock.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import { FrameQueue } from '../transport/framing.ts'
import { release } from './pieces.ts'
import { SendWindow, targetDelay } from './send-window.ts'

/**
 * A receiver acknowledges only once per this many bytes. A smaller remainder may stay
 * unacknowledged, so it does not count as in flight.
 */
const UNACKNOWLEDGED = 32 * 1024
/**
 * A link is stalled if its last frame has been unacknowledged for this many milliseconds. Its bytes
 * then do not count as in flight.
 */
const STALLED_AFTER = 1000
/**
 * How often the uplink checks for stalled links while the shared window is full, in milliseconds.
 */
const LOOK_EVERY = 100
/**
 * Frames may be sent this many milliseconds before the pacing allows them, because timers are
 * inexact.
 */
const BURST = 5
/** Messages up to this size in bytes, such as requests and progress, bypass the shared window. */
const SMALL = 1024
/**
 * A link with a round trip below LOCAL milliseconds is local. A transfer on it is limited by the
 * CPU, and would slow down the ensemble's writes. So while the ensemble is applying writes, the
 * link pauses after an acknowledgement. The pause is PAUSE_SHARE times the measured round trip, and
 * at most PAUSE_MAX milliseconds.
 */
const LOCAL = 10
const PAUSE_SHARE = 3
const PAUSE_MAX = 50
/** The memory of this many frames is released together, which is faster than one by one. */
const RELEASED_TOGETHER = 32
/**
 * A spare copy that yields still sends a frame in so many milliseconds, lest its requests time out.
 */
const TRICKLE_EVERY = 1000

/** A spare copy in progress. It is `wanted` once a worker or reader at the peer waits for it. */
export interface SpareTransfer {
  state: 'yielding' | 'wanted' | 'dropped'
}

/** A large message that waits to be sent. */
interface Answer {
  readonly bytes: Uint8Array
  readonly tag: number
  readonly spare: SpareTransfer | undefined
}

const isWanted = ({ spare }: Answer): boolean => spare === undefined || spare.state === 'wanted'

/**
 * Congestion control for file transfers. A *link* is a channel to another browser. It carries
 * requests and answers, which are cut into *frames*. The largest answer is one *piece* of a file.
 *
 * All file links of a replica share the device's uplink, so this sends their frames round-robin,
 * within one shared congestion window, and paced over the round trip. Each link also has its own
 * window, so that a slow receiver cannot use up the shared one.
 *
 * Spare copies are scavenger traffic. On its own link, such a piece starts only if nothing else
 * waits. While another link has wanted data, it is sent only as long as it sees no queueing delay.
 */
export class Uplink {
  readonly window = new SendWindow()
  readonly clock: Clock
  readonly isWriting: () => boolean
  /** The senders in round-robin order: the first one is next. */
  readonly senders = new Set<FrameSender>()
  readonly #usedFrames: Uint8Array[] = []
  /** When the pacing allows the next frame. */
  #nextAt = Number.NEGATIVE_INFINITY
  #timer: { readonly at: number; readonly cancel: () => void } | null = null

  /** `isWriting` returns true while the ensemble is applying writes. */
  constructor(clock: Clock, isWriting: () => boolean) {
    this.clock = clock
    this.isWriting = isWriting
  }

  /** Sends as many frames as the windows and the pacing allow. */
  pump(): void {
    const now = this.clock.now()
    let inFlight = 0
    let isContended = false
    for (const sender of this.senders) {
      inFlight += sender.inFlight(now)
      isContended ||= sender.wanted > SMALL
    }
    // A sender that has sent a frame moves to the end of the set, so this loop visits it again.
    for (const sender of this.senders) {
      if (!sender.canSend) continue
      // The earliest time to send. Only small (urgent) messages bypass the window and the pacing.
      let at = sender.pausedUntil
      if (!sender.isUrgent) {
        at = Math.max(at, inFlight < this.window.bytes ? this.#nextAt - BURST : now + LOOK_EVERY)
        if (isContended && sender.wanted === 0) at = Math.max(at, sender.yieldsUntil)
      }
      if (at > now) {
        this.#wakeAt(at, now)
        continue
      }
      this.senders.delete(sender)
      this.senders.add(sender)
      const bytes = sender.sendFrame(inFlight, now)
      inFlight += bytes
      // Pacing: spread one window of bytes evenly over one round trip.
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
  /** The offset of the frame's end in the byte stream of its link. */
  readonly end: number
  readonly at: number
  /** The bytes in flight when the frame was sent: on its link, and on all links. */
  readonly onLink: number
  readonly onAll: number
}

/** The sending side of one link. */
export class FrameSender {
  /** The minimum round-trip time, in milliseconds. Null until a frame has been acknowledged. */
  base: number | null = null
  /**
   * The highest rate that the link has delivered, in bytes per millisecond. 0 until it is known.
   */
  rate = 0
  /** The end of this link's pause, which leaves the CPU to the ensemble's writes. */
  pausedUntil = Number.NEGATIVE_INFINITY
  /**
   * False while the channel is connecting. Sent frames must not be freed then, because the channel
   * buffers them without a copy.
   */
  isConnected = false
  readonly #channel: ByteChannel
  readonly #uplink: Uplink
  /** The messages that are being cut into frames, in order. */
  readonly #out: FrameQueue
  /** This link's own congestion window. */
  readonly #window = new SendWindow()
  readonly #unacknowledged: SentFrame[] = []
  /**
   * Large messages, sorted with the shortest first. They move to `#out` one at a time, when it is
   * empty. `#out` is strictly first-in, first-out, so requests and small files would otherwise wait
   * there behind several pieces.
   */
  readonly #answers: Answer[] = []
  /** The answer that is being cut into frames. */
  #current: Answer | undefined
  /** The bytes of the small messages that were queued behind `#current`. */
  #behindCurrent = 0
  #sentAt = Number.NEGATIVE_INFINITY
  /** True if the latest frame that was acknowledged has hardly waited in the network. */
  #isPathIdle = false
  /** The total number of bytes sent. */
  #sent = 0
  #onDrained = (): void => undefined

  constructor(channel: ByteChannel, uplink: Uplink) {
    this.#channel = channel
    this.#uplink = uplink
    // A port would take larger frames, but those are too coarse for the windows and the pacing.
    this.#out = new FrameQueue(Math.min(channel.frameBytesMax, LIMITS.frameBytesMax))
    uplink.senders.add(this)
  }

  /** The bytes that wait to be sent, without those of spare copies. */
  get wanted(): number {
    const begun = this.#current === undefined || isWanted(this.#current) ? this.#out.bytes : this.#behindCurrent
    return this.#answers.reduce((sum, answer) => sum + (isWanted(answer) ? answer.bytes.length : 0), begun)
  }

  /** When a spare copy may send its next frame, if other links have wanted data. */
  get yieldsUntil(): number {
    return this.#sentAt + (this.#isPathIdle ? 0 : TRICKLE_EVERY)
  }

  /** True if all that is left in `#out` is small, such as a request or a progress message. */
  get isUrgent(): boolean {
    return this.#out.bytes > 0 && this.#out.bytes <= SMALL
  }

  get canSend(): boolean {
    return this.#out.bytes + this.#answers.length > 0 && this.#channel.bufferedBytes < this.#window.bytes
  }

  /** The bytes that count towards the shared window. */
  inFlight(now: number): number {
    const bytes = this.#channel.bufferedBytes
    const isStalled = now - (this.#unacknowledged.at(-1)?.at ?? now) > STALLED_AFTER
    return bytes < UNACKNOWLEDGED || isStalled ? 0 : bytes
  }

  /** Queues a message. The caller gives up the buffer, which may be freed after sending. */
  push(bytes: Uint8Array, tag = 0, spare?: SpareTransfer): void {
    if (bytes.length <= SMALL) {
      this.#out.push(bytes)
      this.#behindCurrent += bytes.length
    } else {
      const at = this.#answers.findLastIndex((other) => other.bytes.length <= bytes.length) + 1
      this.#answers.splice(at, 0, { bytes, tag, spare })
    }
    this.#uplink.pump()
  }

  /** Removes the answers of a spare copy that have not begun, and returns their tags. */
  withdraw(spare: SpareTransfer): readonly number[] {
    const withdrawn = this.#answers.filter((answer) => answer.spare === spare)
    for (const answer of withdrawn) this.#answers.splice(this.#answers.indexOf(answer), 1)
    return withdrawn.map(({ tag }) => tag)
  }

  /** Resolves when less than one wanted piece is waiting to be sent. */
  async drained(): Promise<void> {
    while (this.wanted >= LIMITS.filePieceBytes) {
      await new Promise<void>((resolve) => {
        this.#onDrained = resolve
      })
    }
  }

  /** Sends one frame, and returns its length. `onAll` is the bytes in flight on all links. */
  sendFrame(onAll: number, now: number): number {
    if (this.#out.bytes === 0) {
      this.#current = this.#answers.splice(Math.max(0, this.#answers.findIndex(isWanted)), 1)[0] as Answer
      this.#behindCurrent = 0
      this.#out.push(this.#current.bytes)
    }
    const frame = this.#out.next() as Uint8Array
    const { length } = frame
    this.#sent += length
    this.#sentAt = now
    this.#channel.send(frame)
    this.#unacknowledged.push({ end: this.#sent, at: now, onLink: this.#channel.bufferedBytes, onAll: onAll + length })
    if (this.isConnected) this.#uplink.release(frame)
    if (this.#out.bytes === 0 && this.#current !== undefined) {
      release(this.#current.bytes)
      this.#current = undefined
    }
    if (this.wanted < LIMITS.filePieceBytes) this.#onDrained()
    return length
  }

  /**
   * Handles an acknowledgement, which may cover several frames. Only the round trip of the last of
   * them is measured, because that frame's arrival triggered the acknowledgement. A channel that
   * acknowledges out of order names the frame by `arrivedEnd`.
   */
  acknowledged(arrivedEnd?: number): void {
    // The number of bytes that the peer has acknowledged. `bufferedBytes` counts all sent bytes
    // that are still unacknowledged.
    const taken = this.#sent - this.#channel.bufferedBytes
    const count = this.#unacknowledged.findLastIndex(({ end }) => end <= taken) + 1
    const frame =
      arrivedEnd === undefined
        ? this.#unacknowledged[count - 1]
        : this.#unacknowledged.find(({ end }) => end === arrivedEnd)
    this.#unacknowledged.splice(0, count)
    if (frame !== undefined) this.#time(frame)
    this.#uplink.pump()
  }

  /** Samples an acknowledged frame's round trip, adjusts both windows, and may pause the link. */
  #time({ at, onLink, onAll }: SentFrame): void {
    const { clock, window, isWriting } = this.#uplink
    const now = clock.now()
    const took = now - at
    // `base` is the minimum round trip so far. If both windows are at their minimum, there is
    // almost no queueing, so a longer round trip suggests that the network itself has become
    // slower. Let `base` rise slowly in that case.
    const base = Math.min(took, (this.base ?? took) * (this.#window.isLeast && window.isLeast ? 1.02 : 1))
    const isFirst = this.base === null
    this.base = base
    this.rate = Math.max(this.rate, onLink / Math.max(took, 1))
    this.#isPathIdle = !isFirst && took - base < targetDelay(base) / 4
    this.#window.sample({ base, delay: took - base, inFlight: onLink }, now)
    // A new link's first sample includes the queue that other links have built. So halve the shared
    // window, and let the link measure its true base.
    if (isFirst) window.drain(now + 2 * took)
    else window.sample({ base, delay: took - base, inFlight: onAll }, now)
    // On a local link, yield the CPU while the ensemble is writing: see LOCAL.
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
