// What a released build has stored opens with today's, and servers of the previous release work
// together with today's pages.
import { LATEST_RELEASE, RELEASES, type Release } from '../fixtures/releases/releases.ts'
import { connected, overTcp } from '../integration/zookeeper/clients.ts'
import { expect, type Page } from './fixtures.ts'
import { childrenOf, inspect, loadRelease, open, settled } from './in-page.ts'
import { test } from './servers.ts'

const secret = 'a secret of 16 bytes or more'
const LISTEN = ['--listen', '127.0.0.1:0']
const GATEWAY_PORT = /serving ZooKeeper clients at 127\.0\.0\.1:(\d+)/

for (const release of RELEASES) {
  test(`nodes, tasks and schedules stored by three tabs of ${release} open in a tab of the current build`, async ({
    profile,
  }) => {
    const old = await profile.tabs(3)
    for (const page of old) await open(await loadRelease(page, release), 'app')
    await settled(old)
    await old[1]?.evaluate(async () => {
      await window.keeper.create('/note', 'stored')
      const queue = window.keeper.queue('q')
      await queue.add('double', 21, { id: 'waiting' })
      await queue.schedule('often', { every: 1000 }, { name: 'tick', input: null })
    })
    await profile.restart()
    const [today] = (await profile.tabs(1)) as [Page]
    await open(today, 'app')
    const found = await today.evaluate(async () => {
      const queue = window.keeper.queue('q')
      await new Promise<void>(
        (tick) => void queue.worker({ double: (n: unknown) => 2 * Number(n), tick: () => tick() }),
      )
      const note = window.tabkeeper.textOf(await window.keeper.getData('/note'))
      return [note, await queue.handle('double', 'waiting').result()]
    })
    expect(found).toEqual(['stored', 42])
  })

  test(`the folder of a gateway of ${release} opens in the current build`, async ({ servers }) => {
    const names = Array.from({ length: 50 }, (_, n) => `n${n}`)
    for (const build of [release, 'today'] as const) {
      const gateway = servers.command(build, ['gateway', ...LISTEN, '--data', servers.folder])
      const client = await connected(overTcp(Number(await gateway.waitFor(GATEWAY_PORT))), { plain: true })
      if (build !== 'today') await Promise.all(names.map((name) => client.create(`/${name}`, name)))
      expect((await client.getChildren('/')).children).toEqual(expect.arrayContaining(names))
      await client.close()
      gateway.kill('SIGTERM')
      await gateway.exit
    }
  })
}

test('pages and signaling servers of the previous release and of today take turns with one server log', async ({
  browsers,
  servers,
}) => {
  test.setTimeout(120_000)
  const turns: readonly (readonly [server: Release | 'today', page: Release | 'today'])[] = [
    [LATEST_RELEASE, LATEST_RELEASE],
    [LATEST_RELEASE, 'today'],
    ['today', LATEST_RELEASE],
    ['today', 'today'],
  ]
  let port = '0'
  for (const [turn, [serverBuild, pageBuild]] of turns.entries()) {
    const args = ['signal', '--listen', `127.0.0.1:${port}`, '--keep', servers.folder]
    const server = servers.command(serverBuild, turn === 0 ? [...args, '--first-start'] : args)
    port = await server.waitFor(/introducing pages at \S*127\.0\.0\.1:(\d+)/)
    // Each turn has a new browser, which can get the data only from the server.
    const [page] = (await browsers(1)) as [Page]
    if (pageBuild !== 'today') await loadRelease(page, pageBuild)
    await open(page, 'app', { signaling: [`ws://127.0.0.1:${port}/`], secret })
    // An invitation moves the vote to the server.
    await page.evaluate(() => window.keeper.invitation())
    const { replica } = await inspect(page)
    await expect.poll(async () => (await inspect(page)).voters, { timeout: 20_000 }).not.toContain(replica)
    await page.evaluate((n) => window.keeper.create(`/turns/${n}`, null, { parents: true }).then(() => undefined), turn)
    expect(await childrenOf(page, '/turns')).toHaveLength(turn + 1)
    await page.close()
    server.kill('SIGTERM')
    await server.exit
  }
})

for (const [gatewayBuild, pageBuild] of [
  [LATEST_RELEASE, 'today'],
  ['today', LATEST_RELEASE],
] as const) {
  test(`a gateway of ${gatewayBuild} leads a page of ${pageBuild}, and dispatches its tasks`, async ({
    tabs,
    servers,
  }) => {
    const signal = await servers.signal()
    const [page] = (await tabs(1)) as [Page]
    if (pageBuild !== 'today') await loadRelease(page, pageBuild)
    await open(page, 'app', { signaling: [signal], secret })
    const args = ['gateway', ...LISTEN, '--data', servers.folder, '--ensemble', 'app', '--signal', signal]
    await servers.command(gatewayBuild, args, { TABKEEPER_SECRET: secret }).waitFor(GATEWAY_PORT)
    await expect.poll(async () => (await inspect(page)).role, { timeout: 30_000 }).toBe('observing')
    const result = await page.evaluate(async () => {
      const queue = window.keeper.queue('q')
      await queue.worker({ double: (n: unknown) => 2 * Number(n) })
      return (await queue.add('double', 21)).result({ timeout: 20_000 })
    })
    expect(result).toBe(42)
  })
}
