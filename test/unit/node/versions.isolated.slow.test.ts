// Today's members, commands and clients meet those of the next version.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { Keeper, type KeeperEvents } from '../../../src/index.ts'
import { Gateway, nodeHost, WebSocketProxy } from '../../../src/node/index.ts'
import { nextVersionLib } from '../../fixtures/next-version.ts'
import { connected, overTcp } from '../../integration/zookeeper/clients.ts'
import { Command } from './command.ts'
import { closedLater, device, folder, group, hanging, PATIENCE, untilEnded } from './node-devices.ts'
import { MODULE, owner, work } from './work-command.ts'

type Library = typeof import('../../../src/index.ts') & typeof import('../../../src/node/index.ts')

const HERE = { host: '127.0.0.1', port: 0 }
const OUTDATED = { code: 'UpdateNeeded', message: expect.stringContaining('newer release') }

let next: Library
beforeAll(async () => {
  const lib = await nextVersionLib()
  const load = (name: string) => import(pathToFileURL(join(lib, name)).href)
  next = { ...(await load('index.js')), ...(await load('node.js')) }
}, 600_000)

async function joinAsNewer(link: string, data = folder()): Promise<Keeper> {
  const host = await next.nodeHost({ data, webRtc: false })
  return closedLater(await next.Keeper.join(link, { host, onNotice: () => undefined }))
}

function command(...args: string[]): Command {
  const started = new Command(args, { env: { TABKEEPER_SECRET: 'open sesame' } })
  onTestFinished(() => started.kill('SIGKILL'))
  return started
}

test('a newer member ends an older one and `work`, whose task is requeued without a crash', async () => {
  const { keeper, queue, links } = await owner()
  const data = folder()
  const worker = work(links.member, MODULE, '--queue', 'q', '--data', data)
  const report = join(folder(), 'report')
  const { id } = await queue.add('hang', report, { retry: 0, maxCrashes: 0 })
  const [, ...pids] = await hanging(report)
  const waiting = keeper.latch('never', 1).wait()
  waiting.catch(() => undefined)

  const newer = await joinAsNewer(links.member)
  expect(await worker.exit).toEqual([1, null])
  expect(worker.output).toMatch(/tabkeeper: .*newer release.*update this program/)
  await untilEnded(pids)
  await expect(waiting).rejects.toMatchObject(OUTDATED)
  await expect(keeper.create('/late')).rejects.toMatchObject(OUTDATED)
  await newer.queue('q').worker({ hang: () => 'requeued' })
  expect(await newer.queue('q').handle('hang', id).result()).toBe('requeued')
})

test('a gateway exits for a newer member, and continues with it after its update', async () => {
  const { signaling } = await group()
  const data = folder()
  const args = ['--data', data, '--ensemble', 'home', '--signal', ...signaling, '--create', 'always']
  const older = command('gateway', '--listen', '127.0.0.1:0', ...args)
  const server = await older.waitFor(/clients at (\S+)/)
  const client = closedLater(await Keeper.open({ ensemble: 'home', server, host: await nodeHost(), onNotice() {} }))
  await client.create('/before')

  const host = await next.nodeHost({ data: folder(), webRtc: false })
  const opening = next.Keeper.open({ ensemble: 'home', signaling, secret: 'open sesame', host, onNotice() {} })
  expect(await older.exit).toEqual([1, null])
  expect(older.output).toMatch(/tabkeeper: .*newer release.*update this program/)

  const listen = { ...HERE, port: Number(server.split(':')[1]) }
  const ensemble = { name: 'home', secret: 'open sesame', signal: signaling }
  closedLater(await next.Gateway.start({ listen, data, ensemble }))
  const newer = closedLater(await opening)
  expect(await newer.exists('/before')).not.toBeNull()
  await expect.poll(() => client.state, PATIENCE).toBe('closed')
  await expect(client.create('/late')).rejects.toMatchObject(OUTDATED)
})

test('after a rollback, a gateway and a member refuse their folder, which then opens whole', async () => {
  const [ofGateway, ofMember] = [folder(), folder()]
  await (await Gateway.start({ listen: HERE, data: ofGateway })).close()
  await (await device({}, { data: ofMember })).close()
  const childrenInNewer = async (path: string): Promise<unknown> => {
    const gateway = await next.Gateway.start({ listen: HERE, data: ofGateway })
    const server = `127.0.0.1:${gateway.address.port}`
    const keepers = [
      await next.Keeper.open({ ensemble: 'home', server, host: await next.nodeHost() }),
      await next.Keeper.open({ ensemble: 'home', host: await next.nodeHost({ data: ofMember, webRtc: false }) }),
    ]
    for (const keeper of keepers) await keeper.create(path, null, { parents: true })
    const children = await Promise.all(keepers.map(async (keeper) => (await keeper.getChildren('/n')).children))
    for (const one of [...keepers, gateway]) await one.close()
    return children
  }
  await childrenInNewer('/n/first')

  const refused = command('gateway', '--listen', '127.0.0.1:0', '--data', ofGateway)
  expect(await refused.exit).toEqual([1, null])
  expect(refused.output).toMatch(/data needs a newer release/)
  await expect(device({}, { data: ofMember })).rejects.toMatchObject(OUTDATED)
  expect(await childrenInNewer('/n/second')).toEqual(Array(2).fill(['first', 'second']))
})

test('a newer gateway refuses older clients, directly and through the proxy, and serves plain ones', async () => {
  const gateway = closedLater(await next.Gateway.start({ listen: HERE, data: folder() }))
  const proxy = closedLater(await WebSocketProxy.start({ listen: HERE, zookeeper: [gateway.address], origins: ['*'] }))
  const direct = `127.0.0.1:${gateway.address.port}`
  for (const server of [direct, `ws://127.0.0.1:${proxy.address.port}`]) {
    const opening = Keeper.open({ ensemble: 'home', server, host: await nodeHost(), onNotice() {} })
    await expect(opening).rejects.toMatchObject(OUTDATED)
  }
  const shell = command('shell', '--server', direct, 'ls', '/')
  expect(await shell.exit).toEqual([1, null])
  expect(shell.output).toMatch(/newer release/)
  const plain = closedLater(await connected(overTcp(gateway.address.port), { plain: true }))
  expect(await plain.create('/plain')).toMatchObject({ path: '/plain' })
})

test('a newer client reports an older gateway, leaves it running, and connects after its update', async () => {
  const data = folder()
  const older = closedLater(await Gateway.start({ listen: HERE, data }))
  const server = `127.0.0.1:${older.address.port}`
  const notices: KeeperEvents['notice'][] = []
  const onNotice = (notice: KeeperEvents['notice']): void => void notices.push(notice)
  const opening = next.Keeper.open({ ensemble: 'home', server, host: await next.nodeHost(), onNotice })
  await expect
    .poll(() => notices, PATIENCE)
    .toContainEqual({
      code: 'Incompatible',
      message: expect.stringContaining('gateway that serves this client runs an older'),
    })
  const equal = await Keeper.open({ ensemble: 'home', server, host: await nodeHost() })
  await equal.create('/meanwhile')
  await equal.close()

  await older.close()
  closedLater(await next.Gateway.start({ listen: older.address, data }))
  expect(await closedLater(await opening).exists('/meanwhile')).not.toBeNull()
  expect(notices.filter(({ code }) => code === 'Incompatible')).toHaveLength(1)
})
