import { expect, test } from 'vitest'
import type { Op } from '../../../src/client/api.ts'
import { Client } from '../../../src/client/client.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { ManualClock } from './scripted-server.ts'

const connect = (server: Standalone, chroot?: string): Client =>
  Client.connect(server.connect, {
    clock: new ManualClock(),
    random: () => 0.5,
    ...(chroot === undefined ? {} : { chroot }),
  })

const create: Op = { op: 'create', path: '/x' }
const remove: Op = { op: 'delete', path: '/' }

// The results are those that test/integration/zookeeper/java/RootProgram.java prints with Apache's server.
test('the server decides for each operation of a multi whether it is allowed on the root', async () => {
  const client = connect(new Standalone())
  await expect(client.multi([create, remove, create])).rejects.toMatchObject({
    code: 'BadArguments',
    path: '/',
    results: ['Ok', 'BadArguments', 'RuntimeInconsistency'],
  })
  expect(await client.exists('/x')).toBeNull()
  await client.close()
})

test("within a chroot, the root is the chroot node, as in ZooKeeper's client", async () => {
  const server = new Standalone()
  const outside = connect(server)
  await outside.create('/app')
  const client = connect(server, '/app')
  await expect(client.multi([create, remove])).rejects.toMatchObject({ code: 'NotEmpty', results: ['Ok', 'NotEmpty'] })
  expect(await client.multi([remove])).toEqual([{ op: 'delete' }])
  expect(await outside.exists('/app')).toBeNull()
  await Promise.all([client.close(), outside.close()])
})
