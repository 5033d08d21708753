import { expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import { PacketBatch, splitPackets } from '../../../src/jute/packets.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock } from './scripted-server.ts'

/**
 * A client whose connection may end between two packets, as over a data channel or TCP, and another
 * client that makes changes.
 */
async function openClients() {
  // The server remembers few changes, so it cannot report everything to a client that was away.
  const server = new Standalone({ changesKept: 8 })
  const clock = new ManualClock()
  let packetsLeft = Number.POSITIVE_INFINITY
  const connect = async (): Promise<FramePipe> => {
    const pipe = await server.connect()
    const received: FramePipe = {
      send: (frame) => pipe.send(frame),
      close: () => pipe.close(),
      onframe: null,
      onclose: null,
    }
    pipe.onframe = (frame) => {
      for (const packet of splitPackets(frame))
        if (packetsLeft-- > 0) received.onframe?.(new PacketBatch().add(packet).take())
    }
    pipe.onclose = (reason) => received.onclose?.(reason)
    return received
  }
  const options = { clock, random: () => 0.5, sessionTimeout: 60_000 }
  const one = Client.connect(connect, options)
  const other = Client.connect(server.connect, options)
  await one.create('/a')
  await one.create('/z')
  /**
   * The first client misses more changes than the server remembers. It connects again and gets this
   * many packets, then it loses the connection once more and connects for good.
   */
  const comeBack = async (packets: number, meanwhile: readonly (() => Promise<unknown>)[]): Promise<void> => {
    packetsLeft = 0
    const many = Array.from({ length: 8 }, (_, i) => () => other.create(`/n${i}`))
    const [first, ...rest] = meanwhile
    await Promise.all([first, ...many, ...rest].map((change) => change?.()))
    for (const left of [packets, Number.POSITIVE_INFINITY]) {
      server.cut()
      packetsLeft = left
      await clock.advance(300)
      await server.settled()
    }
    await one.sync()
  }
  return { one, other, comeBack }
}

test.each([2, 3, 4])('every one-shot watch fires, although the connection ends after %i packets', async (packets) => {
  const { one, other, comeBack } = await openClients()
  const received: string[] = []
  const watch = ({ type, path }: { type: string; path: string }) => received.push(`${type} ${path}`)
  await one.getData('/a', { watch })
  await one.getData('/z', { watch })
  await one.exists('/b', { watch })
  await comeBack(packets, [() => other.delete('/z'), () => other.create('/b'), () => other.setData('/a', 'x')])
  expect([...received].sort()).toEqual(['NodeCreated /b', 'NodeDataChanged /a', 'NodeDeleted /z'])
})

test.each([2, 3, 4])(
  'a stream reports that it missed something, although the connection ends after %i packets',
  async (packets) => {
    const { one, other, comeBack } = await openClients()
    const notices: string[] = []
    const stream = await one.watch('/z')
    const listen = async (): Promise<void> => {
      for await (const { type } of stream) notices.push(type)
    }
    listen().catch(() => undefined)
    await one.getData('/a', { watch: () => undefined })
    await comeBack(packets, [() => other.setData('/z', 'missed'), () => other.setData('/a', 'x')])
    expect(notices.find((type) => type !== 'lost')).toBe('resync')
  },
)
