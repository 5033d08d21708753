import { EMPTY } from '../base/bytes.ts'
import type { FramePipe } from '../base/frame-pipe.ts'
import { LIMITS } from '../base/limits.ts'
import { PacketBatch, PacketSplitter } from '../jute/packets.ts'
import { DecodeError } from '../jute/reader.ts'

const LOW_WATER = LIMITS.linkBufferedBytesMax / 4

/**
 * Carries ZooKeeper's client protocol over an ordered data channel, as over TCP: a stream of
 * packets, each prefixed with its 4-byte length. The pipe's user sends and receives frames, each a
 * batch of whole packets. The stream is split into messages of LIMITS.frameBytesMax, which may end
 * within a packet.
 *
 * For each incoming message, `onframe` receives the packets that it completes, or an empty frame.
 * It also receives an empty frame when a long send buffer shrinks. Both show that the other side is
 * alive. A packet longer than `packetBytesMax`, or a text message, closes the connection.
 */
export function channelPipe(channel: RTCDataChannel, packetBytesMax: number = LIMITS.packetBytesMax): FramePipe {
  const splitter = new PacketSplitter(packetBytesMax)
  const waiting: Uint8Array<ArrayBuffer>[] = []
  let waitingBytes = 0
  /** For each frame that has not been sent completely, how many of its bytes still wait. */
  const left: number[] = []
  /**
   * The channel's `bufferedAmount` at the last check. If it was above LOW_WATER and has shrunk
   * since, the other side must be receiving. A smaller amount drains even if the other side is
   * gone.
   */
  let buffered = 0
  let open = true

  const end = (reason: string): void => {
    if (!open) return
    open = false
    waiting.length = 0
    channel.close()
    pipe.onclose?.(reason)
  }
  const pump = (): void => {
    /** True if the other side has received some of a long buffer since the last check. */
    const taken = buffered > LOW_WATER && channel.bufferedAmount < buffered
    try {
      while (open && channel.readyState === 'open' && channel.bufferedAmount < LIMITS.linkBufferedBytesMax) {
        const piece = waiting.shift()
        if (piece === undefined) break
        waitingBytes -= piece.length
        left[0] = (left[0] ?? 0) - piece.length
        if (left[0] === 0) left.shift()
        channel.send(piece)
      }
    } catch (error) {
      end(`data channel cannot send: ${String(error)}`)
    }
    buffered = channel.bufferedAmount
    if (taken && open) pipe.onframe?.(EMPTY)
  }
  const receive = (data: unknown): void => {
    if (!open) return
    if (!(data instanceof ArrayBuffer)) return end('text came where packets were expected')
    const batch = new PacketBatch()
    try {
      for (const packet of splitter.push(new Uint8Array(data))) batch.add(packet)
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error
      return end(`unreadable: ${error.message}`)
    }
    // An empty frame also shows that the other side is alive. It is the only such sign while a long
    // packet is arriving.
    pipe.onframe?.(batch.length > 0 ? batch.take() : EMPTY)
  }

  const pipe: FramePipe = {
    send(frame) {
      if (!open || frame.length === 0) return
      // The frame that is being sent does not count towards the limit. It may hold the replies to
      // many requests, and still be in progress when the next ping must be queued.
      if (waitingBytes - (left[0] ?? 0) > LIMITS.linkQueueBytesMax) return end('the other side does not read')
      waitingBytes += frame.length
      left.push(frame.length)
      for (let at = 0; at < frame.length; at += LIMITS.frameBytesMax)
        waiting.push(frame.subarray(at, at + LIMITS.frameBytesMax))
      pump()
    },
    close: () => end('closed here'),
    onframe: null,
    onclose: null,
  }
  channel.binaryType = 'arraybuffer'
  channel.bufferedAmountLowThreshold = LOW_WATER
  channel.addEventListener('open', pump)
  channel.onbufferedamountlow = pump
  channel.onmessage = ({ data }: MessageEvent<unknown>) => receive(data)
  channel.onclose = () => end('data channel closed')
  channel.onerror = () => end('data channel error')
  return pipe
}
