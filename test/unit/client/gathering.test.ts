import { expect, test } from 'vitest'
import { PacketBatch } from '../../../src/jute/packets.ts'
import { encodeReply } from '../../../src/jute/protocol.ts'
import { STAT } from './scripted-server.ts'
import { connectedStage } from './stage.ts'

test('requests triggered by one frame of replies share one frame, even if some await other promises', async () => {
  const { client, server } = await connectedStage()
  const calls = [1, 4, 16].map(async (promises) => {
    await client.exists('/a')
    for (let n = 0; n < promises; n++) await null
    await client.exists('/b')
  })
  await Promise.resolve()
  const replies = (): Promise<void> => {
    const batch = new PacketBatch()
    for (const { xid } of server.last.requests.splice(0)) {
      batch.add(encodeReply({ xid, zxid: 1, err: 0 }, 'exists', { stat: STAT }))
    }
    return server.last.raw(batch.take())
  }
  await new Promise(setImmediate)
  const before = server.last.frames.length
  await replies()
  expect([server.last.frames.length - before, server.last.requests.length]).toEqual([1, 3])
  await replies()
  await Promise.all(calls)
})
