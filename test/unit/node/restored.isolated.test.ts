import { cpSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { makeZxid } from '../../../src/base/zxid.ts'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { COPIES } from '../../../src/node/leveldb/set-aside-copy.ts'
import { openLevelLog } from '../../../src/node/leveldb/txn-log.ts'
import { deliverEntries } from '../../../src/replica/delivery.ts'
import { Server } from '../../../src/sessions/server.ts'
import { connected, overTcp } from '../../integration/zookeeper/clients.ts'

const HERE = { host: '127.0.0.1', port: 0 }
const never = () => {
  throw new Error('there is a log')
}
let folder = ''
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tabkeeper-restored-'))
})
afterEach(() => rmSync(folder, { recursive: true, force: true }))

/** Founds a log with one node, as a gateway does. */
async function withNode(data: string): Promise<void> {
  const gateway = await Gateway.start({ listen: HERE, data })
  const client = await connected(overTcp(gateway.address.port))
  await client.create('/kept', 'content')
  await client.close()
  await gateway.close()
}

test('a log reports once that its directory was copied', async () => {
  const [data, backup] = [join(folder, 'data'), join(folder, 'backup')]
  await withNode(data)
  const open = async () => {
    const { log, recovered } = await openLevelLog(data, { newIdentity: never })
    await log.close()
    return recovered.copied === true
  }
  expect(await open()).toBe(false)
  cpSync(data, backup, { recursive: true })
  rmSync(data, { recursive: true })
  cpSync(backup, data, { recursive: true })
  expect([await open(), await open()]).toEqual([true, false])
})

test('a set-aside copy of a gateway can be opened as a standalone gateway', async () => {
  const data = join(folder, 'data')
  await withNode(data)
  const { log, recovered } = await openLevelLog(data, { newIdentity: never })
  const server = new Server()
  server.restore(recovered.base, recovered.snapshot)
  deliverEntries(server, recovered.entries)
  await log.keepCopy(recovered.entries.at(-1)?.zxid ?? makeZxid(0, 2), server.snapshot())
  await log.close()
  const [copy] = readdirSync(join(data, COPIES))
  const gateway = await Gateway.start({ listen: HERE, data: join(data, COPIES, copy ?? '') })
  const client = await connected(overTcp(gateway.address.port))
  expect(new TextDecoder().decode((await client.getData('/kept')).data ?? undefined)).toBe('content')
  await client.create('/more')
  await client.close()
  await gateway.close()
})
