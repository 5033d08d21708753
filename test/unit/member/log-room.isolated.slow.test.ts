// What a task worker learns about the quota, with a real replica and the real signaling server.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { serverLogs } from '../../../src/base/server-logs.ts'
import { LogRoom } from '../../../src/member/server-log/log-room.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { ServerLogSync } from '../../../src/replica/server-log/server-log-sync.ts'
import { Server } from '../../../src/sessions/server.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { ENSEMBLE, Tab } from '../replica/tabs.ts'
import { VirtualTime } from '../replica/virtual-time.ts'
import { KeptDevice, RealTime } from './server-log-devices.ts'

const hasRoom = () => Promise.all([...serverLogs].map((log) => log.hasRoom()))

test.each([
  ['a quota of 6 MB', { keepBytesPerEnsemble: 6_000_000 }, 5, 2.5 / 6],
  ['the default quota', {}, 26, 13 / 269],
])('under %s, the room follows the size of the tree', { timeout: 120_000 }, async (_, limits, count, share) => {
  const keep = await mkdtemp(join(tmpdir(), 'log-room-'))
  const server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep, firstStart: true, ...limits })
  const key = await deriveSecretKeys(new Uint8Array(32), 'notes', crypto.subtle)
  const time = new RealTime()
  const device = new KeptDevice(time, 1, key, () => `ws://127.0.0.1:${server.address.port}`)
  onTestFinished(async () => {
    await device.off()
    time.stop()
    await server.close()
    await rm(keep, { recursive: true, force: true })
  })
  await expect.poll(() => serverLogs.size).toBe(1)
  const paths = Array.from({ length: count }, (_, n) => `/n${n}`)
  for (const path of paths) await device.client.create(path, new Uint8Array(500_000))
  // No worker has asked yet, but the leader knows the quota from its own connection.
  await expect.poll(() => device.tab.replica.fullness()).toBeGreaterThan(share)
  expect(device.tab.replica.fullness()).toBeLessThan(1.2 * share)
  expect(await hasRoom()).toEqual([share < 1 / 3])
  for (const path of paths) await device.client.delete(path)
  expect(await hasRoom()).toEqual([true])
})

test('the smallest quota counts, is asked for once a minute, and outlasts an outage', async () => {
  const world = { now: 0, urls: [] as string[], treeBytes: 20e6 }
  const rooms = new Map([['a', 300e6]])
  const open = vi.fn(async (url: string) => {
    if (!rooms.has(url)) throw new Error('closed')
    return { summary: { room: rooms.get(url), quota: 2 * Number(rooms.get(url)) }, close: () => undefined } as never
  })
  const setQuota = vi.fn(async (_: number) => undefined)
  const room = new LogRoom({
    urls: () => world.urls,
    open,
    replica: { setQuota, fullnessUnder: async (quota) => world.treeBytes / quota },
    now: () => world.now,
  })
  expect(await room.hasRoom()).toBe(false)
  // An assumed quota must not make the dispatcher delete anything.
  expect(setQuota).not.toHaveBeenCalled()
  world.urls = ['a']
  expect([await room.hasRoom(), await room.hasRoom(), open.mock.calls.length]).toEqual([true, true, 1])
  rooms.clear()
  world.now = 60_000
  expect([await room.hasRoom(), open.mock.calls.length]).toEqual([true, 2])
  world.urls = []
  expect(await room.hasRoom()).toBe(true)
  rooms.set('b', 50e6)
  world.urls = ['a', 'b']
  expect(await room.hasRoom()).toBe(false)
  expect(setQuota.mock.calls).toEqual([[600e6], [100e6]])
})

test('the limit of the tree counts too, however large the quota is', async () => {
  const time = new VirtualTime()
  const server = new Server()
  const tab = new Tab(time, 1, { server, treeBytesMax: 3_000_000 })
  const { api } = new ServerLogSync(tab.replica, { keepCopy: async () => undefined }, ENSEMBLE, server, () => server)
  const room = new LogRoom({ urls: () => [], open: () => expect.unreachable(), replica: api, now: () => 0 })
  room.heard('a', { quota: 1e12, room: 1e12 })
  const client = tab.client()
  const create = async (path: string, bytes: number): Promise<void> => {
    const created = client.create(path, new Uint8Array(bytes))
    await time.until(() => tab.replica.nodeAt(path) !== null)
    await time.advance(100)
    await created
  }
  await create('/a', 900_000)
  expect([tab.replica.fullness(), await room.hasRoom()]).toEqual([expect.closeTo(0.3), true])
  await create('/b', 150_000)
  expect([tab.replica.fullness(), await room.hasRoom()]).toEqual([expect.closeTo(0.35), false])
  await tab.replica.abandon()
})
