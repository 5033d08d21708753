// @module-tag full
import { expect, it } from 'vitest'
import { FrameSender, Uplink } from '../../../src/files/uplink.ts'
import { Assembler } from '../../../src/transport/framing.ts'
import { rtcByteChannel } from '../../../src/transport/rtc-byte-channel.ts'
import { Device, dataChannel } from '../../simulation/virtual-pool/device.ts'
import { World } from '../../simulation/world.ts'

const PIECE = 512 * 1024

/** One device with an uplink of 20 Mbit/s, and links to three others. */
function open(roundTrip = 80, downlinks: readonly number[] = []) {
  const world = new World(1, false)
  const device = new Device(world, 20)
  const uplink = new Uplink({ now: () => world.now, after: device.after }, () => false)
  const links = [0, 1, 2].map((at) => {
    const receiver = new Device(world, 1000, downlinks[at])
    const [near, far] = dataChannel(device, receiver, roundTrip / 2).map(rtcByteChannel)
    if (near === undefined || far === undefined) throw new Error('no channel')
    const sender = new FrameSender(near, uplink)
    const lengths: number[] = []
    const assembler = new Assembler(2 * PIECE, true)
    near.ondrain = () => sender.acknowledged()
    let heardAt = 0
    far.onframe = (frame) => {
      heardAt = world.now
      lengths.push(...assembler.take(frame).map(({ length }) => length))
    }
    for (const end of [near, far]) end.beginFlowControl?.()
    const send = async (pieces: number): Promise<void> => {
      for (let i = 0; i < pieces; i++) {
        sender.push(new Uint8Array(PIECE))
        await sender.drained()
      }
    }
    return { receiver, sender, lengths, send, heardAt: () => heardAt }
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

it('requests overtake queued pieces, which keep their order', async () => {
  const { world, links } = open()
  const [{ sender, lengths }] = links
  for (const length of [PIECE, PIECE, 100_000, 50]) sender.push(new Uint8Array(length))
  await world.run(5000)
  expect(lengths).toEqual([PIECE, 50, PIECE, 100_000])
})

it('a spare copy leaves a busy uplink to another link, and fills it afterwards', async () => {
  const { world, links } = open()
  const [spare, wanted] = links
  for (let tag = 0; tag < 60; tag++) spare.sender.push(new Uint8Array(PIECE), { tag, spare: { state: 'yielding' } })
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
  for (const tag of [1, 2]) sender.push(new Uint8Array(200_000), { tag, spare: { state: 'yielding' } })
  sender.push(new Uint8Array(PIECE))
  await world.run(5000)
  expect(lengths).toEqual([200_000, PIECE, 200_000])
})

it('the oldest request goes first, across links', async () => {
  const { world, links } = open()
  // The links measure their paths first.
  for (const { send } of links) void send(4)
  await world.run(5000)
  for (const { sender } of links.toReversed()) for (let i = 0; i < 5; i++) sender.push(new Uint8Array(PIECE))
  const arrived = (): number[] => links.map(({ lengths }) => lengths.length - 4)
  await world.run(60_000, () => arrived()[2] === 5)
  expect(arrived()).toEqual([0, 0, 5])
  await world.run(60_000, () => arrived()[1] === 5)
  expect(arrived()).toEqual([0, 5, 5])
})

it('slow receivers with older requests leave the rest of the uplink to others', async () => {
  const { world, links } = open(80, [2, 2])
  const [a, b, fast] = links
  // A new link would go out of turn.
  void fast.send(2)
  await world.run(2000)
  for (const { sender } of [a, b]) for (let i = 0; i < 20; i++) sender.push(new Uint8Array(PIECE))
  await world.run(5000)
  void fast.send(30)
  await world.run(60_000, () => fast.lengths.length === 32)
  expect(world.now - 5000).toBeLessThan((1.2 * 30 * PIECE * 1.08) / 2000)
})

it('a photo soon gets past slow receivers that have filled the shared window', async () => {
  const { world, links } = open(40, [1, 1])
  const [a, b, fast] = links
  void fast.send(2)
  await world.run(2000)
  for (const { sender } of [a, b]) for (let i = 0; i < 30; i++) sender.push(new Uint8Array(PIECE))
  await world.run(5000)
  void fast.send(4)
  await world.run(60_000, () => fast.lengths.length === 6)
  expect(world.now - 5000).toBeLessThan((1.85 * 4 * PIECE * 1.08) / 2250)
})

it('receivers that are slower than the uplink are served together', async () => {
  const { world, links } = open(80, [6, 6, 6])
  for (const { sender } of links) for (let i = 0; i < 20; i++) sender.push(new Uint8Array(PIECE))
  await world.run(60_000, () => links.every(({ lengths }) => lengths.length === 20))
  expect(world.now).toBeLessThan((1.25 * 20 * PIECE * 1.08) / 750)
})

it('a link that waits for its turn is never silent for as long as its peer gives up', async () => {
  const { world, links } = open()
  const [first, waiting] = links
  for (let i = 0; i < 60; i++) first.sender.push(new Uint8Array(PIECE))
  await world.run(3000)
  for (let i = 0; i < 5; i++) waiting.sender.push(new Uint8Array(PIECE), { spare: { state: 'yielding' } })
  let longest = 0
  await world.run(60_000, () => {
    longest = Math.max(longest, world.now - Math.max(3000, waiting.heardAt()))
    return first.lengths.length === 60
  })
  expect(longest).toBeLessThan(2500)
})

it('a spare copy keeps the queue short between wanted pieces of its own link', async () => {
  const { world, device, links } = open()
  const [{ sender }] = links
  for (let tag = 0; tag < 60; tag++) sender.push(new Uint8Array(PIECE), { tag, spare: { state: 'yielding' } })
  await world.run(3000)
  const queues: number[] = []
  for (let i = 0; i < 8; i++) {
    sender.push(new Uint8Array(100_000))
    await world.run(world.now + 500)
    for (let look = 0; look < 50; look++) {
      await world.run(world.now + 10)
      queues.push(device.transmit(0))
    }
  }
  expect(queues.reduce((sum, ms) => sum + ms) / queues.length).toBeLessThan(20)
  // It still uses most of the line.
  expect(device.sent / (2500 * world.now)).toBeGreaterThan(0.64)
})
