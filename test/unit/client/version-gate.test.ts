// The server is a real one. Its clients make no offer, so that it answers as ZooKeeper does.
import { beforeEach, expect, test, vi } from 'vitest'
import { VERSION } from '../../../src/base/build.ts'
import { textOrEmpty } from '../../../src/base/bytes.ts'
import { KeeperError } from '../../../src/base/errors.ts'
import { Client } from '../../../src/client/client.ts'
import { VersionGate } from '../../../src/keeper/clients/version-gate.ts'
import { Standalone } from '../../fixtures/standalone.ts'
import { codeOf } from '../recipes/lossy.ts'
import { ManualClock } from './scripted-server.ts'

const NODE = '/tk/version'
const options = { clock: new ManualClock(), random: Math.random }

let server: Standalone
let other: Client
beforeEach(() => {
  server = new Standalone()
  other = Client.connect(server.connect, options)
})

async function gated({ plain = true } = {}) {
  const found: number[] = []
  let gate!: VersionGate
  const client = Client.connect(server.connect, {
    ...options,
    plain,
    gate: (own, send) => {
      gate = new VersionGate({ client: own, send, isOnZooKeeper: false, outdated: (version) => found.push(version) })
      return gate
    },
  })
  await client.connected()
  await gate.checked
  return { client, found }
}

const stored = async (): Promise<string> => textOrEmpty((await other.getData(NODE)).data)
const store = (version: number): Promise<unknown> => other.create(NODE, String(version), { parents: true })

test('the version is stored before the first write below /tk, and later calls keep their order', async () => {
  const { client } = await gated()
  await client.create('/own')
  expect((await client.getChildren('/')).children).toEqual(['own', 'zookeeper'])
  const [, , seen] = await Promise.all([client.create('/tk/a'), client.setData('/own', 'x'), client.exists('/tk/a')])
  expect(await stored()).toBe(String(VERSION))
  expect((await other.exists(NODE))?.mzxid).toBeLessThan(seen?.czxid ?? 0)
  expect((await other.exists('/own'))?.mzxid).toBeGreaterThan(seen?.czxid ?? Number.POSITIVE_INFINITY)
})

test('calls that wait for the version are sent before the session closes', async () => {
  const { client } = await gated()
  await Promise.all([client.create('/tk/a'), client.create('/own'), client.close()])
  expect((await other.getChildren('/')).children).toContain('own')
})

test('a write that is made during an outage is not sent if the number has risen meanwhile', async () => {
  const { client, found } = await gated()
  await client.create('/tk/record', 'old')
  const suspended = new Promise((resolve) => client.onState(resolve))
  // The number rises after the connection has broken, and before the client is back.
  server.stop()
  await suspended
  const write = codeOf(client.setData('/tk/record', 'damaged'))
  server.start()
  const newer = Client.connect(server.connect, options)
  await newer.setData(NODE, String(VERSION + 1))
  await expect
    .poll(async () => {
      await options.clock.advance(100)
      return found
    })
    .toEqual([VERSION + 1])
  await client.close(new KeeperError('UpdateNeeded'))
  expect([await write, textOrEmpty((await newer.getData('/tk/record')).data)]).toEqual(['UpdateNeeded', 'old'])
})

test('concurrent clients raise a lower number once, and store it again if it is deleted', async () => {
  await store(VERSION - 1)
  const both = await Promise.all([gated(), gated()])
  await Promise.all(both.map(({ client }, at) => client.multi([{ op: 'create', path: `/tk/${at}` }])))
  expect([await stored(), (await other.exists(NODE))?.version]).toEqual([String(VERSION), 1])
  await other.delete(NODE)
  await both[0].client.sync()
  await both[0].client.delete('/tk/0')
  expect(await stored()).toBe(String(VERSION))
  expect(both.flatMap(({ found }) => found)).toEqual([])
})

test('a higher number is found at the start, and is never lowered', async () => {
  await store(VERSION + 1)
  const { client, found } = await gated()
  expect(found).toEqual([VERSION + 1])
  const write = client.create('/tk/a').catch((error: unknown) => error)
  await other.sync()
  await client.close(new KeeperError('UpdateNeeded'))
  expect(await write).toMatchObject({ code: 'UpdateNeeded', outcome: 'not-applied' })
  expect([await stored(), await other.exists('/tk/a')]).toEqual([String(VERSION + 1), null])
})

test('a client that sees what a newer one has written does not write back, even before it has read the number', async () => {
  const { client, found } = await gated()
  await client.create('/tk/record', 'old')
  let foundAtWrite: readonly number[] | undefined
  let write: Promise<unknown> | undefined
  const writeBack = (): void => {
    foundAtWrite = [...found]
    write = codeOf(client.setData('/tk/record', 'damaged'))
  }
  await client.getData('/tk/record', { watch: writeBack })
  await Promise.all([other.setData(NODE, String(VERSION + 1)), other.setData('/tk/record', 'new')])
  await expect.poll(() => found).toEqual([VERSION + 1])
  await client.close(new KeeperError('UpdateNeeded'))
  expect([foundAtWrite, await write]).toEqual([[], 'UpdateNeeded'])
  expect(textOrEmpty((await other.getData('/tk/record')).data)).toBe('new')
})

test('a client without the right to store its version warns, and stores it once it has credentials', async () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => undefined)
  await other.addAuth('digest', 'ann:secret')
  await other.create('/tk/open', null, { parents: true })
  await other.setAcl('/tk', [{ scheme: 'auth', id: '', permissions: ['create', 'read'] }])
  const { client } = await gated()
  await client.create('/tk/open/a')
  expect(await codeOf(client.create('/tk/b'))).toBe('NoAuth')
  expect(warn.mock.calls).toEqual([[expect.stringContaining(NODE)]])
  warn.mockRestore()
  await client.addAuth('digest', 'ann:secret')
  await client.create('/tk/b')
  expect(await stored()).toBe(String(VERSION))
})

test('a gateway gets no such znode, because its handshake and its log have the version', async () => {
  const { client } = await gated({ plain: false })
  await client.create('/tk/a', null, { parents: true })
  expect(await other.exists(NODE)).toBeNull()
})
