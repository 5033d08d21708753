// @module-tag full
import { spawn } from 'node:child_process'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import WebSocket from 'ws'
import { runCommand } from '../../../src/node/commands.ts'
import { addressInHeader } from '../../../src/node/net/address.ts'
import { attachSignal, SignalServer } from '../../../src/node/signal/server.ts'
import { CLI } from '../../fixtures/prebuilt.ts'
import { Client } from '../../integration/servers/client.ts'
import { refusedForGood } from './refused-permanently.ts'

const HOST = '127.0.0.1'
const ends: (() => unknown)[] = []
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end()
})

type Options = Omit<Parameters<typeof SignalServer.start>[0], 'listen'>
async function start(options: Options = {}): Promise<SignalServer> {
  const server = await SignalServer.start({ listen: { host: HOST, port: 0 }, ...options })
  ends.push(() => server.close())
  return server
}

interface Page {
  send(message: unknown): void
  readonly received: unknown[]
  readonly socket: WebSocket
  readonly closed: Promise<number>
}

const page = (server: SignalServer, options: WebSocket.ClientOptions = {}, path = '/'): Promise<Page> =>
  new Promise((resolve, reject) => {
    const socket = new WebSocket(`ws://${HOST}:${server.address.port}${path}`, options)
    const received: unknown[] = []
    const closed = new Promise<number>((done) => void socket.on('close', done))
    socket.on('message', (data) => received.push(JSON.parse(String(data))))
    socket.on('error', () => undefined)
    socket.on('unexpected-response', (_, { statusCode }) => reject(statusCode))
    ends.push(() => socket.terminate())
    const send = (message: unknown) => socket.send(typeof message === 'string' ? message : JSON.stringify(message))
    socket.on('open', () => resolve({ send, received, socket, closed }))
  })

/** Waits until the page has received everything that was sent before. */
async function ping(one: Page): Promise<void> {
  const before = one.received.length
  one.send({ type: 'ping' })
  await expect.poll(() => one.received.slice(before)).toContainEqual({ type: 'pong' })
  one.received.splice(
    one.received.findLastIndex((message) => JSON.stringify(message) === '{"type":"pong"}'),
    1,
  )
}

describe('a topic', () => {
  test('delivers a published message unchanged to the other subscribers', async () => {
    const server = await start()
    const [a, b, c] = await Promise.all([page(server), page(server), page(server)])
    a.send({ type: 'subscribe', topics: ['t'] })
    b.send({ type: 'subscribe', topics: ['t', 'u'] })
    c.send({ type: 'subscribe', topics: ['u'] })
    for (const one of [a, b, c]) await ping(one)
    const message = { type: 'publish', topic: 't', data: { deep: ['ü', 1] } }
    a.send(message)
    await expect.poll(() => b.received).toEqual([message])
    b.send({ type: 'unsubscribe', topics: ['t'] })
    await ping(b)
    a.send(message)
    await ping(a)
    for (const one of [b, c]) await ping(one)
    expect([a.received, b.received, c.received]).toEqual([[], [message], []])
    expect(server.health).toMatchObject({ connections: 3, topics: 2, published: 2, cut: 0 })
    c.socket.close()
    b.socket.close()
    await expect.poll(() => server.health).toMatchObject({ connections: 1, topics: 1 })
  })
})

test.each([
  ['another path', '/other?token=t', 404],
  ['no token', '/signal', 401],
])('a client with %s is refused, and its connection is closed', async (_, path, status) => {
  const server = await start({ path: '/signal', token: 't' })
  await expect(page(server, {}, path)).rejects.toBe(status)
  expect(await refusedForGood(server.address.port, path)).toContain(` ${status} `)
  await ping(await page(server, {}, '/signal?token=t'))
  expect(server.health).toMatchObject({ connections: 1 })
})

describe('a client that sends invalid input is cut off, and others are not affected', () => {
  const deep = `{"type":"subscribe","topics":${'['.repeat(20_000)}`
  test.each([
    ['no JSON', '{not json', 1007],
    ['JSON with very deep nesting', deep, 1007],
    ['no object', '[]', 1007],
    ['no type', '{}', 1007],
    ['a topic that is no string', { type: 'publish', topic: 7 }, 1007],
    ['an empty topic', { type: 'subscribe', topics: [''] }, 1007],
    ['a long topic', { type: 'subscribe', topics: ['x'.repeat(257)] }, 1007],
    ['an invalid claim', { type: 'found', topic: 't', claim: 'x' }, 1007],
    ['more topics than allowed', { type: 'subscribe', topics: ['1', '2', '3', '4'] }, 1008],
    ['too large a message', { type: 'publish', topic: 't', data: 'x'.repeat(70_000) }, 1009],
  ])('%s', async (_, message, code) => {
    const server = await start({ topicsPerConnection: 3 })
    const [good, bad] = await Promise.all([page(server), page(server)])
    good.send({ type: 'subscribe', topics: ['t'] })
    await ping(good)
    bad.send(message)
    expect(await bad.closed).toBe(code)
    expect(server.health.cut).toBe(1)
    await ping(good)
    expect(good.received).toEqual([])
  })

  test('binary data', async () => {
    const bad = await page(await start())
    bad.socket.send(new Uint8Array([1, 2]))
    expect(await bad.closed).toBe(1007)
  })

  test('more messages than allowed', async () => {
    const server = await start({ messagesPerSecond: 5 })
    const [good, bad] = await Promise.all([page(server), page(server)])
    for (let i = 0; i < 60; i++) bad.send({ type: 'publish', topic: 't' })
    expect(await bad.closed).toBe(1008)
    expect(server.health.published).toBeLessThan(60)
    await ping(good)
  })

  test('no answer to heartbeats', async () => {
    const server = await start({ heartbeat: 30 })
    const [silent, good] = await Promise.all([page(server, { autoPong: false }), page(server)])
    expect(await silent.closed).toBe(1006)
    await ping(good)
  })

  test('but an unknown type of a later protocol is ignored', async () => {
    const one = await page(await start())
    one.send({ type: 'sing' })
    await ping(one)
  })
})

describe('the permission to connect', () => {
  test('depends on origin, token, address and the application', async () => {
    const asked: (string | undefined)[] = []
    const server = await start({
      origins: ['https://good.example'],
      token: 'open sesame',
      connectionsPerAddress: 2,
      addressOf: ({ headers }) => String(headers['x-for'] ?? 'none'),
      authorize: async ({ headers }) => {
        asked.push(headers['x-for']?.toString())
        if (headers['x-for'] === 'broken') throw new Error('no')
        return headers['x-for'] !== 'evil'
      },
    })
    const path = '/?token=open%20sesame'
    const stranger = await Client.to(`ws://${HOST}:${server.address.port}${path}`, null, {
      origin: 'https://evil.example',
    })
    expect(await stranger.next()).toMatchObject({ code: 1013, reason: expect.stringContaining('origin') })
    await expect(page(server, {}, '/?token=no')).rejects.toBe(401)
    expect(asked).toEqual([])
    await expect(page(server, { headers: { 'x-for': 'evil' } }, path)).rejects.toBe(401)
    await expect(page(server, { headers: { 'x-for': 'broken' } }, path)).rejects.toBe(401)
    const first = await page(server, { origin: 'https://good.example' }, path)
    await page(server, {}, path)
    await expect(page(server, {}, path)).rejects.toBe(429)
    await page(server, { headers: { 'x-for': 'other' } }, path)
    first.socket.close()
    await expect.poll(() => page(server, {}, path).catch((status) => status)).toHaveProperty('received')
    expect(server.health.refused).toBeGreaterThanOrEqual(5)
  })

  test('is refused to a page with the real reason, which the server logs once', async () => {
    const notices: string[] = []
    const server = await start({ connectionsPerAddress: 1, notice: (message) => notices.push(message) })
    const origin = 'https://app.example'
    const first = await page(server, { origin })
    for (let i = 0; i < 2; i++) {
      const refused = await page(server, { origin })
      const reason = new Promise((resolve) => refused.socket.on('close', (_, text) => resolve(String(text))))
      expect([await refused.closed, await reason]).toEqual([1013, 'too many connections from its address'])
    }
    expect(notices).toEqual([expect.stringContaining(`1 are open from ${HOST}`)])
    expect(server.health).toMatchObject({ connections: 1, refused: 2 })
    await ping(first)
  })

  test('is given to hundreds of pages of one address', async () => {
    const server = await start()
    const pages = await Promise.all(Array.from({ length: 200 }, () => page(server)))
    expect(server.health).toMatchObject({ connections: pages.length, refused: 0 })
  })

  test('can be counted by the last address in a header', () => {
    const read = addressInHeader('X-Forwarded-For')
    const request = (headers: IncomingHttpHeaders) => ({ headers }) as IncomingMessage
    expect(read(request({ 'x-forwarded-for': '6.6.6.6, 192.0.2.7' }))).toBe('192.0.2.7')
    expect(read(request({}))).toBe('')
  })

  test('counts connections that still wait for the application', async () => {
    let authorize = (_: boolean): void => undefined
    const authorized = new Promise<boolean>((resolve) => {
      authorize = resolve
    })
    const server = await start({ connectionsMax: 1, authorize: () => authorized })
    const both = [page(server), page(server)].map((one) => one.catch((status) => status))
    await expect.poll(() => server.health.refused).toBe(1)
    authorize(true)
    const answers = await Promise.all(both)
    expect(answers).toContain(429)
    answers.find((answer) => answer !== 429).socket.close()
    await expect.poll(() => page(server).catch((status) => status)).toHaveProperty('received')
  })
})

test('a server can be closed while the application still decides about a connection', async () => {
  let asked = false
  const server = await start({
    authorize: () => {
      asked = true
      return new Promise(() => undefined)
    },
  })
  page(server).catch(() => undefined)
  await expect.poll(() => asked).toBe(true)
  await server.close()
})

describe('creating an ensemble over WebSocket', () => {
  test('is granted to one of two pages, and confirmed', async () => {
    const server = await start({ founding: { youth: 0 } })
    const [a, b] = await Promise.all([page(server), page(server)])
    const [claim, other, ensemble] = ['a'.repeat(32), 'b'.repeat(32), 'e'.repeat(32)]
    a.send({ type: 'found', topic: 't', claim })
    await expect.poll(() => a.received).toEqual([{ type: 'grant', lease: 10_000, topic: 't', claim }])
    b.send({ type: 'found', topic: 't', claim: other })
    await expect.poll(() => b.received).toMatchObject([{ type: 'deny', reason: 'leased', topic: 't', claim: other }])
    a.send({ type: 'founded', topic: 't', ensemble, claim })
    await expect.poll(() => a.received[1]).toEqual({ type: 'confirmed', topic: 't', claim })
    b.send({ type: 'founded', topic: 't', ensemble: 'f'.repeat(32) })
    await expect.poll(() => b.received[1]).toEqual({ type: 'refused', ensemble, topic: 't', claim: null })
    expect(server.health.granted).toBe(1)
  })

  test('is not granted by a server that has just started', async () => {
    const a = await page(await start())
    a.send({ type: 'found', topic: 't', claim: 'a'.repeat(32) })
    await expect.poll(() => a.received).toMatchObject([{ type: 'deny', reason: 'young' }])
  })
})

describe('a signaling server', () => {
  const listening = (http: Server): Promise<string> =>
    new Promise((resolve) => {
      http.listen(0, HOST, () => resolve(`${HOST}:${(http.address() as AddressInfo).port}`))
    })

  test('ignores the other paths of an HTTP server, which keeps running when signaling ends', async () => {
    const http = createServer((_, response) => response.end('a page'))
    const attached = attachSignal(http, { path: '/signal' })
    const others: (string | undefined)[] = []
    http.on('upgrade', ({ url }, socket) => {
      if (url === '/signal') return
      others.push(url)
      socket.end('HTTP/1.1 418 Teapot\r\n\r\n')
    })
    const at = await listening(http)
    ends.push(() => http.close())
    const socket = new WebSocket(`ws://${at}/signal`)
    await new Promise((resolve) => socket.on('open', resolve))
    expect(attached.health.connections).toBe(1)
    const other = new WebSocket(`ws://${at}/else`)
    const status = await new Promise((resolve) => {
      other.on('unexpected-response', (_, { statusCode }) => resolve(statusCode))
      other.on('error', () => undefined)
    })
    expect([status, others]).toEqual([418, ['/else']])
    const closed = new Promise((resolve) => void socket.on('close', resolve))
    attached.close()
    attached.close()
    expect(await closed).toBe(1001)
    expect(await (await fetch(`http://${at}/`)).text()).toBe('a page')
  })

  test('emits a notice for a directory that cannot be opened only if it keeps retrying', async () => {
    const notices: string[] = []
    const options = { data: import.meta.filename, notice: (message: string) => notices.push(message) }
    await expect(start(options)).rejects.toMatchObject({ code: 'StorageFailed' })
    expect(notices).toEqual([])
    const attached = attachSignal(createServer(), options)
    ends.push(() => attached.close())
    await expect(attached.ready).rejects.toMatchObject({ code: 'StorageFailed' })
    await expect.poll(() => notices).toEqual([expect.stringContaining('tried again')])
    expect(attached.health.status).toBe('failing')
  })

  test('refuses a path that no request can have', () => {
    const http = createServer()
    expect(() => attachSignal(http, { path: 'signal' })).toThrow(
      expect.objectContaining({ code: 'BadArguments', path: 'path' }),
    )
    expect(http.listenerCount('upgrade')).toBe(0)
  })

  test('reports its health over HTTP', async () => {
    const server = await start()
    const at = `http://${HOST}:${server.address.port}`
    expect(await (await fetch(`${at}/health`)).json()).toMatchObject({ status: 'ok', connections: 0 })
    expect((await fetch(`${at}/else`)).status).toBe(404)
    expect((await fetch(at)).status).toBe(426)
    const taken = SignalServer.start({ listen: server.address })
    await expect(taken).rejects.toMatchObject({ code: 'EADDRINUSE' })
  })

  test('started by the command counts visitors by the header that it is given', async () => {
    const command = [...CLI, 'signal', '--listen', `${HOST}:0`]
    const limits = ['--connections-per-address', '1', '--address-header', 'x-real-ip']
    const child = spawn(process.execPath, [...command, ...limits], { stdio: ['ignore', 'pipe', 'ignore'] })
    ends.push(() => child.kill())
    const said = await new Promise((resolve) => child.stdout.once('data', resolve))
    const port = /:(\d+)\s/.exec(String(said))?.[1]
    const visit = (address: string) =>
      new Promise((resolve) => {
        const socket = new WebSocket(`ws://${HOST}:${port}`, { headers: { 'x-real-ip': address } })
        ends.push(() => socket.terminate())
        socket.on('open', () => resolve('open'))
        socket.on('error', ({ message }) => resolve(message))
      })
    expect([await visit('192.0.2.1'), await visit('192.0.2.2')]).toEqual(['open', 'open'])
    expect(await visit('192.0.2.1')).toContain('429')
  })

  test.each([
    [[], /For 30 s no page may create.*--first-start.*--data DIR/s],
    [['--first-start'], /introducing pages at [^ ]*$/],
  ])('started by the command with %j reports whether pages may create ensembles', async (args, expected) => {
    const command = [...CLI, 'signal', '--listen', `${HOST}:0`, ...args]
    const env = { ...process.env, TABKEEPER_CHROMIUM: undefined }
    const child = spawn(process.execPath, command, { env, stdio: ['ignore', 'pipe', 'pipe'] })
    ends.push(() => child.kill())
    let output = ''
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        output += chunk
      })
    await expect.poll(() => output).toMatch(expected)
  })

  test('is refused by the command with an error that names the wrong argument', async () => {
    for (const [args, path] of [
      [[], '--listen'],
      [['--listen', 'nowhere'], '--listen'],
      [['--listen', 'localhost:0', '--path', 'signal'], '--path'],
      [['--listen', 'localhost:0', '--address-header', 'x real ip'], '--address-header'],
      [['--listen', 'localhost:0', '--messages-per-second', '0'], '--messages-per-second'],
    ] as const)
      await expect(runCommand(['signal', ...args])).rejects.toMatchObject({ code: 'BadArguments', path })
  })
})
