import { describe, expect, it } from 'vitest'
import type { SessionId } from '../../../src/base/ids.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import { Client } from '../../../src/client/client.ts'
import { PacketBatch, splitPackets } from '../../../src/jute/packets.ts'
import { encodeConnectResponse, encodeReply } from '../../../src/jute/protocol.ts'
import { channelPipe } from '../../../src/mesh/channel-pipe.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock, STAT, settled } from '../client/scripted-server.ts'

/** One end of a data channel, as far as a pipe uses it. `out`: what it was given to send. */
class Channel extends EventTarget {
  readyState: RTCDataChannelState = 'open'
  bufferedAmount = 0
  onmessage: ((event: MessageEvent<unknown>) => void) | null = null
  onbufferedamountlow: (() => void) | null = null
  onclose: (() => void) | null = null
  readonly out: Uint8Array[] = []

  /** If true, sent bytes stay in the buffer until `drain`. */
  keeps = false

  send(bytes: Uint8Array): void {
    this.out.push(bytes)
    if (this.keeps) this.bufferedAmount += bytes.length
  }

  drain(bytes: number): void {
    const before = this.bufferedAmount
    this.bufferedAmount = Math.max(0, before - bytes)
    const low = LIMITS.linkBufferedBytesMax / 4
    if (before > low && this.bufferedAmount <= low) this.onbufferedamountlow?.()
  }

  /** Sends each message after a while, in order, as a network does. */
  deliverTo(other: Channel): void {
    this.send = (bytes) => {
      this.bufferedAmount += bytes.length
      setImmediate(() => {
        this.drain(bytes.length)
        other.hear(bufferOf(bytes))
      })
    }
  }

  close(): void {
    this.readyState = 'closed'
  }

  hear(data: unknown): void {
    this.onmessage?.(new MessageEvent('message', { data }))
  }
}

function pipeOver(channel: Channel, packetBytesMax?: number) {
  const pipe = channelPipe(channel as unknown as RTCDataChannel, packetBytesMax)
  const frames: Uint8Array[] = []
  const ends: string[] = []
  pipe.onframe = (frame) => frames.push(frame)
  pipe.onclose = (reason) => ends.push(reason)
  return { pipe, frames, ends }
}

const bufferOf = (bytes: Uint8Array): ArrayBuffer => new Uint8Array(bytes).buffer
const packets = [new Uint8Array(0), new Uint8Array([1, 2]), new Uint8Array(50_000).fill(7)]
const frameOf = (all: readonly Uint8Array[]) => {
  const batch = new PacketBatch()
  for (const packet of all) batch.add(packet)
  return batch.take()
}

describe('a client over a data channel', () => {
  it('sends chunks that every browser supports, and reassembles packets however they are split', () => {
    const channel = new Channel()
    pipeOver(channel).pipe.send(frameOf(packets))
    expect(Math.max(...channel.out.map(({ length }) => length))).toBe(LIMITS.frameBytesMax)

    const other = new Channel()
    const { frames } = pipeOver(other)
    for (const piece of channel.out) {
      other.hear(bufferOf(piece.subarray(0, 3)))
      other.hear(bufferOf(piece.subarray(3)))
    }
    expect(frames.flatMap((frame) => splitPackets(frame))).toEqual(packets)
  })

  it.each([
    ['a packet that is too long', bufferOf(new Uint8Array([0, 0x20, 0, 0]))],
    ['a negative length', bufferOf(new Uint8Array([0xff, 0xff, 0xff, 0xff]))],
    ['text', 'hello'],
    ['a blob', new Blob(['x'])],
  ])('is closed once by %s, and passes none of it to the client', (_, data) => {
    const channel = new Channel()
    const { frames, ends } = pipeOver(channel)
    channel.hear(data)
    channel.hear(bufferOf(frameOf(packets)))
    expect([frames, ends.length, channel.readyState]).toEqual([[], 1, 'closed'])
  })

  it('waits for a slow reader, resumes when it has read, and closes if the other side reads nothing', () => {
    const channel = new Channel()
    channel.bufferedAmount = LIMITS.linkBufferedBytesMax
    const { pipe, ends } = pipeOver(channel)
    pipe.send(new Uint8Array(10))
    expect(channel.out).toEqual([])
    channel.bufferedAmount = 0
    channel.onbufferedamountlow?.()
    expect(channel.out.map(({ length }) => length)).toEqual([10])
    channel.bufferedAmount = LIMITS.linkBufferedBytesMax
    for (let i = 0; i < 5; i++) pipe.send(new Uint8Array(LIMITS.linkQueueBytesMax))
    expect(ends).toEqual(['the other side does not read'])
  })

  it('keeps a client that reads, although each answer makes it request another large one', async () => {
    const [near, far] = [new Channel(), new Channel()]
    const server = new Standalone()
    server.from = 'peer'
    const connect = async () => {
      const [raw, { pipe }] = [await server.connect(), pipeOver(far)]
      raw.onframe = (frame) => pipe.send(new Uint8Array(frame))
      raw.onclose = () => pipe.close()
      pipe.onframe = (frame) => frame.length > 0 && raw.send(new Uint8Array(frame))
      far.deliverTo(near)
      near.deliverTo(far)
      return channelPipe(near as unknown as RTCDataChannel, LIMITS.messageBytesMax)
    }
    const client = Client.connect(connect, { clock: new ManualClock(), random: () => 0.5 })
    const states: string[] = []
    client.onState(({ state }) => states.push(state))
    await client.create('/large', new Uint8Array(1_000_000))
    const readTwice = async () => [await client.getData('/large'), await client.getData('/large')].length
    const readers = Array.from({ length: 30 }, readTwice)
    expect(await Promise.all(readers)).toEqual(readers.map(() => 2))
    expect(states).toEqual(['connected'])
    await client.close()
  })

  it('does not close when many replies are sent together', () => {
    const channel = new Channel()
    channel.bufferedAmount = LIMITS.linkBufferedBytesMax
    const { pipe, ends } = pipeOver(channel)
    const answers = new Uint8Array(LIMITS.linkQueueBytesMax + 1)
    pipe.send(answers)
    // The answer to a ping, while the others leave.
    pipe.send(new Uint8Array(20))
    channel.bufferedAmount = 0
    channel.onbufferedamountlow?.()
    expect([ends, channel.out.reduce((sum, { length }) => sum + length, 0)]).toEqual([[], answers.length + 20])
  })

  describe('over a slow connection keeps its session while a long packet is on its way', () => {
    const data = new Uint8Array(1_000_000)
    const begin = async () => {
      const [channel, clock] = [new Channel(), new ManualClock()]
      const connect = async () => channelPipe(channel as unknown as RTCDataChannel, LIMITS.messageBytesMax)
      const client = Client.connect(connect, { clock, random: () => 0.5, sessionTimeout: 6000 })
      await settled()
      const session = { sessionId: 7n as SessionId, passwd: new Uint8Array(16), readOnly: false }
      channel.hear(bufferOf(frameOf([encodeConnectResponse({ protocolVersion: 0, timeOut: 6000, ...session })])))
      const end = async () => {
        channel.onclose?.()
        await client.close()
      }
      return { channel, clock, client, end }
    }

    it('to it', async () => {
      const { channel, clock, client, end } = await begin()
      const reading = client.getData('/large')
      reading.catch(() => undefined)
      await settled()
      const answer = frameOf([encodeReply({ xid: 1, zxid: 1, err: 0 }, 'getData', { data, stat: STAT })])
      for (let at = 0; at < answer.length; at += LIMITS.frameBytesMax) {
        await clock.advance(200)
        channel.hear(bufferOf(answer.subarray(at, at + LIMITS.frameBytesMax)))
      }
      // `toEqual` takes half a minute for as many bytes.
      expect(Buffer.compare((await reading).data ?? Buffer.of(), data)).toBe(0)
      await end()
    })

    it('but not if the other side is dead, though pings leave', async () => {
      const { channel, clock, client, end } = await begin()
      channel.keeps = true
      for (let i = 0; i < 25; i++) {
        await clock.advance(200)
        channel.drain(20_000)
      }
      expect(client.state).toBe('suspended')
      await end()
    })

    it('from it', async () => {
      const { channel, clock, client, end } = await begin()
      channel.keeps = true
      const writing = client.setData('/large', data)
      writing.catch(() => undefined)
      await settled()
      while (channel.bufferedAmount > 0) {
        await clock.advance(200)
        channel.drain(20_000)
      }
      channel.hear(bufferOf(frameOf([encodeReply({ xid: 1, zxid: 1, err: 0 }, 'setData', { stat: STAT })])))
      expect(await writing).toMatchObject({ version: 0 })
      await end()
    })
  })
})
