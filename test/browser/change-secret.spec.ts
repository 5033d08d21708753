import type { KeeperOpenOptions } from '../../src/index.ts'
import { Gateway } from '../../src/node/index.ts'
import { HOSTS, type ServerHost } from '../integration/servers/hosts.ts'
import { expect, type Page } from './fixtures.ts'
import { loadRelease, open } from './in-page.ts'
import { test as base, HERE } from './servers.ts'

const [OLD, NEW, THIRD] = [1, 2, 3].map((byte) => new Uint8Array(32).fill(byte)) as [Uint8Array, Uint8Array, Uint8Array]

const test = base.extend<{ readonly host: (store: keyof typeof HOSTS) => Promise<ServerHost> }>({
  host: async ({ servers: _ }, use) => {
    const hosts: ServerHost[] = []
    await use(async (store) => {
      const host = HOSTS[store]()
      hosts.push(host)
      await host.start('--first-start')
      return host
    })
    await Promise.all(hosts.map((host) => host.end()))
  },
})

/** Creates the ensemble, and returns its link once the server has the vote. */
async function create(page: Page, options: Partial<KeeperOpenOptions>): Promise<string> {
  await open(page, 'notes', { ...options, secret: OLD })
  const link = await page.evaluate(() => window.keeper.invitation())
  const votesHere = () =>
    page.evaluate(async () => {
      const { voters, replica, joint } = await window.keeper.inspect()
      return joint || voters.includes(replica)
    })
  await expect.poll(votesHere, { timeout: 20_000 }).toBe(false)
  return link
}

const change = (page: Page, secret: Uint8Array): Promise<string> =>
  page.evaluate(async (next) => {
    try {
      window.keeper = await window.keeper.changeSecret({ secret: next })
      return 'changed'
    } catch (error) {
      return (error as { code: string }).code
    }
  }, secret)

const children = (page: Page) => page.evaluate(async () => (await window.keeper.getChildren('/')).children)
const isTold = (page: Page) =>
  expect
    .poll(() => page.evaluate(() => [window.keeper.state, ...window.notices].join()))
    .toMatch(/^closed.*SecretChanged: .*new secret or a new link/)

for (const store of ['leveldb', 'postgres', 'cloudflare'] as const)
  test(`a tab of 0.3 is removed on ${store}, and no acknowledged write is lost`, async ({ browsers, host }) => {
    test.setTimeout(120_000)
    const server = await host(store)
    const signaling = [server.url]
    const [owner, thief, stranger, friend] = (await browsers(4)) as [Page, Page, Page, Page]
    const link = await create(owner, { signaling })
    // Release 0.3 sends no route, which a Worker needs. A thief can add it.
    const route = await owner.evaluate(
      async (path) => (await import(path)).routeOf('notes'),
      '/src/member/signaling-setup.ts',
    )
    const blocks: number[] = []
    for (const page of [thief, stranger])
      page.on('websocket', (socket) =>
        socket.on('framereceived', ({ payload }) => typeof payload === 'string' || blocks.push(payload.length)),
      )
    await open(await loadRelease(thief, '0.3'), 'notes', {
      signaling: [`${server.url}?route=${route}`],
      secret: OLD,
    })
    await thief.evaluate(() => {
      window.acked = []
      void (async () => {
        for (let n = 0; ; n++) await window.keeper.create(`/w${n}`).then(() => window.acked.push(n))
      })().catch(() => undefined)
    })
    await expect.poll(() => thief.evaluate(() => window.acked.length)).toBeGreaterThan(20)

    expect(await change(owner, NEW)).toBe('changed')
    const acked = await thief.evaluate(() => window.acked)
    blocks.length = 0
    await owner.evaluate(async () => void (await window.keeper.create('/after', new Uint8Array(300_000))))
    expect(await children(owner)).toEqual(expect.arrayContaining(acked.map((n) => `w${n}`)))
    const joined = stranger.evaluate((text) => window.tabkeeper.Keeper.join(text).catch(({ code }) => code), link)
    expect(await joined).toBe('WrongSecret')
    await owner.evaluate(() => window.keeper.close())

    // Only the removed device is online.
    await open(friend, 'notes', { signaling, secret: NEW })
    await friend.evaluate(async () => void (await window.keeper.create('/later')))
    expect(await children(friend)).toEqual(expect.arrayContaining(['after', 'later']))
    expect(await thief.evaluate(() => window.acked)).toEqual(acked)
    const replica = await thief.evaluate(() => window.keeper.inspect())
    expect(replica).toMatchObject({ role: 'looking', links: [] })
    expect(replica.tree.dataBytes).toBeLessThan(300_000)
    expect(blocks).toEqual([])
  })

test('other pages are told, and a device keeps its files and tokens through two changes @slow', async ({
  tabs,
  browsers,
  host,
  servers,
}) => {
  test.setTimeout(120_000)
  const signaling = [(await host('leveldb')).url]
  const [owner, sibling] = (await tabs(2)) as [Page, Page]
  const [phone, client] = (await browsers(2)) as [Page, Page]
  await create(owner, { signaling })
  await open(phone, 'notes', { signaling, secret: OLD })
  await open(sibling, 'notes', { signaling, secret: OLD })
  await open(client, 'notes', { signaling, secret: OLD, role: 'client' })
  const ensemble = { name: 'notes', secret: OLD, signal: signaling }
  const gateway = await Gateway.start({ listen: HERE, data: servers.folder, ensemble })
  const before = await phone.evaluate(async () => {
    await window.keeper.queue('q').add('size', new Blob([new Uint8Array(500_000)]), { id: 'file' })
    await window.keeper.create('/note')
    return window.keeper.setData('/note', 'one')
  })
  expect(await change(owner, OLD)).toBe('BadArguments')
  expect(await change(client, NEW)).toBe('Unsupported')
  expect(await change(owner, NEW)).toBe('changed')
  for (const page of [sibling, phone, client]) await isTold(page)
  expect(await gateway.ended).toMatchObject({ code: 'WrongSecret' })
  expect(await change(owner, OLD)).toBe('BadArguments')
  expect(await change(owner, THIRD)).toBe('changed')
  await owner.evaluate(() => window.keeper.close())

  await expect(open(phone, 'notes', { signaling, secret: OLD })).rejects.toThrow(/secret of "notes" was changed/)
  await open(phone, 'notes', { signaling, secret: THIRD })
  const after = await phone.evaluate(async () => {
    const queue = window.keeper.queue('q')
    await queue.worker({ size: (file) => (file as Blob).size })
    return { size: await queue.handle('size', 'file').result(), stat: await window.keeper.setData('/note', 'two') }
  })
  expect(after).toMatchObject({ size: 500_000, stat: { version: 2, czxid: before.czxid } })
  expect(after.stat.mzxid).toBeGreaterThan(before.mzxid)
})

test('`open` with the new secret finishes a change after the page and the server have crashed', async ({
  tabs,
  host,
}) => {
  test.setTimeout(120_000)
  const server = await host('leveldb')
  const signaling = [server.url]
  let [page] = (await tabs(1)) as [Page]
  await create(page, { signaling })
  await page.evaluate(() => window.keeper.create('/note'))
  // Each page ends when it has sent this message.
  for (const [at, step] of ['"founded"', '"retire"', '"keep"'].entries()) {
    const sent = page.evaluate((text) => {
      const { send } = WebSocket.prototype
      return new Promise<void>((resolve) => {
        WebSocket.prototype.send = function (this: WebSocket, data) {
          send.call(this, data)
          if (typeof data !== 'string' || !data.includes(`"type":${text}`)) return
          this.onmessage = null
          WebSocket.prototype.send = () => undefined
          setTimeout(resolve, 200)
        }
      })
    }, step)
    const working = at === 0 ? change(page, NEW) : open(page, 'notes', { signaling, secret: NEW })
    working.catch(() => undefined)
    await sent
    await page.close()
    if (at === 1) await server.kill().then(() => server.start())
    ;[page] = (await tabs(1)) as [Page]
  }
  await open(page, 'notes', { signaling, secret: NEW })
  expect(await children(page)).toContain('note')
})

test('of two concurrent changes the first counts, and a server without a disk refuses', async ({
  browsers,
  host,
  servers,
}) => {
  test.setTimeout(120_000)
  const signaling = [(await host('leveldb')).url]
  const [ann, bob, eve] = (await browsers(3)) as [Page, Page, Page]
  await create(ann, { signaling })
  await open(bob, 'notes', { signaling, secret: OLD })
  expect((await Promise.all([change(ann, NEW), change(bob, THIRD)])).sort()).toEqual(['WrongSecret', 'changed'])

  await open(eve, 'notes', { signaling: [await servers.signal()], secret: OLD })
  expect(await change(eve, NEW)).toBe('Unsupported')
  await eve.evaluate(() => window.keeper.create('/continues'))
})

test('a remembered group follows the change, and another device follows the new link', async ({ browsers, host }) => {
  test.setTimeout(120_000)
  const signaling = [(await host('leveldb')).url]
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  const openGroup = (page: Page, hash = ''): Promise<string> =>
    page.evaluate(
      async ([urls, fragment]) => {
        history.replaceState(null, '', fragment || '#')
        const options = { name: 'notes', signaling: urls, onInvitation: () => true, onNotice: () => undefined }
        window.keeper = await window.tabkeeper.Keeper.openGroup(options)
        return new URL(await window.keeper.invitation({ page: location.href })).hash
      },
      [signaling, hash] as const,
    )
  await openGroup(bob, await openGroup(ann))
  await ann.evaluate(() => window.keeper.create('/note'))
  await bob.evaluate(() => window.keeper.sync())
  expect(await change(bob, NEW)).toBe('changed')
  await bob.evaluate(() => window.keeper.close())
  const link = await openGroup(bob)
  await expect(openGroup(ann)).rejects.toThrow(/was changed/)
  await openGroup(ann, link)
  expect(await children(ann)).toContain('note')
})
