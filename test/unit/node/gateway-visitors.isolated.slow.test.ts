// Keepers with the option `server`: who dispatches their tasks, and what that costs them.
// @module-tag full
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Keeper } from '../../../src/index.ts'
import { Gateway, nodeHost, WebSocketProxy } from '../../../src/node/index.ts'
import { LEADERS_DISPATCHER } from '../../../src/task-model/nodes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { Relay } from '../../browser/relay.ts'
import { Command } from './command.ts'
import { HERE } from './networked-devices.ts'
import { closedLater, folder, group } from './node-devices.ts'

const HOUR = 3_600_000
const at = (port: number): string => `${HERE.host}:${port}`
const echo = (input: unknown): unknown => input
const portOf = (relay: Relay): number => Number(new URL(relay.url).port)
const gateway = async (): Promise<number> =>
  closedLater(await Gateway.start({ listen: HERE, data: folder() })).address.port
const proxyTo = async (...ports: number[]): Promise<number> =>
  closedLater(
    await WebSocketProxy.start({ listen: HERE, origins: [], zookeeper: ports.map((port) => ({ ...HERE, port })) }),
  ).address.port

async function visit(server: string): Promise<Keeper> {
  return closedLater(await Keeper.open({ ensemble: 'app', server, host: await nodeHost() }))
}

async function runJob(keeper: Keeper, inputs = ['a', 'b']): Promise<void> {
  const queue = keeper.queue('invoices')
  await queue.worker({ echo }, { slots: 4 })
  expect(await (await queue.map('echo', inputs)).result()).toEqual(inputs)
}

test('the first visitor of a gateway downloads no task of another queue', async () => {
  const port = await gateway()
  const line = closedLater(await Relay.to(port))
  await (await visit(at(portOf(line)))).queue('feedback').add('note', 'hello')
  // The visitor's wait for the gateway's dispatcher ends meanwhile.
  await sleep(3500)
  await runJob(await visit(at(port)), Array(20).fill('x'.repeat(20_000)))
  expect(line.bytes.down).toBeLessThan(20_000)
})

test('a standalone gateway dispatches only while clients use queues', async () => {
  const server = at(await gateway())
  const reader = await visit(server)
  for (let visits = 0; visits < 2; visits++) {
    const user = await visit(server)
    await runJob(user)
    await expect.poll(() => reader.exists(LEADERS_DISPATCHER)).not.toBeNull()
    await user.close()
    await expect.poll(() => reader.exists(LEADERS_DISPATCHER)).toBeNull()
  }
})

const OWNER_ONLY = [{ scheme: 'auth', id: '', permissions: ['read', 'write'] }] as const
const INVOICES = new QueuePaths('invoices')

test.each(['ctl', 'stat'] as const)('a client dispatches if a standalone gateway may not use `%s`', async (node) => {
  const owner = await visit(at(await gateway()))
  await owner.addAuth('digest', 'ann:secret')
  await runJob(owner)
  await owner.setAcl(INVOICES[node], OWNER_ONLY)
  await runJob(owner)
  await expect.poll(async () => (await owner.exists(INVOICES.lead))?.ephemeralOwner).toBe(await sessionOf(owner))
})

test('a client dispatches a queue for which the leader of an ensemble may not run', async () => {
  const { signaling, secret } = await group()
  const ensemble = { name: 'app', secret, signal: signaling, create: 'always' } as const
  const { address } = closedLater(await Gateway.start({ listen: HERE, data: folder(), ensemble }))
  const owner = await visit(at(address.port))
  await owner.addAuth('digest', 'ann:secret')
  await runJob(owner)
  await owner.setAcl(INVOICES.ctl, OWNER_ONLY)
  // A change of leader would delete this node too.
  await owner.delete(INVOICES.lead)
  await runJob(owner)
  expect((await owner.exists(INVOICES.lead))?.ephemeralOwner).toBe(await sessionOf(owner))
})

async function sessionOf(keeper: Keeper): Promise<unknown> {
  await keeper.create('/mine', null, { mode: 'ephemeral' })
  return (await keeper.getData('/mine')).stat.ephemeralOwner
}

test('clients behind a proxy take turns with one queue of a standalone gateway', async () => {
  const server = `ws://${at(await proxyTo(await gateway()))}`
  const first = await visit(server)
  await runJob(first)
  const second = await visit(server)
  await runJob(second)
  await first.close()
  await runJob(await visit(server))
  expect(await second.exists(LEADERS_DISPATCHER)).not.toBeNull()
})

test('the proxy reports a silent server, and notices by itself that it is back', async () => {
  const port = await gateway()
  const line = closedLater(await Relay.to(port))
  const proxy = at(await proxyTo(port, portOf(line)))
  const silent = async () => ((await (await fetch(`http://${proxy}/health`)).json()) as { silent: number }).silent
  while (line.bytes.down === 0) await visit(`ws://${proxy}`)
  line.mode = 'hold'
  await expect.poll(silent).toBe(1)
  // The present connections stay dead, so only a probe can get an answer.
  line.forget()
  line.mode = 'pass'
  await expect.poll(silent).toBe(0)
  line.reset()
})

test('without a file store, errors give advice that works', async () => {
  const keeper = await visit(at(await gateway()))
  const queue = keeper.queue('mail')
  const input = 'x'.repeat(40_000)
  const advice = /: pass a URL instead, or raise the queue's valueBytesMax/
  await expect(queue.add('echo', input)).rejects.toThrow(advice)
  await expect(queue.schedule('s', { every: HOUR }, { name: 'echo', input })).rejects.toThrow(advice)
  await queue.worker({ grow: () => input })
  await expect((await queue.add('grow', null)).result()).rejects.toThrow(advice)
  await expect(queue.map('echo', [new Blob(['x'])]).then((job) => job.result())).rejects.toThrow(/pass a URL[^:]*$/)

  const larger = keeper.queue('mail', { valueBytesMax: 256 * 1024 })
  await larger.worker({ echo })
  await larger.schedule('s', { every: HOUR }, { name: 'echo', input })
  expect(await (await larger.add('echo', input)).result()).toBe(input)
})

test('no task expires or starts early when the clock of the dispatching client is set forward', async () => {
  // The gateway has its own process, so that its clock stays right.
  const server = new Command(['gateway', '--listen', at(0), '--data', folder()])
  onTestFinished(async () => {
    server.kill('SIGKILL')
    await server.exit
  })
  const owner = await visit(at(Number(await server.waitFor(/ at 127\.0\.0\.1:(\d+)/))))
  await owner.addAuth('digest', 'ann:secret')
  await runJob(owner)
  // The client dispatches a queue that the gateway may not use.
  await owner.setAcl(INVOICES.ctl, OWNER_ONLY)
  await runJob(owner)
  const session = await sessionOf(owner)
  await expect.poll(async () => (await owner.exists(INVOICES.lead))?.ephemeralOwner).toBe(session)
  const queue = owner.queue('invoices')
  const delayed = await queue.add('echo', 1, { delay: HOUR / 2 })
  const expiring = await queue.add('other', 2, { expires: HOUR / 2 })
  await (await queue.add('echo', 3)).result()
  const { now } = Date
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + HOUR)
  onTestFinished(() => spy.mockRestore())
  await (await queue.add('echo', 4, { delay: 500 })).result()
  expect([await delayed.state(), await expiring.state()]).toEqual(['delayed', 'waiting'])
})
