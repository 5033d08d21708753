// All members close together when a newer version appears, and their requeues need a leader.
import { expect, test } from 'vitest'
import { OTHERS_REQUEUE_MS, SHUTDOWN_MS } from '../../../src/base/closing-timeouts.ts'
import { multiPacket } from '../../../src/client/multi-packet.ts'
import { Server } from '../../../src/sessions/server.ts'
import { link, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

/** A session that has an ephemeral node creates `/requeued` when it closes gracefully. */
const cleaningServer = (): Server =>
  new Server({
    lastRequests: (ephemerals) => [...ephemerals].map(() => multiPacket([{ op: 'create', path: '/requeued' }])),
  })

async function leaderWithBusyFollower() {
  const time = new VirtualTime()
  const server = cleaningServer()
  const leader = new Tab(time, 1, { server })
  const follower = new Tab(time, 2, { server: cleaningServer() })
  await link(leader, follower)
  const client = follower.client()
  await during(time, client.create('/worker', null, { mode: 'ephemeral' }))
  leader.replica.heardNewerMember()
  return { time, server, leader, client }
}

test('a leader that ends for a newer version first commits the requeues of a slower member', async () => {
  const { time, server, leader, client } = await leaderWithBusyFollower()
  const closed = leader.replica.close()
  await time.advance(OTHERS_REQUEUE_MS - 200)
  expect(leader.replica.peer.role.kind).toBe('leading')
  await during(time, client.close())
  await during(time, closed)
  expect(server.nodeAt('/requeued')).not.toBeNull()
})

test('it does not wait longer for a member that never closes', async () => {
  const { time, leader } = await leaderWithBusyFollower()
  void leader.replica.close()
  await time.advance(OTHERS_REQUEUE_MS + SHUTDOWN_MS + 200)
  expect(leader.ended).toBe(true)
})
