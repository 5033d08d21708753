import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { answerWord } from '../../../src/node/gateway/four-letter-words.ts'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { nodeClock } from '../../../src/node/gateway/node-platform.ts'
import { Traffic } from '../../../src/node/gateway/traffic.ts'
import { connectTcp } from '../../../src/node/net/tcp-pipe.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'

const HOST = '127.0.0.1'
const data = mkdtempSync(join(tmpdir(), 'tabkeeper-gateway-'))
const start = () => Gateway.start({ listen: { host: HOST, port: 0 }, data })
let gateway: Gateway

beforeAll(async () => {
  gateway = await start()
})
afterAll(async () => {
  await gateway.close()
  rmSync(data, { recursive: true, force: true })
})

const open = async (): Promise<Client> => {
  const client = Client.connect(() => connectTcp(HOST, gateway.address.port), {
    clock: nodeClock,
    random: Math.random,
  })
  await client.connected()
  return client
}

/**
 * Sends these bytes, closes this side of the connection unless `stays`, and returns all that the
 * gateway has answered when it has closed its side.
 */
const ask = (bytes: Uint8Array | string, stays = false): Promise<string> =>
  new Promise((resolve, reject) => {
    let text = ''
    const socket = connect(gateway.address.port, HOST, () => (stays ? socket.write(bytes) : socket.end(bytes)))
    socket.on('data', (chunk) => {
      text += chunk
    })
    socket.on('error', reject)
    socket.on('close', () => resolve(text))
  })

/** The line that go-zookeeper 1.0 parses in FLWCons: these fields, in this order. */
const GO_CONS = new RegExp(
  [
    '^ /(?<address>(?:\\d+\\.){3}\\d+:\\d+)\\[\\d+\\]\\(queued=(?<queued>\\d+)',
    ...['recved=(?<recved>\\d+)', 'sent=(?<sent>\\d+)', 'sid=(?<sid>0x[A-Za-z0-9]+)', 'lop=(?<lop>\\w+)'],
    ...['est=(?<est>\\d+)', 'to=(?<to>\\d+)', 'lcxid=(?<lcxid>0x[A-Za-z0-9]+)', 'lzxid=(?<lzxid>0x[A-Za-z0-9]+)'],
    ...['lresp=(?<lresp>\\d+)', 'llat=(?<llat>\\d+)', 'minlat=(?<minlat>\\d+)', 'avglat=(?<avglat>\\d+)'],
    'maxlat=(?<maxlat>\\d+)\\)',
  ].join(','),
)

describe('four-letter words', () => {
  test('are answered, also if the client closes its side after asking', async () => {
    expect(await ask('ruok')).toBe('imok')
    expect(await ask('isro')).toBe('rw')
    expect(await ask('srvr')).toMatch(
      /^Zookeeper version: 3\.8\.0-tabkeeper.*\n[\s\S]*Mode: standalone\nNode count: \d+\n$/,
    )
    const settings = (await ask('conf')).split('\n')
    for (const line of [`clientPort=${gateway.address.port}`, 'minSessionTimeout=2000', 'maxSessionTimeout=86400000'])
      expect(settings).toContain(line)
    expect(await ask('envi')).toContain('zookeeper.version=3.8.0')
  })

  test('report that a gateway does not serve when its replica has ended', async () => {
    const state = { ...(await gateway.inspect()), role: 'stopped' } as const
    const report = { state, connections: [], traffic: new Traffic(), settings: {} }
    expect(answerWord('ruok', report)).toContain('not currently serving')
    expect(answerWord('srvr', report)).toContain('not currently serving')
  })

  test('are refused as by ZooKeeper if only ZooKeeper supports them, and get no answer if they do not exist', async () => {
    expect(await ask('dump')).toBe('dump is not executed because it is not in the whitelist.\n')
    expect(await ask('wchs')).toBe('wchs is not executed because it is not in the whitelist.\n')
    expect(await ask('abcd')).toBe('')
  })

  test('list each connection in the format that go-zookeeper reads', async () => {
    const client = await open()
    await client.create('/read-by-go', 'x')
    const lines = (await ask('cons')).split('\n').filter((line) => line !== '')
    await client.close()
    const read = lines.map((line) => GO_CONS.exec(line)?.groups)
    expect(read).toMatchObject([{ lop: 'CREA', lcxid: '0x1', to: '10000' }])
    const { lzxid, est, lresp, llat, minlat, maxlat } = read[0] as Record<string, string>
    expect(Number(lzxid)).toBeGreaterThan(2 ** 32)
    expect(Number(lresp)).toBeGreaterThanOrEqual(Number(est))
    expect(Number(maxlat)).toBeGreaterThanOrEqual(Math.max(Number(llat), Number(minlat)))
  })

  test('list clients, sessions and ephemeral znodes', async () => {
    const client = await open()
    await client.create('/e', 'x', { mode: 'ephemeral' })
    expect(await ask('cons')).toContain(`sid=0x${client.sessionId.toString(16)},`)
    expect(await ask('stat')).toMatch(/\n \/127\.0\.0\.1:\d+\[1]\(queued=0,recved=2,sent=2\)\n/)
    const figures = Object.fromEntries((await ask('mntr')).split('\n').map((line) => line.split('\t')))
    expect(figures).toMatchObject({ zk_server_state: 'standalone', zk_ephemerals_count: '1', zk_global_sessions: '1' })
    await client.close()
  })
})

test('a gateway of an ensemble rejects if its signal aborts the start, whether it has a log or not', async () => {
  const listen = { host: HOST, port: 0 }
  const signal = await SignalServer.start({ listen, firstStart: true })
  const urls = [`ws://${HOST}:${signal.address.port}`]
  const directory = join(data, 'member')
  const member = (create: 'always' | 'never') =>
    Gateway.start({
      listen,
      data: directory,
      ensemble: { name: 'pages', secret: new Uint8Array(32), signal: urls, create },
      abort: AbortSignal.abort(),
    })
  try {
    await expect(member('always')).rejects.toMatchObject({ code: 'Aborted' })
    expect(readdirSync(directory)).toContain('CURRENT')
    await expect(member('never')).rejects.toMatchObject({ code: 'Aborted' })
  } finally {
    await signal.close()
  }
})

test('the totals of packets and latencies include disconnected clients', async () => {
  const client = await open()
  await client.create('/counted', 'x')
  await client.close()
  const figures = async () => Object.fromEntries((await ask('mntr')).split('\n').map((line) => line.split('\t')))
  const before = await figures()
  expect(before).toMatchObject({ zk_num_alive_connections: '0', zk_outstanding_requests: '0' })
  expect(Number(before['zk_packets_received'])).toBeGreaterThanOrEqual(3)
  expect(Number(before['zk_avg_latency'])).toBeGreaterThan(0)
  expect(Number(before['zk_max_latency'])).toBeGreaterThanOrEqual(Number(before['zk_min_latency']))
  const other = await open()
  await other.close()
  expect(Number((await figures())['zk_packets_received'])).toBe(Number(before['zk_packets_received']) + 2)
  expect(await ask('srvr')).toMatch(/\nLatency min\/avg\/max: \d+\/\d+\.\d+\/\d+\n/)
})

describe('a client with invalid input', () => {
  test.each([
    ['that sends HTTP', 'GET / HTTP/1.1\r\n\r\n', true],
    ['that announces too large a packet', Buffer.from([0x7f, 0xff, 0xff, 0xff, 0]), true],
    ['whose first packet is no connect request', Buffer.from([0, 0, 0, 2, 1, 2]), true],
    ['that closes within a packet', Buffer.from([0, 0, 0, 40, 1]), false],
    ['that closes after a single byte', Buffer.from([0]), false],
  ])('%s loses its connection, and other clients are not affected', async (_, bytes, stays) => {
    const other = await open()
    expect(await ask(bytes, stays)).toBe('')
    expect((await other.exists('/'))?.version).toBe(0)
    await other.close()
  })
})

test('a gateway without an ensemble leaves /zookeeper/config empty, as a ZooKeeper server that runs alone', async () => {
  const client = await open()
  const { data: config, stat } = await client.getData('/zookeeper/config')
  expect([config, stat.dataLength, (await client.exists('/zookeeper/config'))?.dataLength]).toEqual([
    new Uint8Array(),
    0,
    0,
  ])
  await client.close()
})

test('the tree, sessions and ephemeral znodes survive a restart of the gateway', async () => {
  const port = gateway.address.port
  const client = await open()
  await client.create('/kept', 'x')
  await client.create('/mine', 'x', { mode: 'ephemeral' })
  const { sessionId } = client
  await gateway.close()
  expect(await gateway.ended).toBeNull()
  gateway = await Gateway.start({ listen: { host: HOST, port }, data })
  await client.connected()
  expect(client.sessionId).toBe(sessionId)
  expect((await client.exists('/mine'))?.ephemeralOwner).toBe(sessionId)
  expect(await client.exists('/kept')).not.toBeNull()
  await client.close()
})

test('a second gateway is refused on the same directory, and on the same port', async () => {
  await expect(start()).rejects.toMatchObject({ code: 'StorageFailed' })
  const elsewhere = mkdtempSync(join(tmpdir(), 'tabkeeper-gateway-'))
  const listen = { host: HOST, port: gateway.address.port }
  await expect(Gateway.start({ listen, data: elsewhere })).rejects.toThrow('EADDRINUSE')
  rmSync(elsewhere, { recursive: true, force: true })
})
