// @module-tag full
import { once } from 'node:events'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { WebSocket } from 'ws'
import { connectMedia } from '../../../src/member/network-signaling.ts'
import { PageVote } from '../../../src/member/server-log/page-vote.ts'
import { attachSignal, Gateway, routeOf, type SignalOptions, SignalServer } from '../../../src/node/index.ts'
import { LevelStore } from '../../../src/node/leveldb/store.ts'
import { signalOptionsOf } from '../../../src/node/signal/commands.ts'
import { usage } from '../../../src/node/usage.ts'
import { flagOf, LIMIT_NAMES } from '../../../src/server/limits.ts'
import type { SignalServers } from '../../../src/signaling/signal-servers.ts'
import { Client, hex, SNAPSHOT } from '../../integration/servers/client.ts'
import { ENSEMBLE } from '../replica/tabs.ts'

const listen = { host: '127.0.0.1', port: 0 }
const ends: (() => unknown)[] = []
let [folder, keep, notices] = ['', '', [] as string[]]
const notice = (message: string): void => void notices.push(message)
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tabkeeper-operation-'))
  keep = join(folder, 'keep')
  notices = []
})
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end()
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
  rmSync(folder, { recursive: true, force: true })
})

async function start(options: SignalOptions & { readonly listen?: typeof listen }) {
  const server = await SignalServer.start({ listen, notice, ...options })
  ends.push(() => server.close())
  const at = `127.0.0.1:${server.address.port}`
  return { server, url: `ws://${at}${options.path ?? '/'}`, get: (path: string) => fetch(`http://${at}${path}`) }
}

const found = async (url: string, topic = hex()) =>
  (await Client.to(url, null)).ask({ type: 'found', topic, claim: hex() })

/** Connects as a page of the ensemble `notes` does. */
async function media(urls: Parameters<typeof connectMedia>[0]['urls']) {
  const told: string[] = []
  const sockets: WebSocket[] = []
  const connect = (url: string) => sockets[sockets.push(new WebSocket(url, { origin: 'https://app.example' })) - 1]
  const made = connectMedia(
    { urls, connect: (url) => (connect(url) as WebSocket).on('error', () => undefined) },
    await routeOf('notes'),
    (message) => told.push(message),
  )
  ends.push(made.end)
  const servers = made.servers as SignalServers
  servers.hurry = true
  return { servers, told, sockets }
}

test('attached signaling takes over the folder once the previous process releases it', async () => {
  const before = await start({ keep, firstStart: true })
  const topic = hex()
  await (await Client.to(before.url, null)).ask({ type: 'founded', topic, ensemble: topic })
  const http = createServer((request, response) => attached.handle(request, response) || response.end('a page'))
  const attached = attachSignal(http, { keep, path: '/signal', founding: { youth: 0 }, notice })
  ends.push(
    () => http.close(),
    () => attached.closed,
    attached.close,
  )
  await once(http.listen(0, listen.host), 'listening')
  const at = `127.0.0.1:${(http.address() as AddressInfo).port}`
  const url = `ws://${at}/signal`
  await expect(attached.ready).rejects.toMatchObject({ code: 'StorageFailed' })
  expect([
    (await fetch(`http://${at}/signal/health`)).status,
    await (await fetch(`http://${at}/health`)).text(),
  ]).toEqual([503, 'a page'])
  expect([await found(url, topic), (await Client.log(url, topic)).kept]).toMatchObject([
    { type: 'deny' },
    { reason: 'failed' },
  ])
  await before.server.close()
  await expect.poll(() => attached.health.status).toBe('ok')
  expect([await found(url, topic), await found(url)]).toMatchObject([{ reason: 'founded' }, { type: 'grant' }])
})

test('startup waits for a locked folder if allowed, and warns about a leftover firstStart', async () => {
  const before = await start({ keep, firstStart: true })
  await expect(start({ keep })).rejects.toMatchObject({ code: 'StorageFailed' })
  const next = start({ keep, firstStart: true, openTimeout: 20_000 })
  await expect.poll(() => notices.join()).toContain('tried again')
  await before.server.close()
  expect((await next).server.pause).toBe(0)
  expect(notices.join()).toContain('Remove --first-start')
})

test('a full disk fails the health check, and the server recovers once there is space', async () => {
  const opened = vi.spyOn(LevelStore, 'open')
  const { url, get } = await start({ keep, firstStart: true, path: '/signal' })
  const failing = {
    put: () => undefined,
    del: () => undefined,
    write: () => Promise.reject(new Error('No space left')),
  }
  for (const { value } of opened.mock.results) vi.spyOn((await value).db, 'batch').mockReturnValue(failing)
  expect(await found(url)).toMatchObject({ type: 'deny', reason: 'full' })
  expect(await (await Client.log(url, hex())).append(SNAPSHOT)).toMatchObject({ reason: 'failed' })
  expect([(await get('/health')).status, (await get('/signal/health')).status]).toEqual([503, 503])
  const metrics = await (await get('/signal/metrics')).text()
  expect(metrics).toMatch(/^tabkeeper_healthy 0$.*^tabkeeper_refusals_total\{cause="storeFailed"\} 2$/ms)
  await expect.poll(async () => (await get('/health')).status).toBe(200)
  expect(await found(url)).toMatchObject({ type: 'grant' })
  expect(notices.map((one) => one.split(':')[0])).toEqual([
    ...Array(2).fill('StorageFailed'),
    ...Array(2).fill('The store works again'),
  ])
})

test('a directory with other content is refused as `data`', async () => {
  await (await start({ keep, firstStart: true })).server.close()
  await expect(start({ data: join(keep, 'logs') })).rejects.toMatchObject({ code: 'StorageFailed' })
})

test('a cloned folder is noticed by its server, and a page that meets both does not advise `recover`', async () => {
  const original = await start({ keep, firstStart: true })
  const { servers, told } = await media([original.url])
  await expect.poll(() => servers.keepers).toHaveLength(1)
  const { address } = original.server
  await original.server.close()
  const again = await start({ keep, listen: address })
  await expect.poll(() => again.server.health.connections).toBe(1)
  await expect.poll(() => servers.greeting).toBe(false)
  await again.server.close()
  expect([notices, told]).toEqual([[], []])
  cpSync(keep, join(folder, 'clone'), { recursive: true })
  await start({ keep: join(folder, 'clone'), listen: address })
  expect(notices).toEqual([expect.stringContaining('copied or restored')])
  await expect.poll(() => told).toEqual([expect.stringContaining('two different stores')])
  const page = new PageVote(servers, { ensemble: ENSEMBLE, browser: 'b' }, {}, {} as never, ({ message }) =>
    told.push(message),
  )
  page.vote.lost()
  expect([told.length, told.join().includes('recover')]).toEqual([2, false])
})

test('`authorize` sees the route and sets a quota, and a page renews its token when it is refused', async () => {
  const [valid, route] = [new Set(['one']), await routeOf('notes')]
  const { url } = await start({
    ...{ keep, firstStart: true },
    authorize: (request, asked) =>
      asked === route &&
      valid.has(new URL(request.url ?? '', url).searchParams.get('token') ?? '') && { owner: 'ann', quota: 50 },
  })
  let token: string | null = null
  const { servers, told, sockets } = await media(async () =>
    token === null ? Promise.reject('offline') : [`${url}?token=${token}`],
  )
  await expect.poll(() => told).toEqual([expect.stringMatching(/function `signaling` has failed.*offline/)])
  token = 'one'
  await expect.poll(() => servers.keepers).toEqual([url])
  const writer = await Client.log(`${url}?token=one`, route)
  expect([writer.kept['quota'], await writer.append(SNAPSHOT)]).toMatchObject([50, { reason: 'full' }])
  valid.clear()
  valid.add('two')
  sockets.at(-1)?.terminate()
  await expect.poll(() => told[1]).toMatch(/refuses this page.*not authorized/)
  token = 'two'
  await expect.poll(() => servers.status).toMatchObject([{ open: true, refused: null }])
  expect(told.join()).not.toContain('token=')
})

test.each([[{}], [{ owner: 7 }], [{ quota: -1 }], ['yes']])('`authorize` refuses by returning %j', async (answer) => {
  const { url } = await start({ authorize: () => answer as never })
  await expect(Client.to(url, null)).rejects.toThrow('401')
})

test('a small messageBytesMax limits signals, but not blocks', async () => {
  const { url, server } = await start({ keep, firstStart: true, messageBytesMax: 200 })
  expect(await (await Client.log(url, hex())).append(SNAPSHOT, Buffer.alloc(20_000, 1))).toMatchObject({
    type: 'stored',
  })
  expect(await (await Client.to(url, null)).ask({ type: 'ping', more: 'x'.repeat(200) })).toMatchObject({ code: 1009 })
  expect([server.health.refusals, notices]).toEqual([
    { messageBytesMax: 1 },
    [expect.stringContaining('--message-bytes-max')],
  ])
})

test('every limit is a flag and a variable, and the flag wins', () => {
  for (const name of LIMIT_NAMES) expect(usage('signal')).toContain(`--${flagOf(name)} N`)
  const env = { PORT: '8080', TABKEEPER_KEEP: 'kept', TABKEEPER_KEEP_DAYS: '3', TABKEEPER_CONNECTIONS_MAX: '5' }
  const more = { TABKEEPER_ORIGIN: 'https://a, https://b', TABKEEPER_FOUNDING_TOPICS_MAX: '7', TABKEEPER_PATH: '' }
  for (const [name, value] of Object.entries({ ...env, ...more })) vi.stubEnv(name, value)
  expect(signalOptionsOf(['--connections-max', '9'])).toEqual({
    ...{ listen: { host: '0.0.0.0', port: 8080 }, keep: 'kept', keepDays: 3, connectionsMax: 9, firstStart: false },
    ...{ origins: ['https://a', 'https://b'], founding: { topicsMax: 7 }, openTimeout: 30_000 },
  })
  for (const [path, value] of [
    ['TABKEEPER_KEEP_DAYS', 'week'],
    ['TABKEEPER_KEEP', 'mysql://db'],
    ['TABKEEPER_TOKEN', ''],
  ] as const) {
    vi.stubEnv(path, value)
    expect(() => signalOptionsOf([])).toThrow(expect.objectContaining({ code: 'BadArguments', path }))
    vi.stubEnv(path, Reflect.get(env, path))
  }
})

test('a gateway warns if it creates an ensemble that its signaling server knows already', async () => {
  const { url } = await start({ firstStart: true })
  const ensemble = { name: 'shared', secret: new Uint8Array(32), signal: [url], create: 'always' } as const
  for (const [i, data] of ['first', 'second'].entries()) {
    const gateway = await Gateway.start({ listen, data: join(folder, data), ensemble, notice })
    await gateway.close()
    expect(notices.filter((one) => one.includes('makes a second one'))).toHaveLength(i)
  }
})
