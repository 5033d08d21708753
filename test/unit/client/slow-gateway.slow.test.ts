import { expect, test } from 'vitest'
import type { Clock } from '../../../src/client/clock.ts'
import type { FramePipe } from '../../../src/client/frame-pipe.ts'
import { memoryPipe } from '../../../src/client/memory-pipe.ts'
import { Sessions } from '../../../src/client/sessions.ts'
import { Crowd } from '../../simulation/crowd.ts'

/** A fifth of a thousand clients, and of the 511 connections that wait for a listener in Node. */
const CLIENTS = 200
const BACKLOG = 100
/** The interval at which TCP repeats a connection request that a full queue has dropped. */
const SYN_AGAIN_MS = 1000

/**
 * Restarts the only gateway of many clients. Afterwards it accepts one connection every `acceptMs`,
 * in the order of their arrival, whether or not their clients still wait. Returns how long after
 * the outage all clients were connected, and how many connections the gateway has accepted by then.
 */
async function restart(outageMs: number, acceptMs: number): Promise<{ ms: number; handshakes: number }> {
  const crowd = new Crowd()
  const { world } = crowd
  const { replica } = crowd.join()
  await crowd.until(() => crowd.leader !== undefined)
  const clock: Clock = {
    now: () => world.now,
    after: (ms, then) => {
      let waits = true
      world.after(ms, null, () => waits && then())
      return () => {
        waits = false
      }
    },
  }
  const queue: FramePipe[] = []
  const accepted: FramePipe[] = []
  let isDown = false
  let acceptEvery = 1
  const accept = (): void => {
    const pipe = queue.shift()
    if (pipe !== undefined) {
      accepted.push(pipe)
      replica.clientConnected(pipe, { from: 'tcp', address: `10.0.0.${accepted.length % 250}` })
    }
    clock.after(acceptEvery, accept)
  }
  accept()
  const connect = async (): Promise<FramePipe> => {
    if (isDown) throw new Error('connection refused')
    while (queue.length >= BACKLOG) await new Promise<void>((resolve) => clock.after(SYN_AGAIN_MS, resolve))
    const [near, far] = memoryPipe()
    queue.push(far)
    return near
  }
  const random = world.random('clients')
  const options = { clock, random: () => random.uint() / 2 ** 32, sessionTimeout: 10_000 }
  const clients = Array.from({ length: CLIENTS }, () => new Sessions(connect, options))
  const areConnected = (): boolean => clients.every(({ state }) => state === 'connected')
  await crowd.until(areConnected)

  isDown = true
  acceptEvery = acceptMs
  for (const pipe of accepted.splice(0)) pipe.close()
  await world.run(world.now + outageMs)
  isDown = false
  return { ms: await crowd.until(areConnected), handshakes: accepted.length }
}

test.each([2000, 14_000])('after an outage of %i ms, a fast gateway gets one handshake per client', async (outage) => {
  const { ms, handshakes } = await restart(outage, 5)
  expect(handshakes).toBe(CLIENTS)
  expect(ms).toBeLessThan(2500)
})

test.each([
  [14_000, 80, 2],
  // Here a connection waits in the full queue for longer than a session timeout.
  [2000, 120, 4],
])(
  'after an outage of %i ms, a gateway that needs %i ms for each connection serves all within %i handshakes per client',
  async (outage, acceptMs, each) => {
    const { ms, handshakes } = await restart(outage, acceptMs)
    expect(ms).toBeLessThan(Number.POSITIVE_INFINITY)
    expect(handshakes).toBeLessThanOrEqual(each * CLIENTS)
  },
)
