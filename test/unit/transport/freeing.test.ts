import { MessageChannel } from 'node:worker_threads'
import { afterAll, beforeEach, expect, test, vi } from 'vitest'
import { equalBytes, free } from '../../../src/base/bytes.ts'
import type { EnsembleId, LinkId, ReplicaId } from '../../../src/base/ids.ts'
import { makeZxid } from '../../../src/base/zxid.ts'
import type { ByteChannel } from '../../../src/transport/byte-channel.ts'
import { openPeerLink } from '../../../src/transport/open-peer-link.ts'
import { type Port, portByteChannel } from '../../../src/transport/port-byte-channel.ts'
import type { Message } from '../../../src/zab/messages.ts'
import { memoryLinkPair } from '../../fixtures/memory-link.ts'

const transfer = vi.spyOn(ArrayBuffer.prototype, 'transfer')
beforeEach(() => void transfer.mockClear())
afterAll(() => transfer.mockRestore())

test('a buffer is freed only if it is large and not shared with other bytes', () => {
  const all = [new Uint8Array(5000), new Uint8Array(5001).subarray(1), new Uint8Array(100)]
  all.forEach(free)
  expect(all.map(({ length }) => length)).toEqual([0, 5000, 100])
})

function portPair(): readonly ByteChannel[] {
  const { port1, port2 } = new MessageChannel()
  return [port1, port2].map((port) => portByteChannel(port as unknown as Port))
}

const open = (channel: ByteChannel, replica: number) => {
  const about = { incarnation: 1, version: 10, browser: 'b', build: 'test' }
  const hello = { ...about, ensemble: 'a'.repeat(32) as EnsembleId, replica: replica as ReplicaId }
  return openPeerLink(channel, hello, { linkId: 1 as LinkId })
}

test.each([
  ['a port, which copies frames', portPair, 2],
  ['a channel that keeps frames', memoryLinkPair, 1],
])('over %s, a link frees what it has sent and nothing that waits', async (_, channels, buffersOfOne) => {
  const [a, b] = await Promise.all(channels().map((channel, at) => open(channel, at + 1)))
  // Together they are more than a channel takes at once, so the later ones wait in the link.
  const contents = Array.from({ length: 100 }, (_, at) => new Uint8Array(10_000).fill(at))
  const came: Uint8Array[] = []
  if (b) b.onmessages = (messages) => came.push(...messages.flatMap(contentOf))
  for (const [at, bytes] of contents.entries()) {
    a?.send([{ kind: 'proposal', nonce: 1, entries: [{ zxid: makeZxid(1, at + 1), kind: 'txn', bytes }] }])
    if (at === 0) expect(transfer).toHaveBeenCalledTimes(buffersOfOne)
  }
  await expect.poll(() => came.length).toBe(contents.length)
  expect(contents.every((bytes, at) => bytes.length > 0 && equalBytes(bytes, came[at] as Uint8Array))).toBe(true)
  a?.close('the test has ended')
})

const contentOf = (message: Message): Uint8Array[] =>
  message.kind === 'proposal' ? message.entries.map(({ bytes }) => bytes) : []
