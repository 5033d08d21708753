// @module-tag full
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { Client } from '../../../src/client/client.ts'
import { nodeClock } from '../../../src/node/gateway/node-platform.ts'
import { connectTcp } from '../../../src/node/net/tcp-pipe.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { RUNS_ALONE } from '../../fixtures/alone.ts'
import { GatewayProcess, WITHOUT_WEBRTC } from './gateway-process.ts'

test('a member downloads the data over a slow network without starting over', async () => {
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-slow-'))
  const signal = await SignalServer.start({
    listen: { host: '127.0.0.1', port: 0 },
    founding: { youth: 0 },
    linkBytesPerSecond: 100_000,
  })
  const start = async (name: string, ...more: readonly string[]) => {
    const args = ['--ensemble', 'pages', '--signal', `ws://127.0.0.1:${signal.address.port}`, ...more]
    const env = { TABKEEPER_SECRET: 'three words here', ...WITHOUT_WEBRTC }
    const gateway = new GatewayProcess(['--data', join(data, name), ...args], env)
    const port = Number(await gateway.waitFor(/clients at 127\.0\.0\.1:(\d+)/))
    return {
      gateway,
      client: Client.connect(() => connectTcp('127.0.0.1', port), { clock: nodeClock, random: Math.random }),
    }
  }
  const first = await start('first', '--create', 'always')
  // At this speed they take 10 s.
  for (let i = 0; i < 10; i++) await first.client.create(`/part${i}`, new Uint8Array(100_000).fill(i))
  const second = await start('second')
  const began = performance.now()
  await second.client.connected()
  await second.client.sync('/')
  expect((await second.client.getData('/part9')).data).toHaveLength(100_000)
  // An attempt that is given up after 5 s, and then after 8 s, would make it 23 s at least.
  if (RUNS_ALONE) expect(performance.now() - began).toBeLessThan(20_000)

  for (const { gateway, client } of [second, first]) {
    await client.close()
    gateway.kill('SIGTERM')
    await gateway.exit
  }
  await signal.close()
  rmSync(data, { recursive: true, force: true })
})
