import * as library from 'node-datachannel'
import * as polyfill from 'node-datachannel/polyfill'
import { expect, test } from 'vitest'
import { checkIceServers, type NativeWebRtc, nativeConnectionsBy } from '../../../src/member/links/native-connection.ts'
import type { Connection } from '../../../src/mesh/connection.ts'
import type { Channels } from '../../../src/mesh/transfer-channels.ts'
import type { Negotiation } from '../../../src/signaling/signal.ts'
import { rtcByteChannel } from '../../../src/transport/rtc-byte-channel.ts'

const webRtc = { ...library, ...polyfill } as NativeWebRtc
const openConnection = nativeConnectionsBy(webRtc)

interface Side {
  readonly pair: Connection
  readonly channels: Channels
  readonly closed: Promise<string>
}

function side(initiator: boolean, onsignal: (step: Negotiation) => void): Side {
  let channels: Channels | undefined
  let pair: Connection | undefined
  const closed = new Promise<string>((onclose) => {
    const onchannels = (made: Channels): void => {
      channels = made
    }
    pair = openConnection(initiator, [], { onchannels, onsignal, onclose })
  })
  if (channels === undefined || pair === undefined) throw new Error('no channels in time')
  return { pair, channels, closed }
}

/** Two sides that send each other signals, which arrive a moment later, candidates first. */
function two(): [Side, Side] {
  const sides: Side[] = []
  const sendTo = (to: 0 | 1) => (step: Negotiation) =>
    void setTimeout(() => sides[to]?.pair.signal(step), step.type === 'candidate' ? 0 : 20)
  sides.push(side(true, sendTo(1)), side(false, sendTo(0)))
  return sides as [Side, Side]
}

const opened = (channel: RTCDataChannel): Promise<unknown> =>
  new Promise((resolve) => {
    channel.onopen = resolve
  })
const nextMessage = (channel: RTCDataChannel): Promise<unknown> =>
  new Promise((resolve) => {
    channel.onmessage = ({ data }) => resolve(data)
  })

/**
 * As long as connections take at most that lose packets, as they do on a machine that is too busy
 * to read them: the handshake is repeated after 1, 2, 4, … seconds, and when the packet is lost by
 * which one side closes, the other one notices after 30 s that it hears nothing.
 */
const PATIENCE_MS = 150_000

test(
  'two processes without a browser are connected by both channels, and each notices the end of the other',
  async () => {
    const [a, b] = two()
    const ends = [a.channels.control, a.channels.bulk, b.channels.control, b.channels.bulk] as const
    const failed = Promise.race([a.closed, b.closed]).then((reason) => {
      throw new Error(`The attempt has failed: ${reason}`)
    })
    await Promise.race([Promise.all(ends.map(opened)), failed])
    const received = [nextMessage(b.channels.control), nextMessage(b.channels.bulk)]
    a.channels.control.send(new Uint8Array([1, 2]))
    a.channels.bulk.send('three')
    expect(await Promise.race([Promise.all(received), failed])).toEqual([new Uint8Array([1, 2]).buffer, 'three'])
    failed.catch(() => undefined)
    a.pair.close()
    a.pair.close()
    expect(await b.closed).toMatch(/disconnected|failed/)
  },
  PATIENCE_MS,
)

test(
  'the initiator reveals no address before it has applied the answer',
  async () => {
    const sent: Negotiation[] = []
    const replies: Negotiation[] = []
    const b = side(false, (step) => replies.push(step))
    const a = side(true, (step) => {
      sent.push(step)
      b.pair.signal(step)
    })
    const ready = Promise.all([a, b].map(({ channels }) => opened(channels.control)))
    // The initiator began to gather candidates first, so it has some when the other side has.
    await expect
      .poll(() => replies.map(({ type }) => type), { timeout: PATIENCE_MS })
      .toEqual(expect.arrayContaining(['answer', 'candidate']))
    expect(sent).toEqual([{ type: 'offer', sdp: expect.not.stringContaining('a=candidate') }])
    // The other side's candidates are withheld, so the connection needs those of the initiator.
    for (const step of replies) if (step.type === 'answer') a.pair.signal(step)
    await ready
    for (const { pair } of [a, b]) pair.close()
  },
  PATIENCE_MS,
)

test('an invalid description ends the attempt, with the reason', async () => {
  const one = side(false, () => undefined)
  one.pair.signal({ type: 'offer', sdp: 'nothing of the kind' })
  expect(await one.closed).toContain('an invalid signal')
  one.pair.signal({ type: 'offer', sdp: 'nothing of the kind' })
})

test.each(['stun:[::1]:3478', 'http://x', 'stun:', ''])(
  'the ICE address %j is refused as an option, and does not end the process',
  async (urls) => {
    const closed = new Promise((onclose) => {
      const pair = openConnection(true, [{ urls }], { onchannels: () => undefined, onsignal: () => undefined, onclose })
      pair.signal({ type: 'answer', sdp: 'late' })
      pair.close()
    })
    // An IPv6 address, which a signaling server may announce, is skipped. The late answer then fails.
    expect(await closed).toContain(urls.includes('[') ? 'an invalid signal' : 'WebRTC refused it')
    const refused = () => checkIceServers(webRtc, [{ urls: ['stun:stun.example.org:3478', urls] }])
    expect(refused).toThrow(expect.objectContaining({ code: 'BadArguments', path: 'iceServers' }))
    expect(refused).toThrow(JSON.stringify(urls))
  },
)

test('usual ICE addresses are accepted', () => {
  const turn = {
    urls: ['turn:turn.example.org:3478?transport=tcp', 'turns:192.0.2.1:443'],
    username: 'a:b',
    credential: 'c/+=',
  }
  expect(() => checkIceServers(webRtc, [{ urls: 'stun:stun.example.org' }, turn])).not.toThrow()
})

test('an attempt with too many signals is aborted', async () => {
  const one = side(false, () => undefined)
  const candidate = { candidate: 'candidate:1 1 UDP 1 192.0.2.1 1 typ host', sdpMid: '0', sdpMLineIndex: 0 }
  for (let i = 0; i < 300; i++) one.pair.signal({ type: 'candidate', candidate })
  expect(await one.closed).toContain('too many signals')
})

test('a page that leaves while it receives data does not crash the process', async () => {
  const meet = async (): Promise<void> => {
    const [a, b] = two()
    const ready = Promise.all([opened(b.channels.control), opened(b.channels.bulk)])
    const link = rtcByteChannel(a.channels.control)
    const over = new Promise((resolve) => {
      link.onclose = resolve
    })
    const failed = Promise.race([a.closed, b.closed])
    expect(await Promise.race([ready.then(() => 'open'), failed])).toBe('open')
    const talk = setInterval(() => {
      for (let i = 0; i < 50 && link.bufferedBytes < 1e6; i++) link.send(new Uint8Array(1000))
    })
    await Promise.race([nextMessage(b.channels.control), failed])
    b.pair.close()
    await Promise.all([over, a.closed])
    clearInterval(talk)
  }
  for (let round = 0; round < 4; round++) await Promise.all(Array.from({ length: 10 }, meet))
})
