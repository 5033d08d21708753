// The stores and processes of recent releases, with today's.

import { randomBytes } from 'node:crypto'
import { chmodSync } from 'node:fs'
import { describe, expect, onTestFinished, test } from 'vitest'
import { APPEND } from '../../../src/base/server-log-protocol.ts'
import { CLI } from '../../fixtures/prebuilt.ts'
import { builtFile, cliOf, HAS_HISTORY } from '../../fixtures/releases/built.ts'
import { exampleOf } from '../../fixtures/releases/examples.ts'
import { RELEASES } from '../../fixtures/releases/releases.ts'
import { Client, hex, SNAPSHOT } from './client.ts'
import { healthAt, LevelHost, PostgresHost } from './hosts.ts'
import { startNginx } from './nginx.ts'
import { tabkeeper } from './process.ts'
import { WorkerdHost } from './workerd.ts'

const ask = async (url: string, route: string, message: object) => (await Client.to(url, route)).ask(message)
/** Servers announce ICE servers since 0.5, which distinguishes them from those of 0.4. */
const announcesIce = async (url: string): Promise<boolean> =>
  'ice' in (await ask(url, hex(), { type: 'ping', links: true }))

// Release 0.4 was the first with all three stores.
describe.skipIf(!HAS_HISTORY).each(RELEASES.slice(RELEASES.indexOf('0.4')))('release %s', (release) => {
  const releasedCli = (): string[] => [cliOf(release)]
  const hasIce = release !== '0.4'

  test.each([
    ['a folder', () => new LevelHost(releasedCli())],
    ['a database', () => new PostgresHost(1, releasedCli())],
    ['a Durable Object', () => new WorkerdHost(undefined, builtFile(release, 'cloudflare.js'))],
  ])('%s that it has written opens whole', async (_, make) => {
    const host = make()
    onTestFinished(() => host.end())
    await host.start('--first-start')
    const { url } = host
    const [topic, retired] = [hex(), hex()]
    const blocks = Array.from({ length: 20 }, (_, i) => randomBytes(100 + 3000 * i))
    await ask(url, topic, { type: 'founded', topic, ensemble: topic })
    const writer = await Client.log(url, topic)
    for (const [i, block] of blocks.entries()) await writer.append(i === 0 ? SNAPSHOT : APPEND, block)
    await ask(url, topic, { type: 'retire', topic: retired, next: `${topic}/${topic}` })
    const { kept } = await Client.log(url, topic)
    expect(await announcesIce(url)).toBe(hasIce)
    await host.kill()

    if (host instanceof WorkerdHost) host.library = 'src/cloudflare/index.ts'
    else host.cli = CLI
    await host.start()
    const reader = await Client.log(url, topic)
    expect([await announcesIce(url), reader.kept]).toEqual([true, kept])
    expect(Buffer.concat(await reader.read()).equals(Buffer.concat(blocks))).toBe(true)
    reader.end = writer.end
    expect(await reader.append()).toMatchObject({ type: 'stored', next: 21 })
    expect(await ask(url, topic, { type: 'found', topic, claim: hex() })).toMatchObject({ reason: 'founded' })
    expect((await Client.log(url, topic, retired)).kept).toMatchObject({ reason: 'retired' })
  })

  test('one of its processes and a new one share a database', async () => {
    const host = new PostgresHost(2, releasedCli())
    onTestFinished(() => host.end())
    await host.start('--first-start')
    await host.programs[1]?.stop('SIGTERM')
    host.cli = CLI
    await host.startOne(1)
    const atBoth = <T>(act: (url: string) => Promise<T>): Promise<T[]> => Promise.all(host.urls.map(act))
    expect(await atBoth(announcesIce)).toEqual([hasIce, true])
    const topic = hex()
    const pages = await atBoth((url) => Client.to(url, topic))
    for (const page of pages) page.say({ type: 'subscribe', topics: [topic] })
    const verdicts = await Promise.all(pages.map((page) => page.ask({ type: 'found', topic, claim: hex() })))
    expect(verdicts.map(({ type }) => type).sort()).toEqual(['deny', 'grant'])
    for (const [i, page] of pages.entries()) {
      const message = { type: 'publish', topic, signal: 'x'.repeat(20_000) }
      page.say(message)
      expect(await pages[1 - i]?.next()).toEqual(message)
    }
    let { end } = pages[0] as Client
    for (let round = 0; round < 10; round++) {
      const writers = await atBoth(async (url) => Object.assign(await Client.log(url, topic), { end }))
      const answers = await Promise.all(writers.map((one) => one.append(round === 0 ? SNAPSHOT : APPEND)))
      const winners = writers.filter((_, i) => answers[i]?.type === 'stored')
      expect(winners).toHaveLength(1)
      end = (winners[0] as Client).end
    }
    const [old, today] = await atBoth(async (url) => (await Client.log(url, topic)).read())
    expect([old?.length, today]).toEqual([10, old])
    expect(await atBoth(healthAt)).toMatchObject([{ status: 'ok' }, { status: 'ok' }])
  })
})

test('the commands, the unit, the image and the nginx configuration of the guide of 0.4 still serve pages', async () => {
  const host = new LevelHost()
  onTestFinished(() => host.end())
  /** Returns the words after `start` in a block of the guide, with a temporary folder and any port. */
  const words = (block: number, start: string): string[] =>
    (new RegExp(`${start}(.*)`).exec(exampleOf(`0.4 hosting.md ${block}`))?.[1] ?? '')
      .replace(/\S*:8787/, '127.0.0.1:0')
      .replace('8787', '0')
      .replace(/\.?\/kept|\/var\/lib\/tabkeeper/, host.keep)
      .split(' ')
  expect(await tabkeeper(words(1, 'tabkeeper (?=init)')).ended).toBe(0)
  for (const [args = [], variables = []] of [
    [words(1, 'tabkeeper (?=signal)')],
    [words(2, 'cli.js '), words(2, 'Environment=')],
    [JSON.parse(words(3, 'CMD ').join('')) as string[], words(3, 'ENV ')],
  ]) {
    const server = await tabkeeper(args, Object.fromEntries(variables.map((one) => one.split('=')))).prints(/ws:\S+\n/)
    const nginx = await startNginx(
      [Number(/ws:\S+:(\d+)/.exec(server.output)?.[1])],
      'hash',
      exampleOf('0.4 hosting.md 4'),
    )
    try {
      expect(await (await Client.log(nginx.url, hex())).append(SNAPSHOT)).toMatchObject({ type: 'stored' })
      // Only the image listens at a public address here, and none of them has STUN.
      expect(server.output.includes('--stun 3478')).toBe(variables.includes('PORT=0'))
    } finally {
      await Promise.all([server.stop(), nginx.end()])
    }
  }
})

test('the image of the guides of 0.5 and 0.6 still serves pages, from a folder that others can read', async () => {
  const host = new LevelHost()
  onTestFinished(() => host.end())
  const image = exampleOf('0.6 hosting.md 3')
  expect(exampleOf('0.5 hosting.md 3')).toBe(image)
  const lineOf = (start: string): string => new RegExp(`^${start} (.*)`, 'm').exec(image)?.[1] ?? ''
  const local = lineOf('ENV').replace('8787', '0').replace('3478', '127.0.0.1:0').replace('/kept', host.keep)
  const variables = Object.fromEntries(local.split(' ').map((one) => one.split('=')))
  chmodSync(host.keep, 0o755)
  expect(await tabkeeper(['init'], variables).ended).toBe(0)
  const server = await tabkeeper(JSON.parse(lineOf('CMD')), variables).prints(/ws:\S+\n/)
  onTestFinished(async () => void (await server.stop()))
  const url = `ws://127.0.0.1:${/ws:\S+:(\d+)/.exec(server.output)?.[1]}/`
  expect(await (await Client.log(url, hex())).append(SNAPSHOT)).toMatchObject({ type: 'stored' })
})

test('the nginx configuration of the guides of 0.5 to 0.7 still serves pages', async () => {
  const host = new LevelHost()
  onTestFinished(() => host.end())
  await host.start('--first-start')
  const nginx = await startNginx([Number(new URL(host.url).port)], 'hash', exampleOf('0.7 hosting.md 4'))
  onTestFinished(async () => void (await nginx.end()))
  expect(await (await Client.log(nginx.url, hex())).append(SNAPSHOT)).toMatchObject({ type: 'stored' })
})
