import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { WebSocket } from 'ws'
import { type ReplicaId, sessionToHex } from '../../../src/base/ids.ts'
import { Client } from '../../../src/client/client.ts'
import { findEnsemble } from '../../../src/member/find-ensemble.ts'
import { setUpNetworkSignaling } from '../../../src/member/network-signaling.ts'
import { Gateway } from '../../../src/node/gateway/gateway.ts'
import { nodeClock } from '../../../src/node/gateway/node-platform.ts'
import { connectTcp } from '../../../src/node/net/tcp-pipe.ts'
import { SignalServer } from '../../../src/node/signal/server.ts'
import type { TaskType } from '../../../src/task-model/task-types.ts'
import { TaskQueue } from '../../../src/tasks/task-queue.ts'

const HOST = '127.0.0.1'
const PATIENT = { timeout: 60_000 }

interface Tasks {
  readonly slow: TaskType<null, null>
}

test('a page that disconnects gracefully from a gateway returns its tasks without counting a crash', async () => {
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-goodbye-'))
  const listen = { host: HOST, port: 0 }
  const signal = await SignalServer.start({ listen, firstStart: true })
  const terms = { name: 'pages', secret: new Uint8Array(32), urls: [`ws://${HOST}:${signal.address.port}`] }
  const { name, secret, urls } = terms
  const gateway = await Gateway.start({ listen, data, ensemble: { name, secret, signal: urls, create: 'always' } })
  const clients: Client[] = []
  const open = async () => {
    const client = Client.connect(() => connectTcp(HOST, gateway.address.port), {
      clock: nodeClock,
      random: Math.random,
      sessionTimeout: 60_000,
    })
    clients.push(client)
    await client.connected()
    const random = (into: Uint8Array<ArrayBuffer>) => crypto.getRandomValues(into)
    const context = { client, clock: nodeClock, random, wallTime: () => Date.now() }
    return { client, queue: new TaskQueue<Tasks>(context, 'jobs') }
  }
  const setup = await setUpNetworkSignaling({
    ...terms,
    connect: (url) => new WebSocket(url),
    notice: () => undefined,
  })
  try {
    await expect.poll(async () => (await gateway.inspect()).serving, PATIENT).toBe(true)
    const [page, other] = [await open(), await open()]
    await page.queue.worker({ slow: () => new Promise<null>(() => undefined) })
    const task = await other.queue.add('slow', null)
    await expect.poll(async () => (await task.report()).state, PATIENT).toBe('running')

    const ensemble = await findEnsemble(setup, { ms: 10_000 })
    if (ensemble === null || ensemble === 'otherSecret') throw new Error('The gateway does not answer.')
    const from = 7 as ReplicaId
    await setup.signaling.join(setup.topic, () => undefined, from)
    const session = sessionToHex(page.client.sessionId)
    setup.signaling.send({ kind: 'sessionEnded', session, ensemble, from, incarnation: 1 })
    await expect.poll(async () => (await task.report()).state, PATIENT).toBe('waiting')
    expect((await task.report()).crashes).toBe(0)
  } finally {
    setup.end()
    await Promise.all(clients.map((client) => client.close()))
    await gateway.close()
    await signal.close()
    rmSync(data, { recursive: true, force: true })
  }
})
