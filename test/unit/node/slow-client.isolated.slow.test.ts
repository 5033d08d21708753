// @module-tag full
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { NO_SESSION } from '../../../src/base/ids.ts'
import type { Zxid } from '../../../src/base/zxid.ts'
import { XIDS } from '../../../src/jute/opcodes.ts'
import { PacketBatch } from '../../../src/jute/packets.ts'
import { encodeConnectRequest, encodeError, encodeRequest } from '../../../src/jute/protocol.ts'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { ConnectionTraffic, Traffic } from '../../../src/node/gateway/traffic.ts'
import { steadyTime } from '../../fixtures/steady-time.ts'
import { create } from '../tree/ensemble.ts'

const batch = (...packets: Uint8Array[]): Uint8Array<ArrayBuffer> => {
  const all = new PacketBatch()
  for (const packet of packets) all.add(packet)
  return all.take()
}

test('a client that has much to read, and sends pings meanwhile, keeps its session', async () => {
  steadyTime()
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-slow-'))
  const gateway = await Gateway.start({ listen: { host: '127.0.0.1', port: 0 }, data })
  const socket = connect(gateway.address.port, '127.0.0.1')
  const passwd = new Uint8Array(16)
  const hello = { protocolVersion: 0, lastZxidSeen: 0, timeOut: 4000, sessionId: NO_SESSION, passwd, readOnly: false }
  socket.write(batch(encodeConnectRequest(hello)))
  await new Promise((resolve) => socket.once('data', resolve))
  const reads = Array.from({ length: 40 }, (_, at) =>
    encodeRequest(at + 2, { kind: 'getData', path: '/big', watch: false }),
  )
  socket.write(batch(encodeRequest(1, create('/big', 0, new Uint8Array(1_000_000))), ...reads))
  // From now on the client reads nothing, so the first answers take long to arrive.
  socket.pause()
  // Longer than the session's timeout.
  for (let i = 0; i < 12; i++) {
    await new Promise((resolve) => setTimeout(resolve, 500))
    socket.write(batch(encodeRequest(XIDS.ping, { kind: 'ping' })))
  }
  expect((await gateway.inspect()).server.sessions).toHaveLength(1)
  socket.destroy()
  await gateway.close()
  rmSync(data, { recursive: true, force: true })
})

test('packets that are answered by one reply do not count as unanswered afterwards', () => {
  const packets = new ConnectionTraffic(new Traffic())
  const none: readonly string[] = []
  const packet = (last: boolean): Uint8Array =>
    encodeRequest(XIDS.setWatches, {
      kind: 'resumeWatches',
      relativeZxid: 0 as Zxid,
      dataWatches: none,
      existWatches: none,
      childWatches: none,
      persistentWatches: none,
      persistentRecursiveWatches: none,
      last,
    })
  // The connect request and its response, which have no xid.
  packets.requested(batch(new Uint8Array(44)), 0)
  packets.answered(batch(new Uint8Array(37)), 0)
  packets.requested(batch(packet(false), packet(false), packet(true)), 0)
  packets.answered(batch(encodeError({ xid: XIDS.setWatches, zxid: 1, err: 0 })), 0)
  expect([packets.outstanding, packets.outstandingBytes]).toEqual([0, 0])
})
