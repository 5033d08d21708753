// @module-tag full
import { expect, test } from 'vitest'
import { NO_SESSION } from '../../../src/base/ids.ts'
import { LIMITS } from '../../../src/base/limits.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import { XIDS } from '../../../src/jute/opcodes.ts'
import { PacketBatch, splitPackets } from '../../../src/jute/packets.ts'
import { decodeReply, encodeConnectRequest, encodeRequest } from '../../../src/jute/protocol.ts'
import { Standalone } from '../../fixtures/standalone.ts'

const hello = encodeConnectRequest({
  protocolVersion: 0,
  lastZxidSeen: 0 as Zxid,
  timeOut: 10_000,
  sessionId: NO_SESSION,
  passwd: new Uint8Array(16),
  readOnly: false,
})
const auth = (secret: string): Uint8Array<ArrayBuffer> =>
  encodeRequest(XIDS.auth, { kind: 'auth', type: 0, scheme: 'digest', auth: new TextEncoder().encode(`u:${secret}`) })

/** Sends these packets without waiting for replies, and returns all that the client receives. */
async function sendAtOnce(...packets: Uint8Array<ArrayBuffer>[]) {
  const server = new Standalone()
  server.from = 'tcp'
  const pipe = await server.connect()
  const replies: Uint8Array[] = []
  let end = ''
  pipe.onframe = (frame) => replies.push(...splitPackets(frame))
  pipe.onclose = (reason) => {
    end = reason
  }
  for (const packet of packets) pipe.send(new PacketBatch().add(packet).take())
  await server.settled()
  return { replies, end }
}

// ZooKeeper's Java client does this over TLS (ClientCnxnSocketNetty).
test('a client that authenticates before it has its session gets both, the session and the authentication', async () => {
  const { replies, end } = await sendAtOnce(hello, auth('p'), encodeRequest(7, { kind: 'whoAmI' }))
  expect(end).toBe('')
  expect(replies.slice(1).map((reply) => decodeReply(reply).header)).toMatchObject([
    { xid: XIDS.auth, err: 0 },
    { xid: 7, err: 0 },
  ])
})

test('a client that sends too much, or nonsense, before it has its session loses its connection', async () => {
  const long = auth('p'.repeat(1_000_000))
  const many = Array.from({ length: Math.ceil(LIMITS.messageBytesMax / 1_000_000) + 1 }, () => long)
  expect((await sendAtOnce(hello, ...many)).end).toBe('too much before the session')
  const empty = Array.from({ length: 50_000 }, () => new Uint8Array(0))
  expect((await sendAtOnce(hello, ...empty)).end).toBe('too much before the session')
  expect((await sendAtOnce(hello, new Uint8Array(5))).end).not.toBe('')
})
