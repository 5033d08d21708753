import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Client } from '../../src/client/client.ts'
import { Gateway } from '../../src/node/gateway/gateway.ts'
import { SignalServer } from '../../src/node/signal/server.ts'
import { connected, overTcp } from '../integration/zookeeper/clients.ts'
import { GatewayProcess, WITHOUT_WEBRTC } from '../unit/node/gateway-process.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, inspect, open } from './in-page.ts'

const HERE = { host: '127.0.0.1', port: 0 }

test('a gateway is a member among pages, serves their tree over TCP, and keeps it when the last page is closed', {
  tag: ['@story', '@gate'],
}, async ({ tabs }) => {
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-gateway-'))
  const signal = await SignalServer.start({ listen: HERE, founding: { youth: 0 } })
  const url = `ws://127.0.0.1:${signal.address.port}`
  const notices: string[] = []
  const start = () =>
    Gateway.start({
      listen: HERE,
      data,
      ensemble: { name: 'shared', secret: 'open sesame', signal: [url] },
      notice: (message) => notices.push(message),
    })
  let gateway: Gateway | null = null
  let client: Client | null = null
  try {
    const pages = await tabs(2)
    for (const page of pages) await open(page, 'shared', { signaling: [url], secret: 'open sesame', create: 'auto' })
    gateway = await start()
    // The tabs of one browser may close all at once, so they hold no majority: the gateway votes
    // alone.
    await expect.poll(async () => (await gateway?.inspect())?.role).toBe('leading')
    client = await connected(overTcp(gateway.address.port))
    await pages[0]?.evaluate(() => window.keeper.create('/of-a-page', 'x', { mode: 'ephemeral' }).then(() => undefined))
    await client.sync('/')
    expect(await client.exists('/of-a-page')).not.toBeNull()
    const told = new Promise((resolve) => client?.exists('/of-a-page', { watch: ({ type }) => resolve(type) }))
    await client.create('/over-tcp', 'y')
    for (const page of pages) expect(await childrenOf(page, '/')).toContain('over-tcp')

    await pages[0]?.close()
    expect(await told).toBe('NodeDeleted')
    await pages[1]?.close()
    await client.create('/alone', 'z')

    // The gateway starts again with its data, and so do the pages.
    await client.close()
    await gateway.close()
    gateway = await start()
    const [again] = await tabs(1)
    if (again === undefined) throw new Error('no tab')
    await open(again, 'shared', { signaling: [url], secret: 'open sesame' })
    expect(await childrenOf(again, '/')).toEqual(expect.arrayContaining(['alone', 'over-tcp']))
    expect((await inspect(again)).leader).toBe((await gateway.inspect()).leader)
    // Before the signaling server ends: the page would report that it cannot be reached.
    await again.close()
  } catch (error) {
    console.log(notices.join('\n'))
    throw error
  } finally {
    await client?.close().catch(() => undefined)
    await gateway?.close()
    await signal.close()
    rmSync(data, { recursive: true, force: true })
  }
})

test('a gateway without WebRTC is linked to pages through the signaling server, and keeps everything', async ({
  browsers,
}) => {
  const data = mkdtempSync(join(tmpdir(), 'tabkeeper-gateway-'))
  const signal = await SignalServer.start({ listen: HERE, founding: { youth: 0 } })
  const url = `ws://127.0.0.1:${signal.address.port}`
  const options = { signaling: [url], secret: 'open sesame' }
  const gateway = new GatewayProcess(['--data', data, '--ensemble', 'shared', '--signal', url], {
    TABKEEPER_SECRET: 'open sesame',
    ...WITHOUT_WEBRTC,
  })
  try {
    const [first, second] = (await browsers(2)) as [Page, Page]
    await open(first, 'shared', { ...options, create: 'auto' })
    const port = Number(await gateway.waitFor(/clients at 127\.0\.0\.1:(\d+)/))
    const client = await connected(overTcp(port))
    await first.evaluate(() => window.keeper.create('/of-the-first', 'x').then(() => undefined))
    await client.sync('/')
    expect(await client.exists('/of-the-first')).not.toBeNull()
    await client.close()
    // The first page carries its link to the gateway itself, so it may end before it can say
    // goodbye. The gateway has the vote by then.
    await expect.poll(async () => (await inspect(first)).role).toBe('observing')
    await first.close()
    // The two browsers were never open at the same time.
    await open(second, 'shared', options)
    expect(await childrenOf(second, '/')).toContain('of-the-first')
    await second.evaluate(() => window.keeper.create('/of-the-second', 'x').then(() => undefined))
    await second.close()
  } catch (error) {
    console.log(gateway.output)
    throw error
  } finally {
    gateway.kill('SIGTERM')
    await gateway.exit
    await signal.close()
    rmSync(data, { recursive: true, force: true })
  }
})
