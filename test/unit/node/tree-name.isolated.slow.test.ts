// The tree of a `server` belongs to one ensemble name, and a gateway's folder to one secret.
import { expect, test } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { textOf } from '../../../src/index.ts'
import { Gateway } from '../../../src/node/index.ts'
import { openLevelLog } from '../../../src/node/leveldb/txn-log.ts'
import { bootstrapLog } from '../../../src/replica/bootstrap.ts'
import { closedLater, device, folder, group, PATIENCE } from './node-devices.ts'

const HERE = { host: '127.0.0.1', port: 0 }
const REFUSED = { code: 'BadArguments', path: 'ensemble' }

const addressOf = (gateway: Gateway): string => `127.0.0.1:${gateway.address.port}`
const startServer = async (): Promise<string> =>
  addressOf(closedLater(await Gateway.start({ listen: HERE, data: folder() })))

test('a second name is refused, unless it shares the tree', async () => {
  const server = await startServer()
  const ann = await device({ ensemble: 'ann', server })
  const task = await ann.queue('outbox').add('send', 'a change')
  const message = expect.stringMatching(/"bob".*"ann".*sharesTree: true.*setData\('\/tk', "bob"\)/)
  await expect(device({ ensemble: 'bob', server })).rejects.toMatchObject({ ...REFUSED, message })
  const bob = await device({ ensemble: 'bob', server, sharesTree: true })
  await bob.queue('outbox').worker({ send: () => 'sent by Bob' })
  expect(await task.result(PATIENCE)).toBe('sent by Bob')
  await device({ ensemble: 'ann', server })
})

test("a gateway's ensemble owns the tree, although another name comes first", async () => {
  const { signaling, secret } = await group()
  const ensemble = { name: 'shop', secret, signal: signaling, create: 'always' } as const
  const server = addressOf(closedLater(await Gateway.start({ listen: HERE, data: folder(), ensemble })))
  const message = expect.stringMatching(/"blog".*"shop".*sharesTree: true.*--ensemble/)
  await expect(device({ ensemble: 'blog', server })).rejects.toMatchObject({ ...REFUSED, message })
  const blog = await device({ ensemble: 'blog', server, sharesTree: true })
  await blog.create('/note', 'shared')
  expect(textOf(await (await device({ ensemble: 'shop', server })).getData('/note'))).toBe('shared')
})

test('a wrong first name is corrected as the refusal says', async () => {
  const server = await startServer()
  await device({ ensemble: 'shpo', server })
  await (await device({ ensemble: 'shop', server, sharesTree: true })).setData('/tk', 'shop')
  await device({ ensemble: 'shop', server })
  await expect(device({ ensemble: 'shpo', server })).rejects.toMatchObject(REFUSED)
})

test.each(['a new tree', 'a tree from before names were stored'])('one of several names wins %s', async (tree) => {
  const server = await startServer()
  const admin = await device({ ensemble: 'admin', server })
  await (tree === 'a new tree' ? admin.delete('/tk') : admin.setData('/tk', ''))
  const names = ['a', 'b', 'c', 'd']
  const outcomes = await Promise.allSettled(names.map((ensemble) => device({ ensemble, server })))
  await admin.sync('/')
  const winner = textOf(await admin.getData('/tk'))
  expect(outcomes).toMatchObject(names.map((name) => (name === winner ? { status: 'fulfilled' } : { reason: REFUSED })))
})

test('a client that may only read opens a tree without a name', async () => {
  const server = await startServer()
  const admin = await device({ server })
  await admin.setData('/tk', '')
  await admin.setAcl('/tk', [{ scheme: 'world', id: 'anyone', permissions: ['read'] }])
  expect(textOf(await (await device({ ensemble: 'reader', server })).getData('/tk'))).toBe('')
})

test('a folder that began without a secret belongs to the first one, and still opens without any', async () => {
  const data = folder()
  const { signaling } = await group()
  const start = (secret?: string) =>
    Gateway.start({ listen: HERE, data, ...(secret && { ensemble: { name: 'home', secret, signal: signaling } }) })
  const plain = await start()
  const writer = await device({ server: addressOf(plain) })
  await writer.create('/note', 'kept')
  await writer.close()
  await plain.close()
  await (await start('open sesam')).close()
  await expect(start('open sesame')).rejects.toMatchObject({ code: 'WrongSecret' })
  const reader = await device({ server: addressOf(closedLater(await start())) })
  expect(textOf(await reader.getData('/note'))).toBe('kept')
})

test('a mistyped secret does not take a folder that only its ensemble can open', async () => {
  const data = folder()
  const ensemble = 'ab'.repeat(16) as EnsembleId
  // The folder has no tag, and another replica has the vote.
  const identity = { ensemble, replica: 2 as ReplicaId, entries: bootstrapLog(ensemble, 1 as ReplicaId) }
  await (await openLevelLog(data, { newIdentity: () => identity })).log.close()
  const { signaling } = await group()
  const start = (secret: string) =>
    Gateway.start({ listen: HERE, data, ensemble: { name: 'home', secret, signal: signaling } })
  await (await start('open sesam')).close()
  await expect(Gateway.start({ listen: HERE, data })).rejects.toMatchObject(REFUSED)
  expect(closedLater(await start('open sesame')).address.port).toBeGreaterThan(0)
})
