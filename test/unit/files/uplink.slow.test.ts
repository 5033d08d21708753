import { expect, it } from 'vitest'
import { Device, dataChannel } from '../../../bench/pool/device.ts'
import { FrameSender, Uplink } from '../../../src/files/uplink.ts'
import { Assembler } from '../../../src/transport/framing.ts'
import { rtcByteChannel } from '../../../src/transport/rtc-byte-channel.ts'
import { World } from '../../simulation/world.ts'

const PIECE = 512 * 1024

/** One device with an uplink of 20 Mbit/s, and links to three others. */
function open(roundTrip = 80) {
  const world = new World(1, false)
  const device = new Device(world, 20)
  const uplink = new Uplink({ now: () => world.now, after: device.after }, () => false)
  const links = [0, 1, 2].map(() => {
    const receiver = new Device(world, 1000)
    const [near, far] = dataChannel(device, receiver, roundTrip / 2).map(rtcByteChannel)
    if (near === undefined || far === undefined) throw new Error('no channel')
    const sender = new FrameSender(near, uplink)
    const lengths: number[] = []
    const assembler = new Assembler(2 * PIECE, true)
    near.ondrain = () => sender.acknowledged()
    far.onframe = (frame) => lengths.push(...assembler.take(frame).map(({ length }) => length))
    for (const end of [near, far]) end.beginFlowControl?.()
    const send = async (pieces: number): Promise<void> => {
      for (let i = 0; i < pieces; i++) {
        sender.push(new Uint8Array(PIECE))
        await sender.drained()
      }
    }
    return { receiver, sender, lengths, send }
  })
  return { world, device, links: links as [(typeof links)[0], (typeof links)[0], (typeof links)[0]] }
}

it('links that start and stop fill the uplink together, without overflowing a queue of 100 ms', async () => {
  const { world, device, links } = open()
  let longestQueue = 0
  const watch = (): void => {
    longestQueue = Math.max(longestQueue, device.transmit(0))
    device.after(2, watch)
  }
  watch()
  const [a, b, c] = links
  void a
    .send(10)
    .then(() => Promise.all([b.send(10), c.send(10)]))
    .then(() => Promise.all(links.map(({ send }) => send(10))))
  await world.run(60_000, () => links.every(({ lengths }) => lengths.length === 20))
  const ideal = (60 * PIECE * 1.08) / 2500
  expect(world.now).toBeLessThan(1.1 * ideal)
  expect(longestQueue).toBeLessThan(100)
})

it.each([20, 80, 120, 170, 250, 400, 600])('a link with a round trip of %i ms fills the uplink', async (roundTrip) => {
  const { world, device, links } = open(roundTrip)
  const [{ lengths, send }] = links
  void send(1000)
  // The window grows more slowly on a longer path.
  await world.run(150 * roundTrip)
  const before = lengths.length
  let longestQueue = 0
  await world.run(world.now + 10_000, () => {
    longestQueue = Math.max(longestQueue, device.transmit(0))
    return false
  })
  expect(((lengths.length - before) * PIECE * 1.08) / 2500 / 10_000).toBeGreaterThan(0.9)
  expect(longestQueue).toBeLessThan(100)
})

it('a receiver that falls silent holds up other links for about a second', async () => {
  const { world, links } = open()
  const [silent, other] = links
  void silent.send(100)
  await world.run(3000)
  silent.receiver.frozen = true
  void other.send(10)
  await world.run(60_000, () => other.lengths.length === 10)
  expect(world.now - 3000).toBeLessThan((10 * PIECE * 1.08) / 2500 + 2000)
})

it('requests and small files overtake queued pieces', async () => {
  const { world, links } = open()
  const [{ sender, lengths }] = links
  for (const length of [PIECE, PIECE, 100_000, 50]) sender.push(new Uint8Array(length))
  await world.run(5000)
  expect(lengths).toEqual([PIECE, 50, 100_000, PIECE])
})

it('a spare copy leaves a busy uplink to another link, and fills it afterwards', async () => {
  const { world, links } = open()
  const [spare, wanted] = links
  for (let tag = 0; tag < 60; tag++) spare.sender.push(new Uint8Array(PIECE), tag, { state: 'yielding' })
  await world.run(3000)
  void wanted.send(40)
  const timeOf = (pieces: number): number => (pieces * PIECE * 1.08) / 2500
  await world.run(60_000, () => wanted.lengths.length === 40)
  expect(world.now - 3000).toBeLessThan(1.15 * timeOf(40))
  await world.run(60_000, () => spare.lengths.length === 60)
  expect(world.now).toBeLessThan(1.15 * timeOf(100))
})

it('a wanted piece overtakes the spare ones of its link, even shorter ones', async () => {
  const { world, links } = open()
  const [{ sender, lengths }] = links
  for (const tag of [1, 2]) sender.push(new Uint8Array(200_000), tag, { state: 'yielding' })
  sender.push(new Uint8Array(PIECE))
  await world.run(5000)
  expect(lengths).toEqual([200_000, PIECE, 200_000])
})
