import { concat, EMPTY } from '../base/bytes.ts'
import { LIMITS } from '../base/limits.ts'
import type { FromLanes, ToLanes } from '../base/link.ts'
import type { ByteChannel } from './byte-channel.ts'

/**
 * A chunk starts with its offset in the stream, as a float64, and a byte that is 1 if it ends a
 * frame. An acknowledgement consists of just the offset.
 */
const OFFSET_BYTES = 8
const HEADER_BYTES = OFFSET_BYTES + 1
/** A chunk fits into four packets, which is the most that Chromium sends in one burst. */
const CHUNK_BYTES = 4096
/** The most chunks that may wait for an earlier one. */
const EARLY_MAX = LIMITS.linkQueueBytesMax / CHUNK_BYTES
/** The main channel acknowledges only this many bytes at a time. Below that, a link is idle. */
const BUSY_BYTES = 32 * 1024
/**
 * The main channel is backlogged if more than this share of its unacknowledged bytes waits inside
 * SCTP. A browser updates `bufferedAmount` late, so a full link without loss shows up to a quarter.
 */
const BACKLOG_SHARE = 1 / 3
/**
 * A round is backlogged if this share of its acknowledgements find a backlog. Threads that wait for
 * a core cause one at many of them, but they keep catching up, and a lossy connection does not.
 * A single lane runs empty more often, so a lower share suffices once loss has opened lanes.
 */
const BACKLOGGED_ACKS = { main: 4 / 5, lanes: 1 / 2 }
/** A round of measurement covers at least so many busy milliseconds and acknowledgements. */
const ROUND_MS = 400
const ROUND_ACKS = 2
/** The page is told that the lanes are in use each time that so many chunks have arrived. */
const REPORT_EVERY_CHUNKS = 64

interface Lane {
  readonly channel: RTCDataChannel
  /** The chunks that this lane has not acknowledged, even if another lane has delivered them. */
  load: number
}

interface Chunk {
  readonly bytes: Uint8Array<ArrayBuffer>
  /** The offset of the end of its frame. */
  readonly end: number
  lane?: Lane
  sentAt: number
}

export interface StripedParts {
  /** The link's channel for files, and the data channel below it. */
  readonly main: ByteChannel
  readonly files: Pick<RTCDataChannel, 'bufferedAmount'>
  /** Another channel of the same connection. It carries the negotiation, and is the last lane. */
  readonly spare: RTCDataChannel
  /** Leads to the page, which opens and closes the lanes (mesh/lanes.ts). */
  readonly port: MessagePort
  readonly now: () => number
}

/**
 * A channel for files that spreads its frames over additional WebRTC connections (*lanes*), because
 * packet loss limits what one SCTP association carries. Without lanes, frames pass unchanged over
 * the main channel.
 *
 * Each chunk is acknowledged as it arrives, in any order. Otherwise the wait for a retransmission
 * would look like queueing to the sender's delay-based window.
 */
export class StripedChannel implements ByteChannel {
  readonly frameBytesMax = LIMITS.fileFrameBytesMax
  onframe: ((frame: Uint8Array) => void) | null = null
  onclose: ((reason: string) => void) | null = null
  ondrain: ((end?: number) => void) | null = null
  readonly #parts: StripedParts
  readonly #spare: Lane
  readonly #lanes = new Map<string, Lane>()
  /** The unacknowledged chunks by offset, oldest first, and the size of their content. */
  readonly #chunks = new Map<number, Chunk>()
  #chunkBytes = 0
  /** Buffers of acknowledged chunks are reused, because the garbage collector lets 64 MiB pile up. */
  readonly #freeBuffers: ArrayBuffer[] = []
  /** The received chunks that wait for earlier bytes, by offset. */
  readonly #early = new Map<number, Uint8Array>()
  /** The content of the frame that is being reassembled. */
  readonly #frame: Uint8Array[] = []
  /** The offsets of the next byte to send and to deliver. They count the main channel too. */
  #sent = 0
  #delivered = 0
  #arrivals = 0
  /** The size of a full frame. The latest one is no backlog, because it may be about to leave. */
  #frameBytes: number = LIMITS.frameBytesMax
  /** The moving average of the time until a chunk is acknowledged, in milliseconds. */
  #meanMs = 200
  #round = { from: 0, ms: 0, acks: 0, backlogged: 0 }
  /** Up to when the busy time has been counted. */
  #countedAt = 0
  #open = true

  constructor(parts: StripedParts) {
    const { main, files, spare, port } = parts
    this.#parts = parts
    this.#spare = this.#laneOf(spare)
    main.onframe = (frame) => {
      this.#delivered += frame.length
      this.onframe?.(frame)
      this.#deliver()
    }
    main.ondrain = () =>
      this.#acknowledged(files.bufferedAmount > Math.max(this.#frameBytes, BACKLOG_SHARE * main.bufferedBytes))
    main.onclose = (reason) => {
      this.#open = false
      port.close()
      this.onclose?.(reason)
    }
    port.onmessage = ({ data }: MessageEvent<FromLanes<RTCDataChannel>>) => {
      if (typeof data === 'string') return put(spare, data)
      const { id, channel } = data
      if (channel === undefined) return this.#remove(id)
      this.#lanes.set(id, this.#laneOf(channel))
      channel.onclose = () => this.#remove(id)
    }
  }

  get bufferedBytes(): number {
    return this.#parts.main.bufferedBytes + this.#chunkBytes
  }

  send(frame: Uint8Array): void {
    if (this.bufferedBytes < BUSY_BYTES) this.#countedAt = this.#parts.now()
    this.#frameBytes = Math.max(LIMITS.frameBytesMax, frame.length)
    const offset = this.#sent
    this.#sent += frame.length
    // Frames on the main channel have no offset, so they must not overtake a chunk.
    if (this.#chunks.size === 0 && this.#choose() === this.#spare) return this.#parts.main.send(frame)
    this.#chunkBytes += frame.length
    for (let at = 0; at < frame.length; at += CHUNK_BYTES) {
      const content = frame.subarray(at, at + CHUNK_BYTES)
      const buffer = this.#freeBuffers.pop() ?? new ArrayBuffer(HEADER_BYTES + CHUNK_BYTES)
      const bytes = new Uint8Array(buffer, 0, HEADER_BYTES + content.length)
      bytes.set(content, HEADER_BYTES)
      new DataView(buffer).setFloat64(0, offset + at)
      bytes[OFFSET_BYTES] = Number(at + CHUNK_BYTES >= frame.length)
      const chunk = { bytes, end: this.#sent, sentAt: 0 }
      this.#chunks.set(offset + at, chunk)
      this.#place(chunk)
    }
  }

  close(reason: string): void {
    this.#parts.main.close(reason)
  }

  #laneOf(channel: RTCDataChannel): Lane {
    const lane = { channel, load: 0 }
    channel.binaryType = 'arraybuffer'
    channel.onmessage = ({ data }: MessageEvent<string | ArrayBuffer>) => {
      if (typeof data === 'string') this.#tell(data)
      else if (this.#open) this.#receive(lane, data)
    }
    return lane
  }

  #remove(id: string): void {
    const lane = this.#lanes.get(id)
    this.#lanes.delete(id)
    this.#freeBuffers.length = 0
    for (const chunk of this.#chunks.values()) if (chunk.lane === lane) this.#place(chunk)
  }

  /** Returns the least loaded lane. The main connection is left to the writes if there is one. */
  #choose(except?: Lane): Lane {
    let best: Lane | undefined
    for (const lane of this.#lanes.values())
      if (lane !== except && (best === undefined || lane.load < best.load) && lane.channel.readyState === 'open')
        best = lane
    return best ?? this.#spare
  }

  #place(chunk: Chunk): void {
    chunk.lane = this.#choose(chunk.lane)
    chunk.lane.load += 1
    chunk.sentAt = this.#parts.now()
    put(chunk.lane.channel, chunk.bytes)
  }

  #receive(lane: Lane, data: ArrayBuffer): void {
    const { byteLength } = data
    // An empty frame is always invalid, so the link closes and blames the peer.
    if (
      byteLength < OFFSET_BYTES ||
      byteLength > HEADER_BYTES + CHUNK_BYTES ||
      this.#early.size + this.#frame.length > EARLY_MAX
    )
      return this.onframe?.(EMPTY)
    const offset = new DataView(data).getFloat64(0)
    if (byteLength === OFFSET_BYTES) return this.#chunkArrived(lane, offset)
    put(lane.channel, data.slice(0, OFFSET_BYTES))
    if (++this.#arrivals % REPORT_EVERY_CHUNKS === 0) this.#tell(null)
    if (offset >= this.#delivered) this.#early.set(offset, new Uint8Array(data))
    this.#deliver()
  }

  #deliver(): void {
    while (this.#open) {
      const chunk = this.#early.get(this.#delivered)
      if (chunk === undefined) return
      this.#early.delete(this.#delivered)
      this.#delivered += chunk.length - HEADER_BYTES
      this.#frame.push(chunk.subarray(HEADER_BYTES))
      if (chunk[OFFSET_BYTES] === 1) this.onframe?.(concat(this.#frame.splice(0)))
    }
  }

  #chunkArrived(lane: Lane, offset: number): void {
    lane.load -= 1
    const chunk = this.#chunks.get(offset)
    if (chunk === undefined) return
    const now = this.#parts.now()
    this.#chunks.delete(offset)
    this.#freeBuffers.push(chunk.bytes.buffer)
    this.#chunkBytes -= chunk.bytes.length - HEADER_BYTES
    this.#meanMs += (now - chunk.sentAt - this.#meanMs) / 50
    // The oldest chunk holds up all others at the receiver, so it is repeated on another lane.
    const [oldest] = this.#chunks.values()
    if (oldest !== undefined && now - oldest.sentAt > 3 * this.#meanMs + 50) this.#place(oldest)
    this.#acknowledged(lane.channel.bufferedAmount > CHUNK_BYTES / 4, chunk.end)
  }

  /** If the path is the limit, data waits in the network. If loss is, it is backlogged in SCTP. */
  #acknowledged(isBacklogged: boolean, end?: number): void {
    const round = this.#round
    const now = this.#parts.now()
    round.ms += now - this.#countedAt
    this.#countedAt = now
    round.acks += 1
    round.backlogged += Number(isBacklogged)
    if (round.ms >= ROUND_MS && round.acks >= ROUND_ACKS) {
      const from = this.#sent - this.bufferedBytes
      const share = this.#lanes.size === 0 ? BACKLOGGED_ACKS.main : BACKLOGGED_ACKS.lanes
      this.#tell({ bytes: from - round.from, ms: round.ms, isBacklogged: round.backlogged >= share * round.acks })
      this.#round = { from, ms: 0, acks: 0, backlogged: 0 }
    }
    this.ondrain?.(end)
  }

  #tell(message: ToLanes): void {
    this.#parts.port.postMessage(message)
  }
}

function put(channel: RTCDataChannel, data: string | BufferSource): void {
  try {
    channel.send(data as ArrayBuffer)
  } catch {
    // The chunks of a lane that closes are sent again on the others.
    channel.close()
  }
}
