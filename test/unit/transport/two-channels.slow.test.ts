import { describe, expect, it } from 'vitest'
import type { EnsembleId, LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import type { FramedPeerLink } from '../../../src/transport/framed-peer-link.ts'
import { openPeerLink } from '../../../src/transport/open-peer-link.ts'
import type { Hello, IntroducingLink } from '../../../src/transport/peer-link.ts'
import type { Message } from '../../../src/zab/messages.ts'
import { fc } from '../../fixtures/fast-check.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'

const hello = (replica: number): Hello => ({
  ensemble: 'a'.repeat(32) as EnsembleId,
  replica: replica as ReplicaId,
  incarnation: 1,
  version: 10,
  browser: 'b',
  build: 'test',
})
const ping = (token: number): Message => ({ kind: 'ping', nonce: 1, token, committed: makeZxid(1, 1), wanted: false })
const commit = (counter: number): Message => ({ kind: 'commit', nonce: 1, zxid: makeZxid(1, counter) })
const chunk = (nonce: number, length: number): Message => ({
  kind: 'snapshotChunk',
  nonce,
  last: false,
  bytes: new Uint8Array(length).fill(nonce),
})
/** A short text for a message, unique within a test. */
const named = (message: Message): string => {
  if (message.kind === 'ping') return `ping ${message.token}`
  if (message.kind === 'commit') return `commit ${message.zxid}`
  return message.kind === 'snapshotChunk' ? `chunk ${message.nonce} of ${message.bytes.length}` : message.kind
}

type ChannelName = 'control' | 'bulk'

/** The two channels of one connection. Each keeps its own order, and only the test moves them. */
class Connection {
  readonly waiting: Record<ChannelName, (() => void)[]> = { control: [], bulk: [] }
  readonly ends: readonly { readonly control: ByteChannel; readonly bulk: ByteChannel }[]

  constructor() {
    const pairOf = (channel: ChannelName) =>
      memoryLinkPair({ schedule: (deliver) => void this.waiting[channel].push(deliver) })
    const [control, bulk] = [pairOf('control'), pairOf('bulk')]
    this.ends = [0, 1].map((end) => ({ control: control[end] as ByteChannel, bulk: bulk[end] as ByteChannel }))
  }

  /** Delivers the next frame of this channel, or, if there is none, of the other one. */
  move(channel: ChannelName): boolean {
    const deliver = this.waiting[channel].shift() ?? this.waiting[channel === 'bulk' ? 'control' : 'bulk'].shift()
    deliver?.()
    return deliver !== undefined
  }
}

async function pair(
  bulk: readonly [boolean, boolean] = [true, true],
): Promise<[Connection, IntroducingLink, IntroducingLink]> {
  const connection = new Connection()
  const opening = connection.ends.map((end, i) =>
    openPeerLink(end.control, hello(i + 1), {
      linkId: 1 as LinkId,
      ...(bulk[i] === true ? { bulk: end.bulk } : {}),
    }),
  )
  while (connection.move('control'));
  const [a, b] = (await Promise.all(opening)) as [FramedPeerLink, FramedPeerLink]
  return [connection, a, b]
}

function receivedBy(link: IntroducingLink): string[] {
  const received: string[] = []
  link.onmessages = (messages) => void received.push(...messages.map(named))
  return received
}

describe('a snapshot in transit', () => {
  it('delays neither heartbeats nor introductions', async () => {
    const [connection, a, b] = await pair()
    const received = receivedBy(b)
    const introduced: string[] = []
    b.onintroduction = ({ text }) => void introduced.push(text)
    a.sendStream(Array.from({ length: 64 }, () => chunk(7, LIMITS.snapshotChunkBytes)))
    for (let i = 0; i < 20; i++) connection.move('bulk')
    a.send([commit(1), ping(1)])
    a.introduce({ from: 1 as ReplicaId, to: null, forward: false, text: 'who is new' })
    // The two channels take turns.
    for (let i = 0; i < 6; i++) connection.move(i % 2 === 0 ? 'bulk' : 'control')
    expect([received.filter((one) => one.startsWith('ping')), introduced]).toEqual([['ping 1'], ['who is new']])
    while (connection.move('bulk'));
    expect(received.filter((one) => one.startsWith('chunk'))).toHaveLength(64)
    expect(received.at(-1)).toBe(named(commit(1)))
  })

  it('keeps the order of all messages if one side supports only one channel', async () => {
    for (const bulk of [
      [true, false],
      [false, true],
    ] as const) {
      const [connection, a, b] = await pair(bulk)
      const received = receivedBy(b)
      a.sendStream([chunk(7, 50_000), chunk(8, 50_000)])
      a.send([ping(1)])
      while (connection.move('bulk'));
      expect(received).toEqual(['chunk 7 of 50000', 'chunk 8 of 50000', 'ping 1'])
    }
  })
})

type Sending =
  | { readonly kind: 'ping' | 'commit' }
  | { readonly kind: 'large'; readonly length: number }
  | { readonly kind: 'stream'; readonly lengths: readonly number[] }
const anySending: fc.Arbitrary<Sending> = fc.oneof(
  fc.constant({ kind: 'ping' } as const),
  fc.constant({ kind: 'commit' } as const),
  fc.record({ kind: fc.constant('large' as const), length: fc.integer({ min: 30_000, max: 300_000 }) }),
  fc.record({
    kind: fc.constant('stream' as const),
    lengths: fc.array(fc.integer({ min: 0, max: 40_000 }), { maxLength: 4 }),
  }),
)

describe('megabytes of catch-up data for a peer', () => {
  it('do not delay heartbeats, whether they are one message or many', async () => {
    for (const [count, length] of [
      [1, 2_000_000],
      [200, 10_000],
    ] as const) {
      const [connection, a, b] = await pair()
      const received = receivedBy(b)
      a.send(Array.from({ length: count }, () => chunk(7, length)))
      a.send([commit(1), ping(1)])
      // What the control channel holds is what the heartbeat waits for.
      for (let i = 0; i < 20; i++) connection.waiting.control.shift()?.()
      expect(received).toContain('ping 1')
      expect(received).not.toContain(named(commit(1)))
      while (connection.move('bulk'));
      expect(received.filter((one) => one.startsWith('chunk'))).toHaveLength(count)
      expect(received.at(-1)).toBe(named(commit(1)))
    }
  })
})

describe('two channels', () => {
  it('keep the order of all messages but heartbeats, whichever channel is faster', async () => {
    await fc.assert(
      fc.property(
        fc.array(anySending, { maxLength: 25 }),
        fc.iterator(fc.boolean(), { minLength: Number.POSITIVE_INFINITY }),
        async (all, turns) => {
          const [connection, a, b] = await pair()
          const received = receivedBy(b)
          const sent: string[] = []
          for (const [i, one] of all.entries()) {
            const messages =
              one.kind === 'stream'
                ? one.lengths.map((length) => chunk(i, length))
                : [one.kind === 'ping' ? ping(i) : one.kind === 'large' ? chunk(i, one.length) : commit(i)]
            sent.push(...messages.map(named))
            if (one.kind === 'stream') a.sendStream(messages)
            else a.send(messages)
            if (turns.next().value) connection.move(turns.next().value ? 'bulk' : 'control')
          }
          while (connection.move(turns.next().value ? 'bulk' : 'control'));
          const isPing = (one: string): boolean => one.startsWith('ping')
          expect(received.filter(isPing)).toEqual(sent.filter(isPing))
          expect(received.filter((one) => !isPing(one))).toEqual(sent.filter((one) => !isPing(one)))
          expect(a.bufferedBytes).toBe(0)
        },
      ),
      { numRuns: 200 },
    )
  })

  it('close together', async () => {
    for (const channel of ['control', 'bulk'] as const) {
      const [connection, a, b] = await pair()
      const ends: string[] = []
      a.onclose = (reason) => void ends.push(reason)
      b.onclose = (reason) => void ends.push(reason)
      connection.ends[0]?.[channel].close('gone')
      while (connection.move('control'));
      expect(ends).toEqual(['gone', 'gone'])
    }
  })

  it('have a third one for files only if both sides store files', async () => {
    for (const bothKeep of [true, false]) {
      const connection = new Connection()
      const files = memoryLinkPair()
      const opening = [0, 1].map((i) => {
        const { control, bulk } = connection.ends[i] as (typeof connection.ends)[number]
        const further = i === 0 || bothKeep ? { files: files[i] as ByteChannel } : {}
        return openPeerLink(control, hello(i + 1), { linkId: 1 as LinkId, bulk, further })
      })
      while (connection.move('control')) await Promise.resolve()
      const links = await Promise.all(opening)
      expect(links.map((link) => link.further.files !== undefined)).toEqual([bothKeep, bothKeep])
      if (!bothKeep) continue
      links[0]?.further.files?.send(new Uint8Array([7]))
      const received = new Promise((resolve) => {
        if (links[1]?.further.files) links[1].further.files.onframe = resolve
      })
      expect(await received).toEqual(new Uint8Array([7]))
    }
  })

  it('buffer messages that overtake the end of the handshake on another channel', async () => {
    const connection = new Connection()
    const files = memoryLinkPair()
    const [opening, other] = [0, 1].map((i) => {
      const { control, bulk } = connection.ends[i] as (typeof connection.ends)[number]
      return openPeerLink(control, hello(i + 1), {
        linkId: 1 as LinkId,
        bulk,
        further: { files: files[i] as ByteChannel },
      })
    }) as [Promise<FramedPeerLink>, Promise<FramedPeerLink>]
    // Both hellos, and the first side is accepted. What accepts the second one is delayed.
    for (let i = 0; i < 3; i++) connection.move('control')
    const a = await opening
    a.further.files?.send(new Uint8Array([7]))
    a.further.files?.send(new Uint8Array([8]))
    a.sendStream([chunk(1, 10)])
    await Promise.resolve()
    for (const deliver of connection.waiting.bulk.splice(0)) deliver()
    const frames: number[] = []
    const received = other.then((b) => {
      if (b.further.files) b.further.files.onframe = ([byte = 0]) => frames.push(byte)
      return receivedBy(b)
    })
    while (connection.move('control'));
    expect(await received).toEqual(['chunk 1 of 10'])
    expect(frames).toEqual([7, 8])
  })

  it('accept nothing on the second one before the handshake', async () => {
    const connection = new Connection()
    const opening = openPeerLink(connection.ends[0]!.control, hello(1), {
      linkId: 1 as LinkId,
      bulk: connection.ends[0]!.bulk,
    })
    connection.ends[1]?.bulk.send(new Uint8Array([0, 0, 0, 1, 9]))
    while (connection.move('bulk'));
    await expect(opening).rejects.toMatchObject({ code: 'ConnectionLoss' })
  })

  it('buffer only a limited amount that arrives too early', async () => {
    const [connection, a, b] = await pair()
    let end: readonly [string, boolean] | null = null
    b.onclose = (...how) => {
      end = how
    }
    // Frames of the second channel that the first one has not announced.
    const frame = new Uint8Array(LIMITS.frameBytesMax)
    new DataView(frame.buffer).setUint32(0, frame.length - 4)
    for (let bytes = 0; bytes < 2 * LIMITS.linkQueueBytesMax && end === null; bytes += frame.length) {
      connection.ends[0]?.bulk.send(frame)
      connection.move('bulk')
    }
    expect(end).toEqual([expect.stringContaining('BadPeer'), true])
    expect(a.peer).toBe(2)
  })
})
