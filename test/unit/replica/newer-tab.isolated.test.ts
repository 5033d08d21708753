// A worker that ends for a newer tab of its browser stops without a handover.
import 'fake-indexeddb/auto'
import { expect, test } from 'vitest'
import { OTHERS_REQUEUE_MS } from '../../../src/base/closing-timeouts.ts'
import { multiPacket } from '../../../src/client/multi-packet.ts'
import type { Replica } from '../../../src/replica/replica.ts'
import { Service } from '../../../src/replica/service/service.ts'
import { Server } from '../../../src/sessions/server.ts'
import { MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { MemoryLocks } from '../storage/locks.ts'
import { link, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

/** A session that has an ephemeral node creates `/requeued` when it closes gracefully. */
const cleaningServer = (): Server =>
  new Server({
    lastRequests: (ephemerals) => [...ephemerals].map(() => multiPacket([{ op: 'create', path: '/requeued' }])),
  })

test('a leader that ends for a newer tab first commits the requeues of the other older tabs', async () => {
  const time = new VirtualTime()
  const server = cleaningServer()
  const { id, disk, replica: founder } = new Tab(time, 1)
  await founder.abandon()
  const log = new MemoryTxnLog(disk)
  const claimed = { log, recovered: log.recover(), browser: 'shared', lock: 'its lock', release: async () => undefined }
  const leading: Replica[] = []
  const service = new Service({
    claim: async () => claimed as never,
    adopt: async () => null,
    storedReplicas: async () => [],
    newerVoters: async () => [],
    server: () => server,
    platform: () => time.platform(),
    pipe: (port) => port as never,
    post: () => undefined,
    locks: new MemoryLocks() as unknown as LockManager,
    leading: (replica) => void leading.push(replica as Replica),
    notLeading: () => undefined,
    exit: () => undefined,
  })
  await during(time, service.start({ ensemble: 'shop', voters: 3, create: 'auto' }))
  await time.until(() => leading.length > 0)
  const follower = new Tab(time, 2, { server: cleaningServer(), browser: 'shared' })
  await link({ id, disk, links: [], replica: leading[0] as Replica, browser: 'shared' }, follower)
  const client = follower.client()
  await during(time, client.create('/worker', null, { mode: 'ephemeral' }))

  await service.heardNewerMember()
  const closed = service.closeForNewerTab()
  await time.advance(OTHERS_REQUEUE_MS - 200)
  await during(time, client.close())
  await during(time, closed)
  expect(server.nodeAt('/requeued')).not.toBeNull()
})
