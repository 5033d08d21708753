// @module-tag full
import { expect, test, vi } from 'vitest'
import { Keeper, serveTasks, workFor } from '../../../src/index.ts'
import { Gateway, nodeHost, WebSocketProxy } from '../../../src/node/index.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { children, closedLater, device, folder, group, HANDLERS, PATIENCE } from './node-devices.ts'

const HERE = { host: '127.0.0.1', port: 0 }
const refuses = (call: Promise<unknown>, code: string, message: RegExp) =>
  expect(call).rejects.toMatchObject({ code, message: expect.stringMatching(message) })

test('a folder keeps its tasks and files, and belongs to one keeper of one ensemble', async () => {
  const data = folder()
  await refuses(device({ create: 'never' }, { data }), 'NoNode', /holds no ensemble/)
  const first = await device({}, { data })
  await (await first.queue('q').map('echo', [new File(['text'], 'a.txt')], { id: 'job' })).added
  await refuses(device({}, { data }), 'StorageFailed', /open in this process/)
  await first.close()
  await refuses(first.inspect(), 'Closed', /closed/)
  await refuses(device({ ensemble: 'other' }, { data }), 'WrongSecret', /another name or secret/)
  const second = await device({}, { data })
  await second.queue('q').worker({ echo: (file) => file })
  const job = await second.queue('q').job('job')
  const [file] = ((await job?.result()) ?? []) as [File]
  await job?.delete()
  await expect.poll(async () => (await second.inspect()).files?.count, PATIENCE).toBe(0)
  expect([file.name, await file.text()]).toEqual(['a.txt', 'text'])
})

test('what needs a browser is refused with a remedy', async () => {
  const options = { ensemble: 'home', host: await nodeHost() }
  const keeper = await device()
  await refuses(Keeper.open({ ensemble: 'home' }), 'Unsupported', /nodeHost/)
  await refuses(Keeper.open({ ...options, host: nodeHost() as never }), 'BadArguments', /await nodeHost/)
  await refuses(Keeper.open(options), 'BadArguments', /needs a folder/)
  await refuses(Keeper.open({ ...options, role: 'client' }), 'Unsupported', /guest's link/)
  await refuses(Keeper.open({ ...options, iceTransportPolicy: 'relay' }), 'Unsupported', /webRtc: false/)
  await refuses(Keeper.open({ ...options, server: '127.0.0.1:1/app' }), 'BadArguments', /chroot/)
  await refuses(
    Keeper.openGroup({ host: options.host, name: 'a', onInvitation: () => true }),
    'Unsupported',
    /Keeper.join/,
  )
  await refuses(Keeper.forget(options), 'Unsupported', /delete its folder/)
  await refuses(Keeper.recover({ ...options, force: true }), 'Unsupported', /in a page/)
  await refuses(keeper.recover({ force: true }), 'Unsupported', /in a page/)
  await refuses(keeper.changeSecret({ secret: 'new' }), 'Unsupported', /in a page/)
  await refuses(keeper.invitation(), 'Unsupported', /signaling/)
  await refuses(keeper.queue('q').worker(HANDLERS), 'Unsupported', /processes/)
  const warn = captureWarnings()
  vi.stubEnv('NODE_ENV', undefined)
  serveTasks({ a: () => 1 })
  vi.unstubAllEnvs()
  expect(warn).toHaveBeenCalledWith(expect.stringContaining('tabkeeper work'))
  expect(keeper.state).toBe('connected')
})

test('processes that are never on together take turns, because none takes the vote with it', async () => {
  const options = await group()
  const terms = { data: folder(), alwaysOn: true }
  for (const [turn, own] of [terms, {}, terms].entries()) {
    const keeper = await device(options, own)
    expect(await keeper.counter('turns').get()).toBe(turn)
    await keeper.counter('turns').add(1)
    await keeper.close()
  }
  const stranger = await device({ ...(await group()), create: 'always' })
  await refuses(device(await stranger.invitation(), terms), 'BadArguments', /another ensemble/)
})

test('members share channels, calls and leadership, and the one that is always on gets the copies', async () => {
  const options = await group()
  const a = await device({ ...options, create: 'always' })
  const link = await a.invitation()
  const [b, c] = await Promise.all([
    device({ ...options, create: 'never', device: 'second' }),
    device(link, { alwaysOn: true }),
  ])
  await b.services.offer('math', { double: (n = 0) => 2 * n })
  expect(await (await a.services.get<{ double(n: number): number }>('math')).double(4)).toBe(8)
  const heard = new Promise((resolve) => c.channel('chat').addEventListener('message', ({ data }) => resolve(data)))
  const chat = a.channel('chat')
  await expect.poll(() => chat.others.length, PATIENCE).toBe(1)
  chat.postMessage('hello')
  expect(await heard).toBe('hello')
  await expect.poll(async () => Object.values((await b.inspect()).devices ?? {}), PATIENCE).toContain('second')

  // Members announce their stores only once the ensemble has a file.
  await a.queue('q').add('none', new Blob(['first']))
  await expect.poll(() => a.getAllChildrenNumber('/tk/holders'), PATIENCE).toBe(3)
  for (const n of [1, 2, 3, 4]) await a.queue('q').add('none', new Blob([new Uint8Array(100_000).fill(n)]))
  await expect.poll(async () => (await c.inspect()).files?.bytes, PATIENCE).toBeGreaterThan(400_000)
  expect((await b.inspect()).files?.bytes).toBeLessThan(100_000)

  const leaders = new Set([(await a.inspect()).leader, null])
  a.addEventListener('ensemble', ({ detail }) => leaders.add(detail.leader))
  await vi.waitFor(() => b.stepDown(), PATIENCE)
  await expect.poll(() => leaders.size, PATIENCE).toBeGreaterThan(2)
})

test('a process serves a guest whose handlers return files from disk, until its link is revoked', async () => {
  const keeper = await device({ ...(await group()), create: 'always' })
  const queue = keeper.queue<{ copy: { in: Blob; out: { copy: Blob } } }>('q')
  await queue.serveGuests({ check: () => true })
  const link = await keeper.invitation({ role: 'guest', queue: 'q', tasks: ['copy'] })
  const host = await nodeHost({ webRtc: false })
  const guest = closedLater(await workFor(link, children, { host, keepAwake: true, onNotice: () => undefined }))
  const results = await (await queue.map('copy', [new File(['a'], 'a'), new File(['b'], 'b')])).result()
  expect(await Promise.all(results.map(({ copy }) => copy.text()))).toEqual(['a', 'b'])
  await keeper.revoke(link)
  expect(await guest.ended).toBe('revoked')
})

test('clients reach a server over TCP and through a proxy, and say why they cannot', async () => {
  const gateway = closedLater(await Gateway.start({ listen: HERE, data: folder() }))
  const proxy = await WebSocketProxy.start({ listen: HERE, zookeeper: [gateway.address], origins: [] })
  const host = await nodeHost()
  const overTcp = await device({ host, server: `127.0.0.1:${gateway.address.port}` })
  const server = `127.0.0.1:${proxy.address.port}`
  const proxied = await device({ host, server: `ws://${server}` })
  await proxied.queue('q').worker({ double: (n) => 2 * Number(n) })
  expect(await (await overTcp.queue('q').add('double', 2)).result()).toBe(4)
  await refuses(overTcp.queue('q').add('double', new Blob(['a'])), 'Unsupported', /file/i)
  await proxied.close()
  await proxy.close()
  const stop = new AbortController()
  await refuses(
    device({ host, server, signal: stop.signal, onNotice: ({ message }) => stop.abort(message) }),
    'Aborted',
    /./,
  )
  expect(stop.signal.reason).toMatch(/ECONNREFUSED/)
})

test('the notice about a stopped gateway calls it a gateway', async () => {
  const options = await group()
  const ensemble = { name: 'home', secret: options.secret, signal: options.signaling, create: 'always' } as const
  const gateway = closedLater(await Gateway.start({ listen: HERE, data: folder(), ensemble }))
  const keeper = await device({ ...options, create: 'never' })
  await gateway.close()
  await expect.poll(() => keeper.notices.map(({ message }) => message).join(), PATIENCE).toMatch(/vote is at a gateway/)
})
