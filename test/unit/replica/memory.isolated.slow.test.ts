// Tabs stay open for weeks. These tests show that a replica's memory does not grow in that time.
// @module-tag full
import { expect, test } from 'vitest'
import { makeZxid } from '../../../src/base/zxid.ts'
import { Replica } from '../../../src/replica/replica.ts'
import { Server } from '../../../src/sessions/server.ts'
import { FrameQueue } from '../../../src/transport/framing.ts'
import { State } from '../../../src/tree/state.ts'
import { MemoryDisk, MemoryTxnLog } from '../../fixtures/memory-txn-log.ts'
import { megabytesInUse } from './garbage.ts'
import { ENSEMBLE, link, Tab } from './tabs.ts'
import { during, VirtualTime } from './virtual-time.ts'

test('a replica does not keep the snapshot with which it started in memory', async () => {
  const time = new VirtualTime()
  const begin = () => {
    const { disk } = new Tab(time, 1)
    const log = new MemoryTxnLog(new MemoryDisk(ENSEMBLE, disk.replica, disk.entries))
    const snapshot = [...State.fresh().snapshot()]
    const recovered = { ...log.recover(), base: makeZxid(0, 2), entries: [], snapshot, committed: makeZxid(0, 2) }
    const nothing = () => undefined
    const listener = { changed: nothing, leading: nothing, notLeading: nothing, notice: nothing, ended: nothing }
    const platform = time.platform()
    const replica = new Replica({ log, recovered, server: new Server(), platform, listener, browser: 'b', voters: 3 })
    replica.start()
    return { replica, chunk: new WeakRef(snapshot[0] as Uint8Array) }
  }
  const { replica, chunk } = begin()
  await time.advance(100)
  await megabytesInUse()
  expect(chunk.deref()).toBeUndefined()
  await replica.close()
})

test('the memory for a log grows with its entries, not with the reads between them', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1)
  const client = tab.client()
  const data = new Uint8Array(1000)
  await during(time, client.create('/a', data))
  const before = await megabytesInUse()
  for (let i = 0; i < 1500; i++) {
    const reads = Array.from({ length: 20 }, () => client.getData('/a'))
    await during(time, Promise.all([client.setData('/a', data), ...reads]))
  }
  expect((await megabytesInUse()) - before).toBeLessThan(8)
  expect(tab.ended).toBe(false)
})

test('large txns leave the memory sooner than small ones', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1, { snapshotEvery: 20 })
  const client = tab.client()
  await during(time, client.create('/a'))
  const before = await megabytesInUse()
  for (let i = 0; i < 2000; i++) await during(time, client.setData('/a', new Uint8Array(100_000)))
  // 200 MB were written.
  expect((await megabytesInUse()) - before).toBeLessThan(80)
  expect(tab.ended).toBe(false)
})

test('a leader keeps no old tree for learners that left in the middle of a snapshot', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1, { historyEntriesMax: 2 })
  const client = tab.client()
  const fill = async () => {
    for (let i = 0; i < 20; i++) await during(time, client.setData(`/n${i}`, new Uint8Array(1_000_000)))
    // The log of this tab's disk is in memory, too, and is not what this test measures.
    for (const entry of tab.disk.entries) Object.assign(entry, { bytes: new Uint8Array(0) })
  }
  for (let i = 0; i < 20; i++) await during(time, client.create(`/n${i}`))
  await fill()
  const before = await megabytesInUse()
  for (const id of [10, 11, 12]) {
    const guest = new Tab(time, id)
    await link(tab, guest)
    const end = guest.links[0]
    const receive = end?.onframe
    let bytes = 0
    if (end !== undefined)
      end.onframe = (frame) => {
        bytes += frame.length
        if (bytes > 3_000_000) end.close('its page is gone')
        else receive?.(frame)
      }
    await time.until(() => bytes > 3_000_000)
    await guest.replica.close()
    await fill()
  }
  expect((await megabytesInUse()) - before).toBeLessThan(25)
  expect(tab.ended).toBe(false)
})

test('the queue of a link does not keep messages that were sent', async () => {
  const before = await megabytesInUse()
  const queues = Array.from({ length: 10 }, () => new FrameQueue(16 * 1024))
  for (const queue of queues) {
    for (let i = 0; i < 10; i++) {
      queue.push(new Uint8Array(1_000_000))
      while (queue.next() !== null);
    }
  }
  expect((await megabytesInUse()) - before).toBeLessThan(10)
  expect(queues.map(({ bytes }) => bytes)).toEqual(Array(10).fill(0))
})

test('a leader does not remember learners that have left', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1)
  await time.advance(500)
  for (let id = 10; id < 40; id++) {
    const guest = new Tab(time, id)
    await link(tab, guest)
    await time.until(() => guest.replica.peer.role.kind === 'following')
    await guest.replica.close()
    tab.replica.peerGone(guest.id, 'closed')
    await time.advance(50)
  }
  const { role, links, knownProgress } = tab.replica.peer
  expect(role.kind === 'leading' && [role.goneVoters.size, role.learners.size, links.size, knownProgress.size]).toEqual(
    [0, 0, 0, 0],
  )
})

test('a leader under constant load does not keep requests that it has handled', async () => {
  const time = new VirtualTime()
  const tab = new Tab(time, 1)
  const clients = Array.from({ length: 8 }, () => tab.client())
  await during(time, Promise.all(clients.map((client) => client.connected())))
  let most = 0
  let done = 0
  let over = 0
  const writeUntilDone = async (client: (typeof clients)[number]) => {
    for (; done < 60_000; done++) {
      await client.setData('/', 'x')
      const { role } = tab.replica.peer
      if (role.kind === 'leading') most = Math.max(most, role.queue.length)
    }
    over++
  }
  for (const client of clients) for (let i = 0; i < 1900; i++) void writeUntilDone(client)
  while (over < 8 * 1900) await time.advance(10)
  expect(most).toBeGreaterThan(1000)
  expect(most).toBeLessThan(30_000)
})
