import { expect, test } from 'vitest'
import type { Acl } from '../../../src/client/api.ts'
import { Client } from '../../../src/client/client.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock } from './scripted-server.ts'

test('a client may use a node that it can read and write, and any that does not exist', async () => {
  const server = new Standalone()
  const options = { clock: new ManualClock(), random: () => 0.5 }
  const [owner, other] = [Client.connect(server.connect, options), Client.connect(server.connect, options)]
  await owner.addAuth('digest', 'ann:secret')
  const creator: Acl = { scheme: 'auth', id: '', permissions: ['read', 'write'] }
  await owner.create('/mine', null, { acl: [creator] })
  await owner.create('/shown', null, { acl: [creator, { scheme: 'world', id: 'anyone', permissions: ['read'] }] })
  await other.exists('/mine')
  const used = ({ sessionId }: Client) =>
    ['/mine', '/shown', '/none'].map((path) => server.server.mayUse(sessionId, path))
  expect([used(owner), used(other)]).toEqual([
    [true, true, true],
    [false, false, true],
  ])
})
