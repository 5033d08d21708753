// What a task worker learns about the quota, with a real replica and the real signaling server.
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { serverLogs } from '../../../src/base/server-logs.ts'
import { LogRoom } from '../../../src/member/server-log/log-room.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { deriveSecretKeys } from '../../../src/signaling/secret-keys.ts'
import { KeptDevice, RealTime } from './server-log-devices.ts'

const hasRoom = () => Promise.all([...serverLogs].map((log) => log.hasRoom()))

test.each([
  ['a quota of 6 MB', { keepBytesPerEnsemble: 6_000_000 }, 5, false],
  ['the default quota', {}, 26, true],
])('under %s, the room follows the size of the tree', { timeout: 120_000 }, async (_, limits, count, isLeft) => {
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
  await expect.poll(hasRoom, { timeout: 40_000 }).toEqual([true])
  const paths = Array.from({ length: count }, (_, n) => `/n${n}`)
  for (const path of paths) await device.client.create(path, new Uint8Array(500_000))
  expect(await hasRoom()).toEqual([isLeft])
  for (const path of paths) await device.client.delete(path)
  expect(await hasRoom()).toEqual([true])
})

test('the smallest quota counts, is asked for once a minute, and outlasts an outage', async () => {
  const world = { now: 0, urls: [] as string[], treeBytes: 20e6 }
  const rooms = new Map([['a', 300e6]])
  const open = vi.fn(async (url: string) => {
    if (!rooms.has(url)) throw new Error('closed')
    return { summary: { room: rooms.get(url) }, close: () => undefined } as never
  })
  const room = new LogRoom({
    urls: () => world.urls,
    open,
    treeBytes: async () => world.treeBytes,
    now: () => world.now,
  })
  expect(await room.hasRoom()).toBe(false)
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
})
