import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { APPEND } from '../../../src/base/server-log-protocol.ts'
import { routeOf } from '../../../src/node/index.ts'
import { blocksOf } from '../../fixtures/documents.ts'
import { Client, hex, type Message, SNAPSHOT } from './client.ts'
import { WorkerdHost } from './workerd.ts'

const origin = 'https://app.example.org'
const host = new WorkerdHost('test/integration/servers/users-worker.ts')
beforeAll(() =>
  host.start(
    ...['--origin', `${origin}/, https://other.example`, '--token', 'open', '--keep-days', '30'],
    ...['--ice', 'turn:own.invalid', '--turn-secret', 'a-secret'],
    ...['--connections-per-address', '5', '--connections-per-minute', '60', '--messages-per-second', '5'],
  ),
)
afterAll(() => host.end())

const urlOf = (user: string, token = 'open'): string => `${host.url}?token=${token}&user=${user}`
const page = async (user: string): Promise<Client> => Client.to(urlOf(user), await routeOf(user), { origin })
const log = async (user: string) => Client.log(urlOf(user), await routeOf(user))
const call = async (path: string): Promise<unknown> => (await fetch(host.url.replace('ws', 'http') + path)).json()
const refusal = async (url: string, route: string | null): Promise<Message> =>
  (await Client.to(url, route, { origin })).next()

test('the Worker of the guide is the example, which the other tests run', () => {
  const example = readFileSync(new URL('../../../examples/cloudflare/worker.ts', import.meta.url), 'utf8')
  expect(blocksOf('test/integration/servers/cloudflare.test.ts', 'docs/reference/hosting.md', 1)).toEqual([example])
})

test('the Worker refuses other origins, and tells pages why it refuses them', async () => {
  const route = await routeOf('ann')
  const stranger = await Client.to(urlOf('ann'), route, { origin: 'https://evil.example' })
  expect(await stranger.next()).toMatchObject({ code: 1013, reason: expect.stringContaining('origin') })
  await expect.poll(() => host.output).toContain('https://evil.example')
  await expect(Client.to(urlOf('ann', 'wrong'), route)).rejects.toThrow('401')
  for (const url of [urlOf('ann', 'wrong'), urlOf('eve')])
    expect(await refusal(url, route)).toMatchObject({ code: 1013, reason: expect.stringContaining('not authorized') })
  expect(await refusal(urlOf('ann'), null)).toMatchObject({ code: 1013, reason: expect.stringContaining('reload') })
})

test.each(['token', 'origin'])('the Worker serves nobody if its %s is set but empty', async (flag) => {
  const unprotected = new WorkerdHost()
  onTestFinished(() => unprotected.end())
  await unprotected.start(`--${flag}`, '')
  await expect(Client.to(unprotected.url, await routeOf('ann'))).rejects.toThrow('500')
  const health = await fetch(`${unprotected.url.replace('ws', 'http')}health`)
  expect(await health.text()).toContain(`TABKEEPER_${flag.toUpperCase()} is empty`)
})

test('an object limits connections, sizes, rates and bytes', async () => {
  const [large, fast] = await Promise.all([page('bob'), page('bob'), page('bob'), page('bob'), page('bob')])
  expect(await (await page('bob')).next()).toMatchObject({
    code: 1013,
    reason: 'too many connections from its address',
  })
  expect(await large.ask({ type: 'publish', topic: 't', data: 'x'.repeat(70_000) })).toMatchObject({ code: 1009 })
  for (let i = 0; i < 80; i++) fast.say({ type: 'publish', topic: 't' })
  expect(await fast.next()).toMatchObject({ code: 1008 })
  const writer = await log('bob')
  expect(await writer.append(SNAPSHOT)).toMatchObject({ type: 'stored' })
  expect(await writer.append(APPEND, randomBytes(1000))).toMatchObject({ reason: 'full' })
})

test('subscriptions and open logs survive the hibernation of their object', async () => {
  const [a, b, writer] = await Promise.all([page('cyd'), page('cyd'), log('cyd')])
  const topics = Array.from({ length: 20 }, () => `${hex()}/123456789012345`)
  a.say({ type: 'subscribe', topics })
  await writer.append(SNAPSHOT)
  const before = await call('alarm?user=cyd&days=0')
  for (let i = 0; i < 4; i++) {
    await sleep(3000)
    expect(await a.ask({ type: 'ping', links: true })).toMatchObject({ keeps: true })
  }
  const stored = await writer.append()
  expect(stored).toMatchObject({ type: 'stored', next: 2 })
  // The object has forgotten when the lease was last used.
  expect(stored).not.toHaveProperty('idle')
  b.say({ type: 'publish', topic: topics[19] })
  expect(await a.next()).toMatchObject({ type: 'publish' })
  expect(await call('alarm?user=cyd&days=0')).not.toBe(before)
})

test('logs are deleted on request, and when no page has visited them', async () => {
  for (const user of ['dan', 'eve']) {
    const writer = await log(user)
    await writer.append(SNAPSHOT)
    await writer.close()
  }
  expect([await call('delete?user=dan'), await call('delete?user=dan')]).toEqual([1, 0])
  await call('alarm?user=eve&days=29')
  const visitor = await log('eve')
  expect(visitor.kept).toMatchObject({ next: 1 })
  await visitor.close()
  await call('alarm?user=eve&days=70')
  for (const user of ['dan', 'eve']) expect(await (await log(user)).append(SNAPSHOT)).toMatchObject({ next: 1 })
})

test('a visit causes three alarms, also right after a deletion', async () => {
  const route = await routeOf('fay')
  for (const isDeleted of [true, false]) {
    const writer = await log('fay')
    await writer.append(SNAPSHOT)
    await writer.close()
    if (isDeleted) await call('delete?user=fay')
  }
  await (await page('fay')).ask({ type: 'founded', topic: route, ensemble: route })
  // The record that the ensemble exists expires first, and then the log.
  expect(await call('alarm?user=fay&days=all')).toEqual([1, expect.closeTo(8, -1), expect.closeTo(31, -1)])
  expect((await log('fay')).kept).toMatchObject({ next: 0 })
})

test('a page gets the ICE servers of the variables and the function, and reconnects for new ones', async () => {
  const one = await page('gus')
  expect((await one.ask({ type: 'ice' }))['iceServers']).toEqual([
    {
      urls: ['turn:own.invalid'],
      username: expect.stringMatching(/^\d+:/),
      credential: expect.stringMatching(/^.{27}=$/),
    },
    { urls: ['turn:turn.invalid'], username: await routeOf('gus'), credential: 'fetched' },
  ])
  expect(await one.ask({ type: 'ice' })).toMatchObject({ type: 'closed', code: 1000 })
})

test('an address may open only so many connections a minute, whatever their routes', async () => {
  const attempts = Array.from({ length: 70 }, () => refusal(urlOf('nobody'), hex()))
  expect((await Promise.all(attempts)).map(({ reason }) => reason)).toContainEqual(expect.stringContaining('a minute'))
})
