// @module-tag full
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { Client } from '../../../src/client/client.ts'
import { Gateway, type GatewayOptions } from '../../../src/node/gateway/gateway.ts'
import { nodeClock } from '../../../src/node/gateway/node-platform.ts'
import { openLevelLog } from '../../../src/node/leveldb/txn-log.ts'
import { connectTcp } from '../../../src/node/net/tcp-pipe.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import { bootstrapLog } from '../../../src/replica/bootstrap.ts'
import { encodeConfig } from '../../../src/zab/membership.ts'

const HERE = { host: '127.0.0.1', port: 0 }
const ENSEMBLE = 'e'.repeat(32) as EnsembleId
const SELF = 1 as ReplicaId
let data: string
let signal: SignalServer

beforeEach(async () => {
  data = mkdtempSync(join(tmpdir(), 'tabkeeper-gateway-'))
  signal = await SignalServer.start({ listen: HERE })
})
afterEach(async () => {
  await signal.close()
  rmSync(data, { recursive: true, force: true })
})

/** Makes the log of a gateway that was a voter together with two pages. */
async function leaveMembersLog(): Promise<void> {
  const voters = [SELF, 2 as ReplicaId, 3 as ReplicaId]
  const config = encodeConfig({ ensemble: ENSEMBLE, voters, oldVoters: null })
  const entries = bootstrapLog(ENSEMBLE, SELF).map((entry) =>
    entry.kind === 'config' ? { ...entry, bytes: config } : entry,
  )
  const { log } = await openLevelLog(data, { newIdentity: () => ({ ensemble: ENSEMBLE, replica: SELF, entries }) })
  await log.close()
}

const ensemble = (): GatewayOptions['ensemble'] & object => ({
  name: 'pages',
  secret: 'open sesame',
  signal: [`ws://127.0.0.1:${signal.address.port}`],
  create: 'always',
})

test('the directory of a member is refused without `ensemble`, because the gateway would wait forever', async () => {
  await leaveMembersLog()
  const started = Gateway.start({ listen: HERE, data })
  await expect(started).rejects.toMatchObject({ code: 'BadArguments', path: 'ensemble' })
  // The refused gateway has released the directory.
  const notices: string[] = []
  const gateway = await Gateway.start({
    listen: HERE,
    data,
    ensemble: ensemble(),
    notice: (text) => notices.push(text),
  })
  try {
    await expect.poll(() => notices).toContainEqual(expect.stringMatching(/^NoQuorum: /))
  } finally {
    await gateway.close()
  }
})

test('a member lists its voters at /zookeeper/config, and a gateway without an ensemble lists none', async () => {
  const config = async (options: Partial<GatewayOptions>): Promise<string> => {
    const gateway = await Gateway.start({ listen: HERE, data, ...options })
    const client = Client.connect(() => connectTcp(HERE.host, gateway.address.port), {
      clock: nodeClock,
      random: Math.random,
    })
    try {
      const path = '/zookeeper/config'
      const [one, { data: text }] = await Promise.all([
        client.multiRead([{ op: 'getData', path }]),
        client.getData(path),
      ])
      expect(one).toMatchObject([{ op: 'getData', data: text }])
      return Buffer.from(text ?? []).toString()
    } finally {
      await client.close()
      await gateway.close()
    }
  }
  expect(await config({ ensemble: ensemble() })).toMatch(/^server\.\d+=0\.0\.0\.0:1:2:participant\nversion=1$/)
  expect(await config({})).toBe('')
})

test('the directory of a member records its secret, and opens with no other', async () => {
  const first = await Gateway.start({ listen: HERE, data, ensemble: ensemble() })
  await first.close()
  const other = Gateway.start({ listen: HERE, data, ensemble: { ...ensemble(), secret: 'open sesam' } })
  await expect(other).rejects.toMatchObject({ code: 'WrongSecret', message: expect.stringContaining(data) })
  const again = await Gateway.start({ listen: HERE, data, ensemble: ensemble() })
  await again.close()
})

test.each([
  ['an ICE address that WebRTC refuses', { iceServers: [{ urls: 'stun:[::1]:3478' }] }, {}, 'iceServers'],
  ['a secret of too few bytes', { secret: new Uint8Array(15) }, {}, 'secret'],
  ['quotas that only this gateway would enforce', {}, { enforceQuota: true }, 'enforceQuota'],
])('%s is refused at the start with an error that names the option', async (_, about, more, path) => {
  const started = Gateway.start({ listen: HERE, data, ensemble: { ...ensemble(), ...about }, ...more })
  await expect(started).rejects.toMatchObject({ code: 'BadArguments', path })
})
