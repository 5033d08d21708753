import { afterAll, beforeAll, expect, test } from 'vitest'
import { WebSocket } from 'ws'
import type { EnsembleId, ReplicaId } from '../../../src/base/ids.ts'
import { InProcessMember } from '../../../src/member/in-process-member.ts'
import { setUpNetworkSignaling } from '../../../src/member/network-signaling.ts'
import type { RunningReplica } from '../../../src/replica/api.ts'
import { FakeReplica } from '../../unit/member/fake-replica.ts'
import { Client, hex, SNAPSHOT } from './client.ts'
import { healthAt, PostgresHost } from './hosts.ts'

const host = new PostgresHost(3)
beforeAll(() => host.start('--first-start'))
afterAll(() => host.end())

const statuses = async (): Promise<string[]> => (await Promise.all(host.urls.map(healthAt))).map(({ status }) => status)

/** A member without WebRTC, so that the server must carry its links. */
async function join(name: string, id: number, url: string) {
  const [notices, links] = [[] as string[], [] as unknown[]]
  const notice = (message: string): void => void notices.push(message)
  const setup = await setUpNetworkSignaling({
    ...{ name, secret: new Uint8Array(32), urls: [url], connect: (address) => new WebSocket(address) },
    notice: (_, message) => notice(message),
  })
  const replica = { linkOpened: (link: unknown) => links.push(link), peerGone: () => undefined }
  const recovered = { ensemble: 'a'.repeat(32) as EnsembleId, replica: id as ReplicaId, incarnation: 1 }
  const about = { recovered, browser: `node-${id}`, files: null, serverLog: { api: new FakeReplica() } }
  const member = new InProcessMember(
    {
      setup,
      ...about,
      saidGoodbye: () => undefined,
      openConnection: null,
      iceServers: [],
      notice: ({ code, message }) => notice(`${code}: ${message}`),
    },
    replica as unknown as RunningReplica,
  )
  await member.join()
  return { notices, links, leave: () => member.leave() }
}

test('links are carried behind the balancer of the guide, which spreads ensembles over the processes', async () => {
  const balancer = await host.balancer('hash')
  const names = Array.from({ length: 12 }, hex)
  const members = await Promise.all(names.flatMap((name) => [1, 2].map((id) => join(name, id, balancer.url))))
  try {
    await expect.poll(() => members.map(({ links }) => links.length)).toEqual(members.map(() => 1))
    expect(members.flatMap(({ notices }) => notices)).toEqual([])
    const carried = (await Promise.all(host.urls.map(healthAt))).map(({ links }) => links)
    expect([carried.reduce((a, b) => a + b), Math.max(...carried) < 12]).toEqual([12, true])
  } finally {
    for (const { leave } of members) leave()
    await balancer.end()
  }
})

test('members and the operator learn why a link fails whose ends reach different processes', async () => {
  const name = hex()
  const members = await Promise.all([1, 2].map((id) => join(name, id, host.urls[id] as string)))
  try {
    for (const { notices } of members) await expect.poll(() => notices.join()).toContain('must hash the route')
    expect(host.output).toContain('hash $arg_route')
  } finally {
    for (const { leave } of members) leave()
  }
})

test('the processes are unhealthy and let their pages go while the database is away, and recover by themselves', async () => {
  const topic = hex()
  const page = await Client.to(host.url, topic)
  const writer = await Client.log(host.url, topic)
  await writer.append(SNAPSHOT)
  await host.database.crash()
  expect((await writer.hold()).type).toMatch(/refused|closed/)
  expect(await page.next()).toMatchObject({ type: 'closed', code: 1001 })
  for (const url of host.urls)
    await expect.poll(() => Client.to(url, topic).catch(String)).toEqual(expect.stringContaining('503'))
  await expect.poll(statuses).toEqual(['failing', 'failing', 'failing'])
  await host.programs[2]?.stop()
  const starting = host.startOne(2)
  await host.programs[2]?.prints(/tried again/)
  await host.database.start()
  await starting
  await expect.poll(statuses).toEqual(['ok', 'ok', 'ok'])
  const [a, b] = (await Promise.all(host.urls.map((url) => Client.to(url, topic)))) as [Client, Client]
  b.say({ type: 'subscribe', topics: [topic] })
  await b.ask({ type: 'ping' })
  expect(await a.ask({ type: 'found', topic, claim: hex() })).toMatchObject({ type: 'grant' })
  a.say({ type: 'publish', topic })
  expect(await b.next()).toEqual({ type: 'publish', topic })
  expect(await (await Client.log(host.urls[2] as string, topic)).read()).toHaveLength(1)
  expect(host.output).not.toContain('a-password')
})

test('a write is durable before it is confirmed, also in a database without synchronous_commit', async () => {
  await host.kill()
  await host.database.query('ALTER DATABASE postgres SET synchronous_commit = off')
  await host.database.query("ALTER SYSTEM SET wal_writer_delay = '10s'")
  await host.database.query('SELECT pg_reload_conf()')
  await host.start()
  const topic = hex()
  const writer = await Client.log(host.url, topic)
  await writer.append(SNAPSHOT)
  for (let i = 0; i < 5; i++) await writer.append()
  await host.database.crash()
  await host.database.start()
  await expect.poll(statuses).toEqual(['ok', 'ok', 'ok'])
  expect(await host.database.query(`SELECT 1 FROM tabkeeper WHERE key LIKE 'block/${topic}%'`)).toHaveLength(6)
  expect(await Promise.all(host.programs.map((program) => program.stop('SIGTERM')))).toEqual([0, 0, 0])
})
