// @module-tag full
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { Device, Server } from './networked-devices.ts'

test("with the server's vote, a default hold is confirmed, survives an election, and aborts in an outage", async () => {
  const server = await Server.startStoring()
  const other = await (await Device.at(server)).open()
  const keeper = await (await Device.at(server)).open({ sessionTimeout: 12_000 })
  const hasVote = async (): Promise<boolean> => {
    const all = await Promise.all([keeper.inspect(), other.inspect()])
    return all.some(({ joint, voters, replica }) => joint || voters.includes(replica))
  }
  await expect.poll(hasVote).toBe(false)
  const hold = await keeper.locks.acquire('default')
  const strict = await keeper.locks.acquire('strict', { lossPolicy: 'suspended' })
  await keeper.stepDown()
  // Without confirmations, the hold would end within this time.
  await sleep(12_000)
  expect([hold.signal.aborted, strict.signal.aborted]).toEqual([false, true])
  await Promise.all([once(hold.signal, 'abort'), server.stop()])
  expect([hold.signal.reason.loss, keeper.state]).toEqual(['suspended', 'suspended'])
})
