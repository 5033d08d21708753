// Keepers with the option `server`: who dispatches their tasks, and what that costs them.
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Keeper } from '../../../src/index.ts'
import { Gateway, nodeHost, WebSocketProxy } from '../../../src/node/index.ts'
import { DISPATCHER_LOCK } from '../../../src/task-dispatcher/page-dispatcher.ts'
import { LEADERS_DISPATCHER } from '../../../src/task-model/nodes.ts'
import { QueuePaths } from '../../../src/task-model/queue-paths.ts'
import { Relay } from '../../browser/relay.ts'
import { cliOf, HAS_HISTORY, importBuilt } from '../../fixtures/releases/built.ts'
import { RECENT_RELEASES, type Release } from '../../fixtures/releases/releases.ts'
import { freePort, tabkeeper } from '../../integration/servers/process.ts'
import { HERE } from './networked-devices.ts'
import { closedLater, folder, group } from './node-devices.ts'

const HOUR = 3_600_000
const at = (port: number): string => `${HERE.host}:${port}`
const echo = (input: unknown): unknown => input
const portOf = (relay: Relay): number => Number(new URL(relay.url).port)
const gateway = async (): Promise<number> =>
  closedLater(await Gateway.start({ listen: HERE, data: folder() })).address.port
const proxyTo = async (...ports: number[]): Promise<number> =>
  closedLater(await WebSocketProxy.start({ listen: HERE, zookeeper: ports.map((port) => ({ ...HERE, port })) })).address
    .port

const withReleases = test.skipIf(!HAS_HISTORY)

let opened = 0
async function visit(server: string, release?: Release): Promise<Keeper> {
  const today = { Keeper, nodeHost }
  const build = release === undefined ? today : await importBuilt<typeof today>(release, 'node.js')
  return closedLater(await build.Keeper.open({ ensemble: `app-${opened++}`, server, host: await build.nodeHost() }))
}

/** Runs a command of a release, and resolves with its port. */
async function released(release: Release, ...args: string[]): Promise<number> {
  const port = await freePort()
  const program = tabkeeper([...args, '--listen', at(port)], {}, [cliOf(release)])
  onTestFinished(async () => void (await program.stop()))
  await program.prints(new RegExp(`${port}`))
  return port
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
  const ensemble = { name: 'home', secret, signal: signaling, create: 'always' } as const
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

withReleases.each(RECENT_RELEASES)(
  "today's client runs a job with the standalone gateway and the proxy of %s",
  async (release) => {
    const port = await released(release, 'gateway', '--data', folder())
    const keeper = await visit(`ws://${at(await released(release, 'proxy', '--zookeeper', at(port)))}`)
    await runJob(keeper)
    // A standalone gateway dispatches since 0.8. For an older one, the client does.
    expect((await keeper.exists(LEADERS_DISPATCHER)) === null).toBe(release === '0.7')
  },
)

withReleases.each(RECENT_RELEASES)("a client of %s works with today's gateway, proxy and clients", async (release) => {
  const server = `ws://${at(await proxyTo(await gateway()))}`
  const first = await visit(server, release)
  await runJob(first)
  const today = await visit(server)
  await runJob(today)
  await first.close()
  await runJob(await visit(server, release))
  await expect.poll(async () => (await today.getChildren(DISPATCHER_LOCK)).children).toHaveLength(2)
})

test('the proxy reports a silent server, and notices by itself that it is back', async () => {
  const port = await gateway()
  const line = closedLater(await Relay.to(port))
  const proxy = at(await proxyTo(port, portOf(line)))
  const silent = async () => ((await (await fetch(`http://${proxy}/health`)).json()) as { silent: string[] }).silent
  while (line.bytes.down === 0) await visit(`ws://${proxy}`)
  line.mode = 'hold'
  await expect.poll(silent).toEqual([at(portOf(line))])
  // The present connections stay dead, so only a probe can get an answer.
  line.forget()
  line.mode = 'pass'
  await expect.poll(silent).not.toContain(at(portOf(line)))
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

withReleases('no task expires or starts early when the clock of the dispatching client is set forward', async () => {
  const queue = (await visit(at(await released('0.7', 'gateway', '--data', folder())))).queue('mail')
  await queue.worker({ echo })
  const delayed = await queue.add('echo', 1, { delay: HOUR / 2 })
  const expiring = await queue.add('other', 2, { expires: HOUR / 2 })
  await (await queue.add('echo', 3)).result()
  const { now } = Date
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + HOUR)
  onTestFinished(() => spy.mockRestore())
  await (await queue.add('echo', 4, { delay: 500 })).result()
  expect([await delayed.state(), await expiring.state()]).toEqual(['delayed', 'waiting'])
})
