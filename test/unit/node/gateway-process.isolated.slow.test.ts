import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { nodeClock } from '../../../src/node/gateway/node-platform.ts'
import { connectTcp } from '../../../src/node/net/tcp-pipe.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { RUNS_ALONE } from '../../fixtures/alone.ts'
import { GatewayProcess, WITHOUT_WEBRTC } from './gateway-process.ts'

const HERE = { host: '127.0.0.1', port: 0 }
const SECRET = { TABKEEPER_SECRET: 'open sesame' }
let data: string
let signal: SignalServer
let gateway: GatewayProcess | undefined

const startSignal = (port = 0) => SignalServer.start({ listen: { ...HERE, port }, founding: { youth: 0 } })
const ensemble = () => ['--data', data, '--ensemble', 'pages', '--signal', `ws://127.0.0.1:${signal.address.port}`]
const connections = () => expect.poll(() => signal.health.connections)

beforeEach(async () => {
  data = mkdtempSync(join(tmpdir(), 'tabkeeper-gateway-'))
  signal = await startSignal()
})
afterEach(async () => {
  gateway?.kill('SIGKILL')
  await gateway?.exit
  gateway = undefined
  await signal.close()
  rmSync(data, { recursive: true, force: true })
})

test('a gateway that leads an ensemble of pages ends promptly on SIGTERM', async () => {
  gateway = new GatewayProcess([...ensemble(), '--create', 'always'], SECRET)
  await gateway.waitFor(/serving ZooKeeper clients/)
  const asked = performance.now()
  gateway.kill('SIGTERM')
  expect(await gateway.exit).toEqual([0, null])
  // It took a minute while the gateway forgot to end its dispatcher.
  if (RUNS_ALONE) expect(performance.now() - asked).toBeLessThan(15_000)
})

test('a gateway survives a signaling server that is unreachable, restarts or ends', { tags: 'full' }, async () => {
  const { port } = signal.address
  await signal.close()
  gateway = new GatewayProcess([...ensemble(), '--create', 'always'], SECRET)
  await gateway.waitFor(/serving ZooKeeper clients/)
  await gateway.waitFor(/LinkFailed: no signaling server at ws:.*ECONNREFUSED/)
  signal = await startSignal(port)
  await connections().toBe(1)
  await signal.close()
  await new Promise((resolve) => setTimeout(resolve, 1500))
  signal = await startSignal(port)
  await connections().toBe(1)
})

test('a gateway whose disk is full exits and reports why, instead of continuing without a log', async () => {
  gateway = new GatewayProcess(['--data', data], {}, 2000)
  const port = Number(await gateway.waitFor(/clients at 127\.0\.0\.1:(\d+)/))
  const client = Client.connect(() => connectTcp(HERE.host, port), { clock: nodeClock, random: Math.random })
  await client.connected()
  const written = (async () => {
    for (let i = 0; i < 15; i++) await client.create(`/much-${i}`, new Uint8Array(200_000))
  })().catch(() => undefined)
  expect(await gateway.exit).toEqual([1, null])
  expect(gateway.output).toContain('the log could not be written')
  await client.close()
  await written
})

test('a gateway that waits for members ends without an error on SIGTERM', async () => {
  gateway = new GatewayProcess(ensemble(), SECRET)
  await gateway.waitFor(/FounderNeeded: .*--create always/)
  gateway.kill('SIGTERM')
  expect(await gateway.exit).toEqual([0, null])
  expect(gateway.output).not.toContain('Aborted')
})

test('gateways without WebRTC are linked through the signaling server', { tags: 'full' }, async () => {
  const env = { ...SECRET, ...WITHOUT_WEBRTC }
  const founder = new GatewayProcess(
    ['--data', join(data, 'founder'), ...ensemble().slice(2), '--create', 'always'],
    env,
  )
  try {
    await founder.waitFor(/node-datachannel is not installed: the signaling server carries the links/)
    const first = Number(await founder.waitFor(/clients at 127\.0\.0\.1:(\d+)/))
    gateway = new GatewayProcess(['--data', join(data, 'second'), ...ensemble().slice(2)], env)
    const second = Number(await gateway.waitFor(/clients at 127\.0\.0\.1:(\d+)/))
    const [a, b] = [first, second].map((port) =>
      Client.connect(() => connectTcp(HERE.host, port), { clock: nodeClock, random: Math.random }),
    ) as [Client, Client]
    await a.create('/large', new Uint8Array(900_000).fill(7))
    await b.sync('/')
    expect((await b.getData('/large')).data).toEqual(new Uint8Array(900_000).fill(7))
    expect(signal.health.links).toBe(1)
    await Promise.all([a.close(), b.close()])
  } finally {
    founder.kill('SIGKILL')
    await founder.exit
  }
})

test('gateways can use a secret that consists of bytes, by the command and by the library', {
  tags: 'full',
}, async () => {
  const secret = randomBytes(32)
  const founder = await Gateway.start({
    listen: HERE,
    data: join(data, 'founder'),
    ensemble: { name: 'pages', secret, signal: [`ws://127.0.0.1:${signal.address.port}`], create: 'always' },
  })
  try {
    gateway = new GatewayProcess(ensemble(), { TABKEEPER_SECRET_BYTES: secret.toString('base64') })
    await gateway.waitFor(/serving ZooKeeper clients/)
  } finally {
    await founder.close()
  }
})
