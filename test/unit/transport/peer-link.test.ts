import { MessageChannel } from 'node:worker_threads'
import { describe, expect, it, vi } from 'vitest'
import { equalBytes, toHex } from '../../../src/base/bytes.ts'
import type { EnsembleId, LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import { encodeMessage } from '../../../src/transport/codec.ts'
import { encodeGreeting } from '../../../src/transport/hello.ts'
import { openPeerLink, type PeerLinkOptions } from '../../../src/transport/open-peer-link.ts'
import type { Hello, PeerLink } from '../../../src/transport/peer-link.ts'
import { type Port, portByteChannel } from '../../../src/transport/port-byte-channel.ts'
import type { Message } from '../../../src/zab/messages.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'

const hello = (replica: number, more: Partial<Hello> = {}): Hello => ({
  ensemble: 'a'.repeat(32) as EnsembleId,
  replica: replica as ReplicaId,
  incarnation: 3,
  version: 10,
  browser: 'b',
  build: 'test',
  ...more,
})
const options = (more: Partial<PeerLinkOptions> = {}): PeerLinkOptions => ({ linkId: 1 as LinkId, ...more })
const ping = (token: number): Message => ({ kind: 'ping', nonce: 1, token, committed: makeZxid(1, 1), wanted: false })

async function pair(links: readonly [ByteChannel, ByteChannel] = memoryLinkPair()): Promise<[PeerLink, PeerLink]> {
  return Promise.all([openPeerLink(links[0], hello(1), options()), openPeerLink(links[1], hello(2), options())])
}

/** Resolves when `count` messages have arrived. */
function gather(link: PeerLink, count: number): Promise<Message[]> {
  return new Promise((resolve) => {
    const all: Message[] = []
    link.onmessages = (messages) => {
      all.push(...messages)
      if (all.length === count) resolve(all)
    }
  })
}

const codes = async (self: Partial<Hello>, peer: Partial<Hello>, more: Partial<PeerLinkOptions> = {}) => {
  const [a, b] = memoryLinkPair()
  const both = await Promise.allSettled([
    openPeerLink(a, hello(1, self), options(more)),
    openPeerLink(b, hello(2, peer), options()),
  ])
  return both.map((one) => (one.status === 'rejected' ? one.reason.code : 'open'))
}

describe('the handshake', () => {
  it('gives each side the id, the incarnation and the browser of the other', async () => {
    const links = memoryLinkPair()
    const [a, b] = await Promise.all([
      openPeerLink(links[0], hello(1), options()),
      openPeerLink(links[1], hello(2, { incarnation: 4, browser: 'c' }), options()),
    ])
    expect([a.peer, b.peer]).toEqual([2, 1])
    expect(a.about).toMatchObject({ incarnation: 4, browser: 'c' })
    expect(b.about).toMatchObject({ incarnation: 3, browser: 'b' })
  })

  it('refuses incompatible peers on both sides, with the same error code', async () => {
    const other = await codes({}, { ensemble: 'b'.repeat(32) as EnsembleId })
    expect(other).toEqual(['EnsembleMismatch', 'EnsembleMismatch'])
    // Both are replica 1.
    expect(await codes({}, { replica: 1 as ReplicaId })).toEqual(['BadArguments', 'BadArguments'])
    // The peer has incarnation 2, but its log is at 3: another worker has claimed it since.
    const lower = await codes({}, { incarnation: 2 }, { knownIncarnation: () => 3 })
    expect(lower).toEqual(['StorageFailed', 'StorageFailed'])
    expect(await codes({ build: 'a patch release' }, {})).toEqual(['open', 'open'])
  })

  it.each([
    [{ version: 9, build: 'old' }, /^Replica 2 runs an older release \(old\).*reload that page/],
    [{ version: 9, lasting: true }, /^Replica 2 runs an older release.*update that gateway/],
    [{ version: 11 }, /^Replica 1 runs an older release \(test\)/],
  ])('refuses a peer with %j, and tells both sides which one is older', async (peer, reason) => {
    const [a, b] = memoryLinkPair()
    const both = [openPeerLink(a, hello(1), options()), openPeerLink(b, hello(2, peer), options())]
    const refusal = { code: 'UpdateNeeded', message: expect.stringMatching(reason) }
    expect(await Promise.allSettled(both)).toMatchObject([{ reason: refusal }, { reason: refusal }])
  })

  it('keeps the layout of the hello, by which every version learns that it is refused', () => {
    const fields = ['0001', '00000020', '61'.repeat(32), '0000000000000001', '0000000000000003']
    const rest = ['0000000a'.repeat(3), '0000000162', '0000000474657374', '00000008', '0000010000000000']
    const bytes = encodeGreeting({ kind: 'hello', hello: hello(1, { lasting: true }) })
    expect(toHex(bytes)).toBe([...fields, ...rest].join(''))
  })

  it('fails on invalid bytes, on any other message before the handshake has ended, on a close, and at its deadline', async () => {
    const frame = (bytes: Uint8Array) => new Uint8Array([0, 0, 0, bytes.length, ...bytes])
    for (const [bad, why] of [
      [new Uint8Array(0), 'empty frame'],
      [frame(encodeMessage(ping(1))), 'a message before the handshake'],
      [frame(encodeGreeting({ kind: 'accept' })), 'accepted before hello'],
    ] as const) {
      const [a, b] = memoryLinkPair()
      const opening = openPeerLink(a, hello(1), options())
      b.send(bad)
      await expect(opening).rejects.toMatchObject({ code: 'ConnectionLoss', message: expect.stringContaining(why) })
    }
    const [c, d] = memoryLinkPair()
    const opening = openPeerLink(c, hello(1), options())
    d.close('gone')
    await expect(opening).rejects.toMatchObject({ code: 'ConnectionLoss', message: expect.stringContaining('gone') })
    const late = openPeerLink(memoryLinkPair()[0], hello(1), options({ signal: AbortSignal.timeout(5) }))
    await expect(late).rejects.toMatchObject({ code: 'Timeout' })
  })
})

describe('a peer link', () => {
  it('delivers messages in order, with large ones and streams among them', async () => {
    const [a, b] = await pair()
    const chunk: Message = { kind: 'snapshotChunk', nonce: 1, last: false, bytes: new Uint8Array(100_000).fill(7) }
    const came = gather(b, 7)
    a.send([ping(1), ping(2)])
    a.sendStream([chunk, chunk, chunk])
    a.send([ping(3), chunk])
    const all = await came
    expect(all.map((one) => (one.kind === 'ping' ? one.token : one.kind))).toEqual([
      1,
      2,
      chunk.kind,
      chunk.kind,
      chunk.kind,
      3,
      chunk.kind,
    ])
    expect(all.every((one) => one.kind === 'ping' || equalBytes(encodeMessage(one), encodeMessage(chunk)))).toBe(true)
    expect([a.sent, b.received]).toEqual([7, 7])
  })

  it('buffers messages and the close event until there is a listener', async () => {
    const [a, b] = await pair()
    a.send([ping(1)])
    await Promise.resolve()
    expect(await gather(b, 1)).toEqual([ping(1)])
    a.close('bye')
    await Promise.resolve()
    expect(await new Promise((resolve) => (b.onclose = (...end) => resolve(end)))).toEqual(['bye', false])
  })

  it('pulls from a stream only as fast as the link sends', async () => {
    const waiting: (() => void)[] = []
    let slow = false
    const [a] = await pair(memoryLinkPair({ schedule: (go) => (slow ? waiting.push(go) : queueMicrotask(go)) }))
    slow = true
    let drawn = 0
    const chunk: Message = { kind: 'snapshotChunk', nonce: 1, last: false, bytes: new Uint8Array(256 * 1024) }
    a.sendStream(
      (function* () {
        for (; drawn < 40; drawn++) yield chunk
      })(),
    )
    expect(drawn).toBeLessThan(6)
    while (waiting.length > 0) waiting.shift()?.()
    expect(drawn).toBe(40)
  })

  it('closes a link whose peer reads too slowly', async () => {
    let slow = false
    const [a] = await pair(memoryLinkPair({ schedule: (go) => (slow ? undefined : queueMicrotask(go)) }))
    slow = true
    const ends: unknown[] = []
    a.onclose = (reason) => ends.push(reason)
    const chunk: Message = { kind: 'snapshotChunk', nonce: 1, last: false, bytes: new Uint8Array(4 * 1024 * 1024) }
    const enough = LIMITS.linkQueueBytesMax / chunk.bytes.length + 2
    for (let i = 0; i < enough; i++) a.send([chunk])
    expect(ends).toEqual(['slow peer'])
  })

  it('closes on both sides after an invalid message, and reports its sender as bad', async () => {
    const links = memoryLinkPair()
    const ends = (await pair(links)).map((link) => new Promise((resolve) => (link.onclose = (_, bad) => resolve(bad))))
    links[0].send(new Uint8Array([0, 0, 0, 1, 99]))
    expect(await Promise.all(ends)).toEqual([false, true])
  })
})

describe('a link over a MessagePort', () => {
  it('sends a stream larger than linkBufferedBytesMax to its end, and passes on the reason of a close', async () => {
    const { port1, port2 } = new MessageChannel()
    const [a, b] = await pair([portByteChannel(port1 as never as Port), portByteChannel(port2 as never as Port)])
    const chunk: Message = { kind: 'snapshotChunk', nonce: 1, last: false, bytes: new Uint8Array(200_000) }
    const came = gather(b, 20)
    a.sendStream(Array.from({ length: 20 }, () => chunk))
    expect(a.bufferedBytes).toBeGreaterThan(LIMITS.linkBufferedBytesMax / 2)
    expect(await came).toHaveLength(20)
    // The other side reports what it has taken after each 64 KiB, so the rest still counts as
    // buffered.
    await vi.waitFor(() => expect(a.bufferedBytes).toBeLessThan(64 * 1024), 60_000)
    const end = new Promise((resolve) => {
      b.onclose = (reason) => resolve(reason)
    })
    a.close('moved away')
    expect(await end).toBe('moved away')
  })
})
