import { LIMITS } from '../base/limits.ts'
import type { Clock } from '../client/clock.ts'
import type { ByteChannel } from '../transport/byte-channel.ts'
import { FrameQueue } from '../transport/framing.ts'
import { release } from './pieces.ts'
import { SendWindow, targetDelay } from './send-window.ts'

/**
 * A receiver acknowledges only once per this many bytes. A smaller remainder may stay
 * unacknowledged, so it counts as in flight for only one round trip.
 */
const UNACKNOWLEDGED = 32 * 1024
/**
 * A link is stalled if it has waited this many milliseconds for an acknowledgement. Its bytes then
 * do not count as in flight.
 */
const STALLED_AFTER = 1000
/** A link that waits for its turn probes its path with one frame in this many milliseconds. */
const PROBE_EVERY = 250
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
/** Spare copies yield for this many milliseconds after wanted data, because more will follow. */
const CONTENDED_FOR = 2000
/** In target delays. With 1, a yielding copy would be paced at exactly the line's rate. */
const SPARE_SLACK = 1.3

/** A spare copy in progress. It is `wanted` once a worker or reader at the peer waits for it. */
export interface SpareTransfer {
  state: 'yielding' | 'wanted' | 'dropped'
}

/** A large message that waits to be sent. */
interface Answer {
  readonly bytes: Uint8Array
  readonly tag: number
  /** The sequence number of its request among those of all links. */
  readonly turn: number
  readonly spare?: SpareTransfer | undefined
}

const isWanted = ({ spare }: Answer): boolean => spare === undefined || spare.state === 'wanted'

/**
 * Congestion control for file transfers. A *link* is a channel to another browser. It carries
 * requests and answers, which are cut into *frames*. The largest answer is one *piece* of a file.
 *
 * All file links of a replica share the device's uplink, so this sends their frames within one
 * shared congestion window, paced over the round trip. The oldest wanted request goes first, so
 * that one file is complete early, and not all of them late. Each link also has its own window, so
 * a slow receiver leaves the rest of the uplink to the next request.
 *
 * Spare copies are scavenger traffic. They go last, and around wanted data they run only as long as
 * they see no delay, whether that comes from the network or from a busy CPU.
 */
export class Uplink {
  readonly window = new SendWindow()
  readonly clock: Clock
  readonly isWriting: () => boolean
  readonly senders = new Set<FrameSender>()
  readonly #usedFrames: Uint8Array[] = []
  /** When the pacing allows the next frame. */
  #nextAt = Number.NEGATIVE_INFINITY
  /** When wanted data was last seen waiting. */
  #wantedAt = Number.NEGATIVE_INFINITY
  #turns = 0
  #timer: { readonly at: number; readonly cancel: () => void } | null = null

  /** `isWriting` returns true while the ensemble is applying writes. */
  constructor(clock: Clock, isWriting: () => boolean) {
    this.clock = clock
    this.isWriting = isWriting
  }

  /** Returns the sequence number for a new request. */
  nextTurn(): number {
    return ++this.#turns
  }

  /** Sends as many frames as the windows and the pacing allow. */
  pump(): void {
    const now = this.clock.now()
    let inFlight = 0
    for (const sender of this.senders) {
      inFlight += sender.inFlight(now)
      if (sender.wanted > SMALL) this.#wantedAt = now
    }
    for (let sender = this.#next(inFlight, now); sender !== null; sender = this.#next(inFlight, now)) {
      const base = sender.base ?? 0
      // Pacing spreads one window evenly over one round trip. The window includes a queue, so a
      // yielding copy takes longer for it, or it would keep stopping for its own delay.
      const period = sender.wanted === 0 && this.#isContended(now) ? base + SPARE_SLACK * targetDelay(base) : base
      const bytes = sender.sendFrame(inFlight, now)
      inFlight += bytes
      this.#nextAt = Math.max(this.#nextAt, now) + (bytes * period) / this.window.bytes
    }
  }

  /** Returns the sender with the earliest turn among those that may send a frame now. */
  #next(inFlight: number, now: number): FrameSender | null {
    let next: FrameSender | null = null
    for (const sender of this.senders) {
      if (!sender.canSend) continue
      // If this link's path is idle, the bytes that fill the window wait at a slow receiver. Its
      // samples must then enlarge the window.
      const isOpen = inFlight < this.window.bytes || (sender.isPathIdle && sender.inFlight(now) < UNACKNOWLEDGED)
      // A full window may also open without an acknowledgement: see `inFlight`.
      const openAt = isOpen ? this.#nextAt - BURST : now + PROBE_EVERY / 10
      // Only small (urgent) messages bypass the window and the pacing.
      let at = sender.isUrgent ? sender.pausedUntil : Math.max(sender.pausedUntil, openAt)
      const turn = sender.turn(now)
      const yields = turn === Number.POSITIVE_INFINITY && this.#isContended(now) && !sender.isPathIdle
      // One frame in each round trip finds out when the delay has ended.
      if (yields) at = Math.max(at, sender.sentAt + (sender.base ?? 0))
      at = Math.max(at, sender.heldUntil)
      if (at > now) this.#wakeAt(at, now)
      else if (next === null || turn < next.turn(now)) next = sender
    }
    return next
  }

  #isContended(now: number): boolean {
    return now - this.#wantedAt < CONTENDED_FOR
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
  /** True if the latest frame that was acknowledged has hardly waited. */
  isPathIdle = false
  sentAt = Number.NEGATIVE_INFINITY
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
   * Large messages, oldest first. They move to `#out` one at a time, when it is empty. `#out` is
   * strictly first-in, first-out, so requests would otherwise wait there behind several pieces.
   */
  readonly #answers: Answer[] = []
  /** The answer that is being cut into frames. */
  #current: Answer | undefined
  /** True if `#out` has a small message, which may be behind the rest of `#current`. */
  #hasSmall = false
  /** Since when the link has waited for its next acknowledgement. */
  #waitsSince = 0
  /** Until when a new link measures `base`, which it cannot do while it waits for its turn. */
  #measuresUntil = Number.POSITIVE_INFINITY
  /** Until when wanted requests are expected. Infinity until the message that causes them has left. */
  #expectsUntil = Number.NEGATIVE_INFINITY
  /** The total number of bytes sent. */
  #sent = 0
  #onDrained = (): void => undefined

  constructor(channel: ByteChannel, uplink: Uplink) {
    this.#channel = channel
    this.#uplink = uplink
    this.#out = new FrameQueue(channel.frameBytesMax)
    uplink.senders.add(this)
  }

  /** The bytes that wait to be sent, without those of spare copies. */
  get wanted(): number {
    const begun = this.#current !== undefined && isWanted(this.#current) ? this.#out.bytes : 0
    return this.#answers.reduce((sum, answer) => sum + (isWanted(answer) ? answer.bytes.length : 0), begun)
  }

  /**
   * The link's place in the order of sending: the turn of its oldest wanted answer, or Infinity if
   * it has only spare ones. A piece that has begun gets the turn of whatever waits behind it.
   */
  turn(now: number): number {
    const oldest = this.#current !== undefined && isWanted(this.#current) ? this.#current : this.#answers.find(isWanted)
    // Even a spare copy must send something, because its receiver gives up after five seconds.
    const silenceMax = oldest === undefined ? CONTENDED_FOR : PROBE_EVERY
    // Links that go out of turn alternate.
    const isOutOfTurn = this.#hasSmall || now - this.sentAt >= silenceMax || now < this.#measuresUntil
    return isOutOfTurn ? this.sentAt - now : (oldest?.turn ?? Number.POSITIVE_INFINITY)
  }

  /** True if all that is left in `#out` is small, such as a request or a progress message. */
  get isUrgent(): boolean {
    return this.#out.bytes > 0 && this.#out.bytes <= SMALL
  }

  /**
   * Until when the link may not begin its next piece. A spare piece cannot be interrupted, so it
   * waits while the peer is about to request wanted ones.
   */
  get heldUntil(): number {
    return this.#out.bytes === 0 && this.wanted === 0 ? this.#expectsUntil : Number.NEGATIVE_INFINITY
  }

  /** Notes that the peer will request wanted pieces when it has the message that is queued next. */
  expectRequests(): void {
    this.#expectsUntil = Number.POSITIVE_INFINITY
  }

  get canSend(): boolean {
    return this.#out.bytes + this.#answers.length > 0 && this.#channel.bufferedBytes < this.#window.bytes
  }

  /** The bytes that count towards the shared window. */
  inFlight(now: number): number {
    const bytes = this.#channel.bufferedBytes
    const countsFor = bytes < UNACKNOWLEDGED ? (this.base ?? 0) : STALLED_AFTER
    return now - this.#waitsSince < countsFor ? bytes : 0
  }

  /** Queues a message. The caller gives up the buffer, which may be freed after sending. */
  push(bytes: Uint8Array, { tag = 0, turn = this.#uplink.nextTurn(), spare }: Partial<Answer> = {}): void {
    if (bytes.length <= SMALL) {
      this.#out.push(bytes)
      this.#hasSmall = true
    } else this.#answers.push({ bytes, tag, turn, spare })
    this.#uplink.pump()
  }

  /** Removes the answers of a spare copy that have not begun, and returns them. */
  withdraw(spare: SpareTransfer): readonly Answer[] {
    const withdrawn = this.#answers.filter((answer) => answer.spare === spare)
    for (const answer of withdrawn) this.#answers.splice(this.#answers.indexOf(answer), 1)
    return withdrawn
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
      this.#out.push(this.#current.bytes)
    }
    const bytesMax = Math.min(this.#window.frameBytes(this.base), this.#uplink.window.frameBytes(this.base))
    const frame = this.#out.next(bytesMax) as Uint8Array
    const { length } = frame
    this.#hasSmall &&= this.#out.bytes > 0
    if (this.#out.bytes === 0) this.#expectsUntil = Math.min(this.#expectsUntil, now + 2 * (this.base ?? 0))
    this.#sent += length
    this.sentAt = now
    if (length > SMALL && this.#channel.bufferedBytes < UNACKNOWLEDGED) this.#waitsSince = now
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
    this.#waitsSince = this.#uplink.clock.now()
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
    const delay = took - base
    this.isPathIdle = !isFirst && delay < targetDelay(base) / 3
    // The link's window tolerates twice the delay. Otherwise the queue that the shared window
    // permits would keep it from growing, and the link could not use its turn.
    this.#window.sample({ base, delay: delay / 2, inFlight: onLink }, now)
    // A new link's first sample includes the queue that other links have built. So halve the shared
    // window, and let the link measure its true base.
    if (isFirst) {
      this.#measuresUntil = now + 2 * took
      window.drain(this.#measuresUntil)
    } else window.sample({ base, delay, inFlight: onAll }, now)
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
