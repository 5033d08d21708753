import { expect, test } from 'vitest'
import type { ServerLogRecord } from '../../../src/replica/server-log/records.ts'
import { SnapshotEncoder } from '../../../src/replica/server-log/snapshot-source.ts'
import { Server } from '../../../src/sessions/server.ts'
import { Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

test('a snapshot of a nearly empty tree does not distort the estimate for a large one', async () => {
  const time = new VirtualTime()
  const server = new Server()
  const client = new Tab(time, 1, { server }).client()
  const encoder = new SnapshotEncoder(server)
  encoder.measured({ content: [new Uint8Array(700)] } as Partial<ServerLogRecord> as ServerLogRecord)
  await during(time, client.create('/large', new Uint8Array(500_000)))
  expect(encoder.estimate / 500_000).toBeCloseTo(1, 1)
  expect(encoder.estimate).toBeGreaterThan(500_000 + 1024)
})
