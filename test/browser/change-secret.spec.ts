import type { InvitationOptions, KeeperOpenOptions } from '../../src/index.ts'
import { Gateway } from '../../src/node/index.ts'
import { HOSTS, type ServerHost } from '../integration/servers/hosts.ts'
import { expect, type Page } from './fixtures.ts'
import { open } from './in-page.ts'
import { test as base, HERE } from './servers.ts'
import { usageOf } from './site-usage.ts'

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
  await expect.poll(votesHere).toBe(false)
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
const isTold = (page: Page, remedy = 'new secret or a new link') =>
  expect
    .poll(() => page.evaluate(() => [window.keeper.state, ...window.notices].join()))
    .toMatch(new RegExp(`^closed.*SecretChanged: .*${remedy}`))

for (const store of ['leveldb', 'postgres', 'cloudflare'] as const)
  test(`a tab that keeps writing is removed on ${store}, and no acknowledged write is lost`, {
    tag: store === 'leveldb' ? [] : ['@slow'],
  }, async ({ browsers, host }) => {
    const server = await host(store)
    const signaling = [server.url]
    const [owner, thief, stranger, friend] = (await browsers(4)) as [Page, Page, Page, Page]
    const link = await create(owner, { signaling })
    const blocks: number[] = []
    for (const page of [thief, stranger])
      page.on('websocket', (socket) =>
        socket.on('framereceived', ({ payload }) => typeof payload === 'string' || blocks.push(payload.length)),
      )
    await open(thief, 'notes', { signaling, secret: OLD })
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
    await isTold(thief)
    expect(blocks).toEqual([])
  })

test('other pages are told, and a device keeps its files and tokens through two changes', async ({
  tabs,
  browsers,
  host,
  servers,
}) => {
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
  for (const page of [phone, client]) await isTold(page)
  await isTold(sibling, 'in this browser. Open it with the new secret')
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

test('`open` with the new secret finishes a change after the page and the server have crashed', {
  tag: '@gate',
}, async ({ tabs, host }) => {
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
  const signaling = [(await host('leveldb')).url]
  const [ann, bob, eve] = (await browsers(3)) as [Page, Page, Page]
  await create(ann, { signaling })
  await open(bob, 'notes', { signaling, secret: OLD })
  expect((await Promise.all([change(ann, NEW), change(bob, THIRD)])).sort()).toEqual(['WrongSecret', 'changed'])

  await open(eve, 'notes', { signaling: [await servers.signal()], secret: OLD })
  expect(await change(eve, NEW)).toBe('Unsupported')
  await eve.evaluate(() => window.keeper.create('/continues'))
})

test('without space the old secret stays valid; with space the old log goes, and its files stay', async ({
  profile,
  host,
}) => {
  const signaling = [(await host('leveldb')).url]
  const [page] = (await profile.tabs(1)) as [Page]
  const session = await page.context().newCDPSession(page)
  const leaveFree = async (bytes: number): Promise<void> => {
    await session.send('Storage.overrideQuotaForOrigin', {
      origin: new URL(page.url()).origin,
      quotaSize: (await usageOf(page)) + bytes,
    })
  }
  const databases = async (pattern: RegExp): Promise<unknown[]> =>
    (await page.evaluate(() => indexedDB.databases())).filter(({ name = '' }) => pattern.test(name))
  await leaveFree(8_000_000)
  await open(page, 'notes', { signaling, secret: OLD })
  await page.evaluate(async () => {
    await window.keeper.queue('q').add('size', new Blob([new Uint8Array(100_000)]), { id: 'file' })
    const noise = () => crypto.getRandomValues(new Uint8Array(60_000))
    await Promise.all(Array.from({ length: 30 }, (_, n) => window.keeper.create(`/n${n}`, noise())))
  })
  await leaveFree(1_000_000)
  expect(await change(page, NEW)).toBe('QuotaExceeded')
  await expect(open(page, 'notes', { signaling, secret: NEW })).rejects.toThrow(/4 MB.*old secret is still valid/)
  // One megabyte is less than the log's reserve, so the old keeper writes once it has found more.
  await leaveFree(8_000_000)
  await expect(() => page.evaluate(() => window.keeper.create('/later'))).toPass()
  await page.evaluate(() => window.keeper.close())

  // The amount that the message names is enough.
  await leaveFree(4_000_000)
  await open(page, 'notes', { signaling, secret: NEW })
  expect(await children(page)).toEqual(expect.arrayContaining(['n29', 'later']))
  await leaveFree(100_000_000)
  expect(await change(page, THIRD)).toBe('changed')
  expect(await databases(/^tabkeeper\/notes\/\w+\/\d+$/)).toHaveLength(1)
  const size = await page.evaluate(async () => {
    const queue = window.keeper.queue('q')
    await queue.worker({ size: async (file) => (await (file as Blob).arrayBuffer()).byteLength })
    return queue.handle('size', 'file').result()
  })
  expect(size).toBe(100_000)

  const folders = await page.evaluate(async () => {
    await window.tabkeeper.Keeper.forget({ ensemble: 'notes', force: true })
    const root = await navigator.storage.getDirectory()
    const names: string[] = []
    for await (const name of (await root.getDirectoryHandle('tabkeeper-files', { create: true })).keys())
      names.push(name)
    return names
  })
  expect([...folders, ...(await databases(/notes|tabkeeper-files/))]).toEqual([])
})

test("after a group's secret has changed, each of its pages has a way to continue", async ({
  tabs,
  browsers,
  host,
}) => {
  const signaling = [(await host('leveldb')).url]
  const [bob, sibling] = (await tabs(2)) as [Page, Page]
  const [ann, client] = (await browsers(2)) as [Page, Page]
  /** Resolves with the name of the group's ensemble, after the error's code if there is one. */
  const openGroup = (page: Page, link = '#'): Promise<string> =>
    page.evaluate(
      async ([urls, address]) => {
        history.replaceState(null, '', address)
        window.notices = []
        return window.tabkeeper.Keeper.openGroup({
          name: 'notes',
          signaling: urls,
          onInvitation: () => true,
          onNotice: ({ code, message }) => window.notices.push(`${code}: ${message}`),
        }).then(
          (keeper) => Object.assign(window, { keeper }).keeper.ensemble,
          ({ code, ensemble }) => `${code} ${ensemble}`,
        )
      },
      [signaling, link] as const,
    )
  const invite = (page: Page, options: InvitationOptions = {}): Promise<string> =>
    page.evaluate((more) => window.keeper.invitation({ ...more, page: location.href }), options)
  const group = await openGroup(ann)
  const oldLink = await invite(ann)
  const guestLink = await invite(ann, { role: 'guest', queue: 'q', tasks: ['a'] })
  await openGroup(bob, oldLink)
  await openGroup(client, await invite(ann, { role: 'client' }))
  await openGroup(sibling, guestLink)
  expect(await sibling.evaluate(() => window.notices[0])).toMatch(/^GuestLink: .*workFor/)
  await ann.evaluate(async () => {
    await window.keeper.create('/note')
    await window.keeper.queue('q').serveGuests({ check: () => true })
  })
  await client.evaluate(async (link) => {
    window.kept = (await window.tabkeeper.workFor(link, { a: () => 1 }, { slots: 'cores' })).ended
  }, guestLink)
  await bob.evaluate(() => window.keeper.sync())

  // The other tab follows its notice immediately, while the change is still in progress.
  const changed = change(bob, NEW)
  await isTold(sibling, 'openGroup again')
  expect(await openGroup(sibling)).toBe(group)
  expect(await changed).toBe('changed')
  expect(await client.evaluate(() => window.kept)).toBe('revoked')
  expect(await bob.evaluate(() => window.keeper.guestLinks())).toEqual([])
  // An old link must not make the owner look like a removed device.
  await sibling.evaluate(() => window.keeper.close())
  expect(await openGroup(sibling, oldLink)).toBe(group)
  expect(await children(sibling)).toContain('note')

  for (const page of [ann, ann, client]) expect(await openGroup(page)).toBe(`WrongSecret ${group}`)
  await openGroup(ann, await invite(bob))
  expect(await children(ann)).toContain('note')
  await client.evaluate((ensemble) => window.tabkeeper.Keeper.forget({ ensemble, force: true }), group)
  expect(await openGroup(client)).toMatch(/^notes-/)
})
