// How keepers create and find an ensemble through signaling servers, including faulty ones.
// @module-tag full
import { once } from 'node:events'
import { expect, onTestFinished, test } from 'vitest'
import WebSocket from 'ws'
import type { Keeper, KeeperOpenOptions } from '../../../src/index.ts'
import { RUNS_ALONE } from '../../fixtures/alone.ts'
import { hostileServer } from './hostile-server.ts'
import { childrenOf, Device, SECRET, Server, settled } from './networked-devices.ts'
import { closedLater, device } from './node-devices.ts'

const withCode = (notices: readonly string[], code: string): readonly string[] =>
  notices.filter((one) => one.startsWith(code))

/** The faulty server relays no links, so this keeper uses WebRTC. */
const openDirect = (options: Partial<KeeperOpenOptions>, codes: string[] = []): Promise<Keeper> =>
  device({ secret: SECRET, onNotice: ({ code }) => void codes.push(code), ...options }, { webRtc: true })

test('a server that reads, alters, replays and swaps signals, and a stranger in the topic, learn and break nothing', async () => {
  const server = closedLater(await hostileServer())
  const secret = 'correct horse battery staple'
  const options = { ensemble: 'watched', signaling: [server.url], secret }
  const codes: string[] = []
  // The server repeats every earlier signal to each newcomer.
  const all = [await openDirect(options, codes), await openDirect(options), await openDirect(options)] as const
  const [a, b, c] = all
  await settled(all, 3)
  await a.create('/written', 'x')
  expect(await childrenOf(c, '/')).toContain('written')

  const { ensembleId, replica } = await a.inspect()
  for (const readable of [ensembleId, 'watched', secret, 'fingerprint', 'candidate', 'announce', 'incarnation'])
    expect(server.read.join('\n')).not.toContain(readable)
  expect(server.read.length).toBeGreaterThan(10)

  const standing = async () =>
    (await Promise.all(all.map((keeper) => keeper.inspect()))).map(({ role, leader, voters, links }) => ({
      role,
      leader,
      voters,
      links: links.length,
    }))
  await expect.poll(async () => (await standing()).map(({ links }) => links)).toEqual([2, 2, 2])
  const before = await standing()
  const stranger = new WebSocket(server.url)
  onTestFinished(() => stranger.close())
  await once(stranger, 'open')
  const me = { ensemble: ensembleId, from: 5, incarnation: 1 }
  for (const topic of server.topics)
    for (const signal of [
      { ...me, kind: 'announce' },
      { ...me, from: replica, incarnation: 99, kind: 'bye' },
      { ...me, to: replica, kind: 'signal', attempt: 1, data: { type: 'offer', sdp: 'v=0' } },
      { ...me, to: replica, kind: 'stepDown' },
      { kind: 'sealed', from: 5, to: null, box: btoa('x'.repeat(200)) },
    ])
      stranger.send(JSON.stringify({ type: 'publish', topic, signal }))
  await expect.poll(() => withCode(codes, 'BadPeer')).toHaveLength(1)
  await b.create('/still', 'x')
  expect(await childrenOf(c, '/')).toContain('still')
  expect(await standing()).toEqual(before)
})

test('two first keepers and two servers create one ensemble', async () => {
  const [one, two] = [await Server.start(), await Server.start()]
  const keepers = await Promise.all([
    device({ signaling: [one.url, two.url], secret: SECRET }),
    device({ signaling: [two.url, one.url], secret: SECRET }),
  ])
  const ids = await Promise.all(keepers.map(async (keeper) => (await keeper.inspect()).ensembleId))
  expect(new Set(ids).size).toBe(1)
  expect(one.health.granted + two.health.granted).toBe(1)
})

test('a keeper is gone before it uses its permission to create the ensemble: the next one creates it', async () => {
  const server = await Server.start({ founding: { youth: 0, lease: 6000 } })
  const first = await Device.at(server)
  // The permission is still on its way when the connection is cut: the poll and the relay share one
  // event loop, so the poll's shorter timer fires first on any machine.
  first.network.delay = 200
  const gone = new AbortController()
  const opening = first.open({ signal: gone.signal })
  await expect.poll(() => server.health.granted, { interval: 5 }).toBe(1)
  first.disconnect()
  gone.abort()
  await expect(opening).rejects.toMatchObject({ code: 'Aborted' })
  const began = performance.now()
  const next = await (await Device.at(server)).open()
  if (RUNS_ALONE) expect(performance.now() - began).toBeLessThan(20_000)
  await next.create('/created')
  expect(server.health.granted).toBe(2)
})

test('without a server that permits creating the ensemble, a keeper reports that and waits; `always` creates one', async () => {
  const signaling = [closedLater(await hostileServer({ founds: false })).url]
  const codes: string[] = []
  const waiting = openDirect({ signaling }, codes)
  await expect.poll(() => withCode(codes, 'FounderNeeded')).toHaveLength(1)
  const creator = await openDirect({ signaling, create: 'always' })
  await settled([await waiting, creator], 1)
})
