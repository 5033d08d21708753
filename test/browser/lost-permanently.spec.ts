import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open, settled } from './in-page.ts'
import { inspectPuppet, NO_GIVING_WAY, openKeeper, type Puppet, Puppets } from './puppets.ts'

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
const linksOf = ({ page }: Puppet) =>
  page.evaluate(async () =>
    (await window.keeper.inspect()).links.filter(({ state }) => state === 'open').map(({ peer }) => peer),
  )
const create = ({ page }: Puppet, path: string) =>
  page.evaluate((at) => window.keeper.create(at).then(() => undefined), path)

/** Waits until each of two tabs has requested the other's locks, that of its replica and its session. */
const watchEachOther = ({ page }: Puppet): Promise<void> =>
  expect
    .poll(() =>
      page.evaluate(
        async () => (await navigator.locks.query()).pending?.filter(({ mode }) => mode === 'shared').length,
      ),
    )
    .toBeGreaterThanOrEqual(4)

test.describe('tabs that can be frozen', () => {
  let puppets: Puppets
  test.beforeEach(async ({ server }) => {
    puppets = new Puppets(server.origin)
    await puppets.start()
  })
  test.afterEach(() => puppets.end())

  /** Opens tabs one after the other until three of them vote, and gives these first. */
  async function ensemble(name: string, count: number): Promise<Puppet[]> {
    const tabs: Puppet[] = []
    for (let i = 0; i < count; i++) {
      tabs.push(await puppets.open())
      await openKeeper(tabs[i] as Puppet, name, 20_000, NO_GIVING_WAY)
    }
    const all = () => Promise.all(tabs.map(inspectPuppet))
    await expect.poll(async () => (await all()).map(({ voters }) => voters.length)).toEqual(tabs.map(() => 3))
    const states = await all()
    const votes = (tab: Puppet): boolean => {
      const one = states[tabs.indexOf(tab)]
      return one?.voters.includes(one.replica) === true
    }
    return [...tabs.filter(votes), ...tabs.filter((tab) => !votes(tab))]
  }

  test('a tab that was frozen while another one reloaded reconnects to it', async () => {
    const tabs = await ensemble('thawed', 3)
    const roles = await Promise.all(tabs.map(inspectPuppet))
    const [frozen, other] = tabs.filter((_, i) => roles[i]?.role !== 'leading') as [Puppet, Puppet]
    const { replica } = await inspectPuppet(other)
    await expect.poll(() => linksOf(frozen)).toContain(replica)
    await frozen.freezeSilently()
    await other.page.reload()
    await other.page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
    await openKeeper(other, 'thawed', 20_000, NO_GIVING_WAY)
    expect((await inspectPuppet(other)).replica).toBe(replica)
    await frozen.thaw()
    await expect.poll(() => linksOf(frozen)).toContain(replica)
  })

  test('a page that returns while another one is frozen continues alone, also after that one thaws', async () => {
    const [tab, frozen] = [await puppets.open(), await puppets.open()]
    for (const one of [tab, frozen]) await openKeeper(one, 'back', 10_000)
    await watchEachOther(tab)
    await frozen.freezeSilently()
    // By then the first page, which votes alone, has noticed that the other one is silent, and does
    // not leave its vote to it.
    await pause(3000)
    // These are the events that a page gets from the back/forward cache. This browser has no such
    // cache.
    for (const type of ['pagehide', 'pageshow'])
      await tab.page.evaluate((name) => void dispatchEvent(new PageTransitionEvent(name, { persisted: true })), type)
    await expect.poll(() => tab.page.evaluate(() => window.keeper.state)).toBe('connected')
    await frozen.thaw()
    await pause(4000)
    expect(await tab.page.evaluate(() => window.told)).toEqual([
      'suspended: The page was left.',
      // Because another page of this browser was there, its session ended when the user left it.
      'lost: the session is over',
      'connecting: opening a new session',
      'connected: connected',
    ])
    await tab.page.evaluate(() => window.keeper.close())
  })

  for (const end of ['closed', 'crashed'] as const)
    test(`the first of two tabs is ${end}: the remaining one continues, and a new tab finds it`, async () => {
      const [first, second] = [await puppets.open(), await puppets.open()]
      for (const one of [first, second]) await openKeeper(one, 'two', 20_000)
      await watchEachOther(first)
      await (end === 'closed' ? first.page.close() : first.crash())
      await create(second, '/after')
      const third = await puppets.open()
      await openKeeper(third, 'two')
      await create(third, '/found')
    })

  test('two of three voters crash, and non-voting tabs stay: all remaining tabs continue together', async () => {
    const [one, two, ...left] = (await ensemble('rest', 6)) as [Puppet, Puppet, ...Puppet[]]
    await Promise.all([one.crash(), two.crash()])
    await Promise.all(left.map((tab, i) => create(tab, `/after-${i}`)))
    const leaders = async () => new Set((await Promise.all(left.map(inspectPuppet))).map(({ leader }) => leader)).size
    await expect.poll(leaders).toBe(1)
  })
})

test('a page that waits for another one, which froze while it opened the ensemble, is told why', async ({ tabs }) => {
  const [page, other] = (await tabs(2)) as [Page, Page]
  // A page holds this lock while its worker claims an identity.
  await other.evaluate(() => void navigator.locks.request('tabkeeper:silent:found', () => new Promise(() => {})))
  const told = await page.evaluate(async () => {
    const over = new AbortController()
    const { promise, resolve } = Promise.withResolvers<string>()
    const opening = window.tabkeeper.Keeper.open({
      ensemble: 'silent',
      signal: over.signal,
      onNotice: ({ message }) => resolve(message),
    })
    const first = await promise
    over.abort()
    return [first, await opening.catch((error) => error.code)]
  })
  expect(told).toEqual([expect.stringContaining('another tab of this browser is opening it'), 'Aborted'])
})

test('an application whose onNotice throws is told all the same that its replica has ended', async ({
  tabs,
  complaints,
}) => {
  const [page] = (await tabs(1)) as [Page]
  const code = await page.evaluate(async () => {
    const workers: Worker[] = []
    const keeper = await window.tabkeeper.Keeper.open({
      ensemble: 'throws',
      worker: () => {
        workers.push(new Worker('/workers/replica.ts', { type: 'module' }))
        return workers[0] as Worker
      },
      onNotice: () => {
        throw new Error('mine')
      },
    })
    workers[0]?.terminate()
    await new Promise((resolve) => keeper.addEventListener('state', resolve))
    return keeper.getData('/').catch((error) => error.code)
  })
  expect(code).toBe('SessionExpired')
  await expect.poll(() => complaints.length).toBeGreaterThan(0)
  expect(complaints.splice(0).filter((text) => !text.includes('mine'))).toEqual([])
})

test('tabs of one browser find each other though the signaling of their application never gets ready', async ({
  tabs,
}) => {
  const [first, second] = (await tabs(2)) as [Page, Page]
  for (const [page, how] of [[first, 'always'] as const, [second, 'auto'] as const])
    await page.evaluate(async (create) => {
      const never = { join: () => new Promise<void>(() => {}), send: () => undefined, leave: () => undefined }
      window.keeper = await window.tabkeeper.Keeper.open({
        ensemble: 'deaf',
        create,
        signaling: never,
        secret: new Uint8Array(16),
      })
    }, how)
})

test.describe('pages of different browsers', () => {
  let server: SignalServer
  test.beforeEach(async () => {
    server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, founding: { youth: 0 } })
  })
  test.afterEach(() => server.close())
  const signaling = () => [`ws://127.0.0.1:${server.address.port}/`]

  test('a newcomer that connects slowly, as hidden pages do, is not refused because another page has another secret', async ({
    browsers,
  }) => {
    // A relay would end the slow attempt early.
    await server.close()
    server = await SignalServer.start({
      listen: { host: '127.0.0.1', port: 0 },
      founding: { youth: 0 },
      linkBytesPerSecond: 0,
    })
    const [member, stranger, slow] = (await browsers(3)) as [Page, Page, Page]
    await open(member, 'knocks', { signaling: signaling(), secret: 'of today' })
    await slow.evaluate(() => {
      const { setLocalDescription } = RTCPeerConnection.prototype
      RTCPeerConnection.prototype.setLocalDescription = async function (this: RTCPeerConnection, how?: object) {
        window.kept = 'connecting'
        await new Promise((resolve) => setTimeout(resolve, 4000))
        return Reflect.apply(setLocalDescription, this, [how])
      } as typeof setLocalDescription
    })
    const opening = open(slow, 'knocks', { signaling: signaling(), secret: 'of today' })
    await slow.waitForFunction(() => window.kept === 'connecting')
    await open(stranger, 'knocks', { signaling: signaling(), secret: 'of last week', create: 'always' })
    await opening
    for (const page of [member, stranger, slow]) await page.close()
  })

  test('the others report no failure when a page is closed @slow', async ({ browsers }) => {
    const pages = (await browsers(4)) as [Page, Page, Page, Page]
    for (const page of pages) await open(page, 'parting', { signaling: signaling(), secret: 'x' })
    await settled(pages, 3)
    await pages[3].close()
    await pages[2].evaluate(() => window.keeper.close())
    await pages[1].reload()
    await pause(2000)
    expect(await pages[0].evaluate(() => window.notices)).toEqual([])
    for (const page of pages.slice(0, 3)) await page.close()
  })
})
