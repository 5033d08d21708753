import { expect, test } from 'vitest'
import { SendWindow } from '../../../src/files/send-window.ts'
import { FrameSender, Uplink } from '../../../src/files/uplink.ts'
import { rtcByteChannel } from '../../../src/transport/rtc-byte-channel.ts'
import { Device, dataChannel } from '../../simulation/virtual-pool/device.ts'
import { World } from '../../simulation/world.ts'

const KIB = 1024
const BASE = 40

/** Returns a window of about 315 KiB, and a function that gives it frames with these delays. */
function grown() {
  const window = new SendWindow()
  let now = 0
  const take = (everyMs: number, delays: readonly number[]): void => {
    for (const delay of delays) {
      now += everyMs
      window.sample({ base: BASE, delay, inFlight: window.bytes }, now)
    }
  }
  take(BASE, [0, 0, 0, 0, 0])
  return { window, take }
}

const times = (count: number, delay: number): number[] => Array.from({ length: count }, () => delay)

test('a few late frames cost a window little, however often they come', () => {
  const { window, take } = grown()
  for (let i = 0; i < 10; i++) {
    take(25, times(10, 100))
    expect(window.bytes).toBeGreaterThan(240 * KIB)
    take(150, [5, 5])
  }
})

test('late frames with an idle link between them are no sign of a queue', () => {
  const { window, take } = grown()
  take(700, [100, 100])
  expect(window.bytes).toBeGreaterThan(240 * KIB)
})

test.each([
  { link: 'is fast', everyMs: 10, frames: 18 },
  { link: 'has become slow', everyMs: 130, frames: 5 },
])('a window is soon halved if all frames are late on a link that $link', ({ everyMs, frames }) => {
  const { window, take } = grown()
  take(everyMs, times(frames, 100))
  expect(window.bytes).toBeLessThanOrEqual(158 * KIB)
})

test('frames grow only on a link that is fast', () => {
  const { window, take } = grown()
  expect(window.frameBytes(1)).toBe(16 * KIB)
  expect(window.frameBytes(400)).toBe(16 * KIB)
  expect(window.frameBytes(BASE)).toBe(Math.floor(window.bytes / 8))
  take(BASE, [0, 0])
  expect(window.frameBytes(BASE)).toBe(64 * KIB)
})

test('threads that wait for a core half of the time leave the window well above its minimum', async () => {
  const world = new World(1, false)
  const devices = [new Device(world, 17, 17), new Device(world, 17, 17)] as const
  const [near, far] = dataChannel(...devices, BASE / 2).map(rtcByteChannel)
  if (near === undefined || far === undefined) throw new Error('no channel')
  const uplink = new Uplink({ now: () => world.now, after: devices[0].after }, () => false)
  const sender = new FrameSender(near, uplink)
  near.ondrain = () => sender.acknowledged()
  for (const end of [near, far]) end.beginFlowControl?.()
  for (const device of devices) device.makeBusy(25)
  const send = async (): Promise<void> => {
    for (; ; await sender.drained()) sender.push(new Uint8Array(512 * KIB))
  }
  void send()
  await world.run(5000)
  const sizes: number[] = []
  let longestQueue = 0
  while (world.now < 20_000) {
    await world.run(world.now + 10)
    sizes.push(uplink.window.bytes)
    longestQueue = Math.max(longestQueue, devices[0].transmit(0))
  }
  expect(Math.min(...sizes)).toBeGreaterThan(96 * KIB)
  expect(longestQueue).toBeLessThan(150)
})
