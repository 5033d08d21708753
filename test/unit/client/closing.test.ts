import { expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { Locks } from '../../../src/recipes/locks.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock } from './scripted-server.ts'

const clock = new ManualClock()
const random = (): number => 0.5
const connect = (): Client => Client.connect(new Standalone().connect, { clock, random, sessionTimeout: 6000 })

test('a client that closes gets no events about its own ephemeral nodes', async () => {
  const client = connect()
  await client.create('/e', 'x', { mode: 'ephemeral' })
  const seen: string[] = []
  await client.getData('/e', { watch: ({ type }) => seen.push(type) })
  await client.close()
  expect(seen).toEqual([])
})

test('a lock that ends with its client is `lost`, not `revoked`', async () => {
  const client = connect()
  const hold = await new Locks({ client, clock, random: (into) => into.fill(7) }).acquire('a')
  await client.close()
  expect(hold.signal.reason).toMatchObject({ loss: 'lost' })
})
