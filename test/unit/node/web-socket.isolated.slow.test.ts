// Outgoing WebSockets, with a proxy and servers on this machine.
// @module-tag full
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { getCertificate } from '@vitejs/plugin-basic-ssl'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { WebSocketServer } from 'ws'
import { openWebSocket } from '../../../src/node/net/web-socket.ts'
import { folder } from './node-devices.ts'

/** This address leads to this machine, but does not count as loopback. */
const OUTSIDE = '0.0.0.0'

beforeEach(() => {
  for (const name of Object.keys(process.env)) if (/_proxy$/i.test(name)) vi.stubEnv(name, undefined)
})
afterEach(() => void vi.unstubAllEnvs())

async function listening(server: Server): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return (server.address() as AddressInfo).port
}

/** Starts a server that sends each client its User-Agent. */
function startServer(server: Server = createServer()): Promise<number> {
  new WebSocketServer({ server }).on('connection', (socket, { headers }) => socket.send(`${headers['user-agent']}`))
  return listening(server)
}

const OK = 'HTTP/1.1 200 OK\r\n\r\n'
const FORBIDDEN = 'HTTP/1.1 403 Forbidden\r\ncontent-length: 2\r\n\r\nno'
const BEHAVIOURS = {
  tunnels(near: Socket, port: number) {
    const far = connect(port, '127.0.0.1', () => near.write(OK)).on('error', () => near.destroy())
    near.pipe(far).pipe(near)
  },
  refuses: (near: Socket) => void near.end(FORBIDDEN),
  'drops the connection': (near: Socket) => void near.destroy(),
  'is silent': () => undefined,
  'blocks the handshake': (near: Socket) => void near.once('data', () => near.end(FORBIDDEN)).write(OK),
}

async function startProxy(behaviour: keyof typeof BEHAVIOURS) {
  const proxy = { behaviour, requests: [] as IncomingMessage[], host: '' }
  const server = createServer().on('connect', (request, near) => {
    proxy.requests.push(request)
    BEHAVIOURS[proxy.behaviour](near as Socket, Number(request.url?.split(':')[1]))
  })
  proxy.host = `127.0.0.1:${await listening(server)}`
  return proxy
}

/** Resolves with the server's message, or with the reason of the failure. */
const outcomeOf = (url: string): Promise<string> =>
  new Promise((resolve) => {
    const socket = openWebSocket(url, resolve).on('message', (data) => {
      resolve(String(data))
      socket.close()
    })
  })
const GREETED = /^tabkeeper\/\d+\.\d+\.\d+/

test('a socket sends a User-Agent, and ws: on loopback is never proxied', async () => {
  const [port, proxy] = [await startServer(), await startProxy('tunnels')]
  for (const name of ['HTTP_PROXY', 'HTTPS_PROXY', 'ALL_PROXY']) vi.stubEnv(name, `http://${proxy.host}`)
  for (const host of ['127.0.0.1', 'localhost']) expect(await outcomeOf(`ws://${host}:${port}`)).toMatch(GREETED)
  expect(proxy.requests).toEqual([])
})

test('HTTP_PROXY is used with its password, except for the hosts in NO_PROXY', async () => {
  const [port, proxy] = [await startServer(), await startProxy('tunnels')]
  vi.stubEnv('HTTP_PROXY', `http://ann:p%40ss@${proxy.host}`)
  expect(await outcomeOf(`ws://${OUTSIDE}:${port}/?token=word`)).toMatch(GREETED)
  vi.stubEnv('NO_PROXY', `example.org,${OUTSIDE}`)
  expect(await outcomeOf(`ws://${OUTSIDE}:${port}`)).toMatch(GREETED)
  const headers = { 'proxy-authorization': `Basic ${btoa('ann:p@ss')}`, 'user-agent': expect.stringMatching(GREETED) }
  expect(proxy.requests).toMatchObject([{ url: `${OUTSIDE}:${port}`, headers }])
})

test('wss: uses HTTPS_PROXY, also one without a scheme, and checks the certificate on both routes', async () => {
  const pem = await getCertificate(folder())
  const port = await startServer(createTlsServer({ key: pem, cert: pem }))
  for (const [behaviour, route] of [
    ['tunnels', 'through'],
    ['refuses', 'directly, after status 403 from'],
  ] as const) {
    const proxy = await startProxy(behaviour)
    vi.stubEnv('HTTPS_PROXY', `ann:secret@${proxy.host}`)
    const reason = await outcomeOf(`wss://127.0.0.1:${port}`)
    expect(reason).toMatch(/self.signed certificate/)
    expect(reason).toContain(`(${route} the proxy ${proxy.host})`)
    expect(reason).not.toContain('secret')
  }
})

test.each(['refuses', 'drops the connection', 'is silent'] as const)(
  'if the proxy %s, the same attempt connects directly, and so does the next',
  async (behaviour) => {
    const [port, proxy] = [await startServer(), await startProxy(behaviour)]
    vi.stubEnv('http_proxy', `http://${proxy.host}`)
    for (const _ of [1, 2]) expect(await outcomeOf(`ws://${OUTSIDE}:${port}`)).toMatch(GREETED)
    expect(proxy.requests).toHaveLength(1)
  },
)

test('after a blocked handshake the next attempt is direct, and after its failure the proxy is used again', async () => {
  const server = createServer()
  const [port, proxy] = [await startServer(server), await startProxy('blocks the handshake')]
  const url = `ws://${OUTSIDE}:${port}`
  vi.stubEnv('HTTP_PROXY', `http://${proxy.host}`)
  expect(await outcomeOf(url)).toContain('403 (through the proxy')
  expect(await outcomeOf(url)).toMatch(GREETED)
  server.once('connection', (socket) => socket.destroy())
  expect(await outcomeOf(url)).not.toMatch(GREETED)
  expect(proxy.requests).toHaveLength(1)
  proxy.behaviour = 'tunnels'
  expect(await outcomeOf(url)).toMatch(GREETED)
  expect(proxy.requests).toHaveLength(2)
})

test.each(['socks5://127.0.0.1:PORT', 'http://[PORT', 'http://%zz:%zz@127.0.0.1:PORT'])(
  'the unusable proxy %s does not prevent a direct connection',
  async (value) => {
    const [port, proxy] = [await startServer(), await startProxy('tunnels')]
    vi.stubEnv('HTTP_PROXY', value.replace('PORT', proxy.host.split(':')[1] as string))
    expect(await outcomeOf(`ws://${OUTSIDE}:${port}`)).toMatch(GREETED)
    expect(proxy.requests).toEqual([])
  },
)

test('a socket that is closed while it waits for the proxy reports no failure', async () => {
  const [port, proxy] = [await startServer(), await startProxy('is silent')]
  vi.stubEnv('HTTP_PROXY', `http://${proxy.host}`)
  const failed = vi.fn()
  const socket = openWebSocket(`ws://${OUTSIDE}:${port}`, failed)
  await expect.poll(() => proxy.requests).toHaveLength(1)
  socket.close()
  await new Promise((resolve) => socket.on('close', resolve))
  expect(failed).not.toHaveBeenCalled()
})
