// A packet is one request or reply of ZooKeeper's client protocol. On the wire each follows its
// 4-byte length. A frame is a batch of whole packets that travels as one message.
import { concat } from '../base/bytes.ts'
import { LIMITS } from '../base/limits.ts'
import { DecodeError, int32 } from './reader.ts'
import { Writer } from './writer.ts'

const LENGTH_BYTES = 4

/** Joins packets into one frame, each after its 4-byte length. */
export class PacketBatch {
  #packets: Uint8Array[] = []
  #length = 0

  /** The length of the frame so far, in bytes. */
  get length(): number {
    return this.#length
  }

  add(packet: Uint8Array): this {
    this.#packets.push(packet)
    this.#length += LENGTH_BYTES + packet.length
    return this
  }

  /** Returns the frame in a new buffer, and empties the batch. */
  take(): Uint8Array<ArrayBuffer> {
    const writer = new Writer(new Uint8Array(this.#length))
    for (const packet of this.#packets) writer.buffer(packet)
    this.#packets = []
    this.#length = 0
    return writer.finish()
  }
}

/**
 * Splits a frame into its packets, which are views into it. Throws DecodeError if a packet is
 * incomplete or too large.
 */
export function splitPackets(frame: Uint8Array, packetBytesMax: number = LIMITS.packetBytesMax): Uint8Array[] {
  const packets: Uint8Array[] = []
  const rest = cut(frame, packetBytesMax, packets)
  if (rest !== frame.length) throw new DecodeError(`frame ends within a packet, at ${rest} of ${frame.length}`)
  return packets
}

/** Reassembles length-prefixed packets from a byte stream that may be split at any point. */
export class PacketSplitter {
  readonly #packetBytesMax: number
  #chunks: Uint8Array[] = []
  #held = 0
  /** No packet can be complete before this many bytes have come. */
  #needed = LENGTH_BYTES

  constructor(packetBytesMax: number = LIMITS.packetBytesMax) {
    this.#packetBytesMax = packetBytesMax
  }

  /** Adds bytes, and returns the packets that are now complete. They may be views of `bytes`. */
  push(bytes: Uint8Array): Uint8Array[] {
    this.#chunks.push(bytes)
    this.#held += bytes.length
    if (this.#held < this.#needed) return []
    const all = this.#chunks.length === 1 ? bytes : concat(this.#chunks)
    const packets: Uint8Array[] = []
    const at = cut(all, this.#packetBytesMax, packets)
    // A copy: a view would keep a whole chunk alive for a few bytes.
    const rest = all.slice(at)
    this.#chunks = rest.length === 0 ? [] : [rest]
    this.#held = rest.length
    this.#needed = rest.length < LENGTH_BYTES ? LENGTH_BYTES : LENGTH_BYTES + lengthAt(rest, 0, this.#packetBytesMax)
    return packets
  }
}

/** Appends the complete packets in `bytes` to `into`, and returns the offset of the rest. */
function cut(bytes: Uint8Array, packetBytesMax: number, into: Uint8Array[]): number {
  let at = 0
  while (bytes.length - at >= LENGTH_BYTES) {
    const end = at + LENGTH_BYTES + lengthAt(bytes, at, packetBytesMax)
    if (end > bytes.length) break
    into.push(bytes.subarray(at + LENGTH_BYTES, end))
    at = end
  }
  return at
}

function lengthAt(bytes: Uint8Array, at: number, packetBytesMax: number): number {
  const length = int32(bytes, at)
  if (length < 0 || length > packetBytesMax) throw new DecodeError(`packet of ${length} bytes`)
  return length
}
