// @module-tag full
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import WebSocket from 'ws'
import { Client } from '../../../src/client/client.ts'
import { type PipeSocket, webSocketPipe } from '../../../src/client/web-socket-pipe.ts'
import { type ProxyOptions, WebSocketProxy } from '../../../src/node/proxy/proxy.ts'
import { refusedForGood } from './refused-permanently.ts'

const HOST = '127.0.0.1'
let zookeeper: Server
let sockets: Socket[]
let proxy: WebSocketProxy

beforeEach(async () => {
  sockets = []
  zookeeper = createServer((socket) => void sockets.push(socket.on('error', () => undefined)))
  await new Promise<void>((resolve) => zookeeper.listen(0, HOST, resolve))
})
afterEach(async () => {
  await proxy.close()
  for (const socket of sockets) socket.destroy()
  await new Promise((resolve) => zookeeper.close(resolve))
})

const start = async (more: Partial<ProxyOptions> = {}): Promise<void> => {
  const { port } = zookeeper.address() as AddressInfo
  proxy = await WebSocketProxy.start({
    listen: { host: HOST, port: 0 },
    zookeeper: [{ host: HOST, port }],
    origins: ['*'],
    notice: () => undefined,
    ...more,
  })
}
const url = (query = '') => `ws://${HOST}:${proxy.address.port}/${query}`
const packet = (...bytes: number[]) => new Uint8Array([0, 0, 0, bytes.length, ...bytes])

/** The status of the answer to a WebSocket request: 101 if it is accepted. */
const status = (query = '', protocols: string[] = [], headers: Record<string, string> = {}): Promise<number> =>
  new Promise((resolve) => {
    const socket = new WebSocket(url(query), protocols, { headers })
    socket.on('unexpected-response', (_, response) => {
      resolve(response.statusCode ?? 0)
      socket.terminate()
    })
    socket.on('error', () => undefined)
    socket.on('open', () => {
      resolve(101)
      socket.close()
    })
  })

/** Sends these lines of a request unchanged, and returns the first line of the answer. */
const requestStatus = (...lines: string[]): Promise<string> =>
  new Promise((resolve, reject) => {
    let answer = ''
    const socket = connect(proxy.address.port, HOST, () => socket.write([...lines, 'host: proxy', '', ''].join('\r\n')))
    socket.on('data', (chunk: Buffer) => {
      answer += chunk
      socket.destroy()
    })
    socket.on('error', reject)
    socket.on('close', () => resolve(answer.split('\r\n', 1)[0] ?? ''))
  })

async function open() {
  const before = sockets.length
  const socket = new WebSocket(url())
  const pipe = await webSocketPipe(url(), () => socket as unknown as PipeSocket)()
  const frames: number[][] = []
  const reasons: string[] = []
  pipe.onframe = (frame) => frames.push([...frame])
  pipe.onclose = (reason) => reasons.push(reason)
  await expect.poll(() => sockets.length).toBeGreaterThan(before)
  const server = sockets.at(-1) as Socket
  const received: number[] = []
  server.on('data', (chunk: Buffer) => received.push(...chunk))
  return { pipe, socket, frames, reasons, server, received }
}

/**
 * How a connection ends that the proxy refuses. If it has not ended after 200 ms, it was accepted,
 * and is closed here.
 */
async function refusal(): Promise<readonly [reason: string, full: boolean]> {
  const pipe = await webSocketPipe(url(), (address) => new WebSocket(address) as unknown as PipeSocket)()
  return new Promise((resolve) => {
    const cut = setTimeout(() => pipe.close(), 200)
    pipe.onclose = (reason, full = false) => {
      clearTimeout(cut)
      resolve([reason, full])
    }
  })
}

describe('frames', () => {
  test('are passed on whole in both directions', async () => {
    await start()
    const { pipe, frames, server, received } = await open()
    pipe.send(new Uint8Array([...packet(1, 2), ...packet(3)]))
    await expect.poll(() => received).toEqual([...packet(1, 2), ...packet(3)])
    server.write(packet(7, 8, 9).subarray(0, 5))
    await new Promise((resolve) => setTimeout(resolve, 20))
    expect(frames).toEqual([])
    server.write(packet(7, 8, 9).subarray(5))
    await expect.poll(() => frames).toEqual([[...packet(7, 8, 9)]])
  })

  test('that are large are passed on in several messages', async () => {
    await start({ frameBytesMax: 1_100_000 })
    const { pipe, server } = await open()
    server.removeAllListeners('data')
    let bytes = 0
    server.on('data', (chunk: Buffer) => {
      bytes += chunk.length
    })
    const one = new Uint8Array(4 + 700_000)
    new DataView(one.buffer).setInt32(0, 700_000)
    const frame = new Uint8Array(one.length * 4)
    for (let i = 0; i < 4; i++) frame.set(one, i * one.length)
    // As one message this would be above the limit of the proxy, and would end the connection.
    pipe.send(frame)
    await expect.poll(() => bytes).toBe(frame.length)
  })

  test('with an incomplete packet end the connection on both sides', async () => {
    await start()
    const { pipe, reasons, server } = await open()
    const gone = new Promise((resolve) => server.once('close', resolve))
    pipe.send(packet(1, 2, 3).subarray(0, 6))
    await gone
    await expect.poll(() => reasons).toEqual(['a frame must hold whole packets'])
  })

  test('above the limit end the connection', async () => {
    await start({ frameBytesMax: 1000 })
    const { pipe, reasons } = await open()
    pipe.send(new Uint8Array(1004))
    await expect.poll(() => reasons).toHaveLength(1)
  })

  test('wait while a client is above its number of bytes per second', async () => {
    await start({ bytesPerSecond: 50_000 })
    const { pipe, server } = await open()
    server.removeAllListeners('data')
    let bytes = 0
    server.on('data', (chunk: Buffer) => {
      bytes += chunk.length
    })
    const frame = new Uint8Array(10_004)
    new DataView(frame.buffer).setInt32(0, 10_000)
    // The bytes of one second pass at once. The time is measured from the first frame, so a slow
    // test can only make it longer.
    const begin = performance.now()
    for (let i = 0; i < 8; i++) pipe.send(frame)
    await expect.poll(() => bytes).toBe(8 * frame.length)
    pipe.send(frame)
    await expect.poll(() => bytes).toBe(9 * frame.length)
    expect(performance.now() - begin).toBeGreaterThan(300)
  })

  test('wait in the page while the server does not read', async () => {
    await start({ bytesPerSecond: 1e9 })
    const { socket, server } = await open()
    server.removeAllListeners('data').pause()
    const frame = new Uint8Array(1_000_004)
    new DataView(frame.buffer).setInt32(0, 1_000_000)
    let sent = 0
    for (let left = true; left && sent < 30; sent++) {
      const taken = new Promise<boolean>((resolve) => socket.send(frame, () => resolve(true)))
      left = await Promise.race([taken, new Promise<boolean>((resolve) => setTimeout(resolve, 500, false))])
    }
    // The proxy and the sockets have taken some frames, and then no more.
    expect(sent).toBeLessThan(30)
    let bytes = 0
    server.on('data', (chunk: Buffer) => {
      bytes += chunk.length
    })
    server.resume()
    await expect.poll(() => bytes).toBe(sent * frame.length)
  })
})

describe('the end of a connection', () => {
  test('is passed on to the other side', async () => {
    await start()
    const first = await open()
    first.server.end()
    await expect.poll(() => first.reasons).toEqual(['the server closed the connection'])
    const second = await open()
    const gone = new Promise((resolve) => second.server.once('close', resolve))
    second.pipe.close()
    await gone
    await expect.poll(() => proxy.connections).toBe(0)
  })

  test('is immediate if no server can be reached', async () => {
    await start({ zookeeper: [{ host: HOST, port: 1 }] })
    const socket = new WebSocket(url())
    const code = await new Promise((resolve) => socket.on('close', resolve))
    expect(code).toBe(1013)
    const health = await (await fetch(url('health').replace('ws', 'http'))).json()
    expect(health).toEqual({ status: 'ok', connections: 0, failures: 1, silent: 1 })
  })
})

test.each(['stalls', 'hangs up'])('a server that %s instead of answering is tried last', async (fault) => {
  if (fault === 'hangs up') zookeeper.on('connection', (socket) => socket.once('data', () => socket.end()))
  const answering = createServer((socket) => void socket.on('error', () => undefined).pipe(socket))
  await new Promise<void>((resolve) => answering.listen(0, HOST, resolve))
  const [silent, other] = [zookeeper, answering].map((server) => (server.address() as AddressInfo).port)
  const notices: string[] = []
  await start({
    zookeeper: [silent, other].map((port) => ({ host: HOST, port: port as number })),
    notice: (one) => notices.push(one),
  })
  const health = async () => (await fetch(url('health').replace('ws', 'http'))).json()
  const answers: unknown[] = []
  const ask = (id: number): void => {
    const socket = new WebSocket(url()).on('open', () => socket.send(packet(id)))
    socket.on('message', (data: Buffer) => answers.push(data.at(-1)))
  }
  for (let n = 0; n < 30; n++) ask(1)
  await expect.poll(() => notices, { timeout: 30_000 }).toContain(`The ZooKeeper server ${HOST}:${silent} is silent.`)
  await expect.poll(health).toMatchObject({ silent: 1 })
  for (let n = 0; n < 20; n++) ask(2)
  await expect.poll(() => answers.filter((id) => id === 2)).toHaveLength(20)

  answering.close()
  const received: number[] = []
  zookeeper.on('connection', (socket) => socket.on('data', (chunk: Buffer) => received.push(...chunk)))
  ask(77)
  await expect.poll(() => received).toContain(77)
})

describe('the proxy admits connections', () => {
  test('by origin', async () => {
    await start({ origins: ['https://app.example.org/'] })
    expect(await status('', [], { origin: 'https://app.example.org' })).toBe(101)
    expect(await status('', [], { origin: 'https://evil.example.org' })).toBe(403)
    expect(await status()).toBe(101)
  })

  test('by token', async () => {
    await start({ token: 'secret' })
    expect(await status()).toBe(401)
    expect(await refusedForGood(proxy.address.port, '/')).toContain(' 401 ')
    expect(await status('?token=wrong')).toBe(401)
    expect(await status('?token=secret')).toBe(101)
    expect(await status('', ['tabkeeper', 'token.secret'])).toBe(101)
    expect(await status('', ['tabkeeper', 'token.wrong'])).toBe(401)
  })

  test('by their number for each address', async () => {
    await start({ connectionsPerAddress: 2 })
    const [a] = [await open(), await open()]
    // A page can read the reason only after the WebSocket has opened.
    expect(await Promise.all([refusal(), refusal()])).toEqual(Array(2).fill(['too many connections', true]))
    expect(sockets).toHaveLength(2)
    a.pipe.close()
    await expect.poll(async () => (await refusal())[1]).toBe(false)
  })

  test('by their number, and refuses most of a flood without the WebSocket handshake', async () => {
    await start({ connectionsPerAddress: 2 })
    for (let i = 0; i < 2; i++) await open()
    const upgrade = [
      'GET / HTTP/1.1',
      'host: proxy',
      'connection: upgrade',
      'upgrade: websocket',
      'sec-websocket-version: 13',
      'sec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==',
    ]
    const flood = Array.from({ length: 10 }, () => connect(proxy.address.port, HOST))
    const answers = flood.map(async (socket) => {
      socket.write([...upgrade, '', ''].join('\r\n'))
      return String(await new Promise((resolve) => socket.once('data', resolve))).slice(9, 12)
    })
    expect((await Promise.all(answers)).sort()).toEqual([...Array(2).fill('101'), ...Array(8).fill('429')])
    // Connections that do not answer the close frame are cut off.
    for (const socket of flood) socket.resume()
    await expect.poll(() => flood.every(({ closed }) => closed)).toBe(true)
  })

  test('and a client without a session reports a refusal as its end', async () => {
    await start({ connectionsPerAddress: 1 })
    await open()
    const clock = { now: () => performance.now(), after: () => () => undefined }
    const connector = webSocketPipe(url(), (address) => new WebSocket(address) as unknown as PipeSocket)
    const client = Client.connect(connector, { clock, random: () => 0 })
    await expect(client.connected()).rejects.toMatchObject({ code: 'TooManySessions', retryable: true })
    expect(client.state).toBe('lost')
  })

  test('only if they are WebSockets', async () => {
    await start()
    expect((await fetch(url().replace('ws', 'http'))).status).toBe(426)
    expect((await fetch(url('x').replace('ws', 'http'))).status).toBe(404)
  })

  test('only if the request line contains a valid path', async () => {
    await start({ token: 'secret' })
    for (const target of ['//', 'http://[', '*']) {
      expect(await requestStatus(`GET ${target} HTTP/1.1`)).toBe('HTTP/1.1 404 Not Found')
    }
    expect(await requestStatus('GET // HTTP/1.1', 'upgrade: websocket', 'connection: upgrade')).toBe(
      'HTTP/1.1 400 Bad Request',
    )
    expect(await status('?token=secret')).toBe(101)
  })
})
