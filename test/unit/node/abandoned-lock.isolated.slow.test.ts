// The reply `stored` of a signaling server says how long its log was idle, so that a visitor can
// end an abandoned session without waiting for its timeout.
// @module-tag full
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { abandonedAfter } from '../../../src/base/hold-timeouts.ts'
import { Relay } from '../../browser/relay.ts'
import { closedLater, device, group, PATIENCE } from './node-devices.ts'

const sessionTimeout = 10_000

test('a visitor gets an abandoned lock without waiting for its session to expire', async () => {
  const { signaling, secret } = await group()
  const network = closedLater(await Relay.to(Number(new URL(signaling[0] as string).port)))
  const leaver = await device({ signaling: [network.url], secret, sessionTimeout, create: 'always' })
  const serverVotes = async (): Promise<boolean> => {
    const { voters, replica, joint } = await leaver.inspect()
    return !joint && !voters.includes(replica)
  }
  await expect.poll(serverVotes, PATIENCE).toBe(true)
  await leaver.create('/leaver', '', { mode: 'ephemeral' })
  const hold = await leaver.locks.acquire('card')
  network.mode = 'refuse'
  network.reset()
  await sleep(abandonedAfter(sessionTimeout) + 1000)
  expect(hold.signal.aborted).toBe(true)

  const visitor = await device({ signaling, secret, sessionTimeout, create: 'never' })
  await visitor.create('/visitor')
  expect(await visitor.exists('/leaver')).toBeNull()
  await visitor.locks.request('card', () => visitor.create('/edited'))
})
