import { findChromium, findWholeChromium } from './chromium.ts'
import { expect, test } from './fixtures.ts'
import { LONG_SESSION } from './in-page.ts'
import { inspectPuppet, keepWriting, NO_GIVING_WAY, openKeeper, type Puppet, Puppets } from './puppets.ts'

const stateOf = ({ page }: Puppet) => page.evaluate(() => window.keeper.state)
const toldOf = ({ page }: Puppet) => page.evaluate(() => window.told)
const statesOf = async (tab: Puppet) => (await toldOf(tab)).map((one) => one.slice(0, one.indexOf(':')))
/** Waits until the page, whose session is over, has another one by itself. */
const renewed = (tab: Puppet) =>
  expect.poll(async () => (await statesOf(tab)).slice(-3)).toEqual(['lost', 'connecting', 'connected'])
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** Opens so many voters, one after the other. */
async function voters(
  puppets: Puppets,
  ensemble: string,
  count: number,
  sessionTimeout?: number,
  options: Parameters<typeof openKeeper>[3] = NO_GIVING_WAY,
): Promise<Puppet[]> {
  const tabs: Puppet[] = []
  for (let i = 0; i < count; i++) {
    const tab = await puppets.open()
    await openKeeper(tab, ensemble, sessionTimeout, options)
    tabs.push(tab)
  }
  await allVote(tabs)
  return tabs
}

const allVote = (tabs: readonly Puppet[]) =>
  expect
    .poll(async () => (await Promise.all(tabs.map(inspectPuppet))).map((one) => one.voters.length))
    .toEqual(tabs.map(() => tabs.length))

async function leaderOf(tabs: readonly Puppet[]): Promise<Puppet> {
  const roles = await Promise.all(tabs.map(inspectPuppet))
  const leader = tabs[roles.findIndex(({ role }) => role === 'leading')]
  if (leader === undefined) throw new Error('no tab leads')
  return leader
}

/**
 * Creates one node after the other below `path`. `window.told` has the names of the acknowledged
 * ones.
 */
const keepCreating = ({ page }: Puppet, path: string): Promise<void> =>
  page.evaluate(async (at) => {
    window.created = []
    await window.keeper.create(at)
    const create = async (): Promise<void> => {
      const { keeper } = window
      for (let n = 0; keeper === window.keeper && keeper.state !== 'closed' && keeper.state !== 'lost'; n++) {
        await keeper.create(`${at}/${n}`).then(
          () => window.created.push(String(n)),
          // Without a connection each write is refused at once, so this waits a little.
          () => new Promise((resolve) => setTimeout(resolve, 10)),
        )
      }
    }
    void create()
  }, path)

const createdOf = ({ page }: Puppet) => page.evaluate(() => [...window.created])

async function haveCreated(...tabs: readonly Puppet[]): Promise<void> {
  for (const tab of tabs) await expect.poll(async () => (await createdOf(tab)).length).toBeGreaterThan(10)
}

/** Those of `names` that this page does not find below `path` after a sync. */
const missing = async ({ page }: Puppet, path: string, names: readonly string[]): Promise<string[]> => {
  const there = new Set(
    await page.evaluate(async (at) => {
      await window.keeper.sync(at)
      return [...(await window.keeper.getChildren(at)).children]
    }, path),
  )
  return names.filter((name) => !there.has(name))
}

declare global {
  interface Window {
    created: string[]
    rings: number[]
    restored: boolean
  }
}

let puppets: Puppets
test.beforeEach(async ({ server }, { tags }) => {
  puppets = new Puppets(
    server.origin,
    ['--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/1'],
    tags.includes('@whole-browser') ? findWholeChromium : findChromium,
  )
  await puppets.start()
})
test.afterEach(() => puppets.end())

test('hidden and throttled for minutes: sessions and voters stay, a newcomer joins @slow @whole-browser', async () => {
  const [lone] = (await voters(puppets, 'lone', 1)) as [Puppet]
  const tabs = await voters(puppets, 'hidden', 3, undefined, {})
  await puppets.open()
  for (const { page } of [lone, ...tabs]) {
    // The change of voters may have interrupted a session.
    await page.evaluate(() => window.told.splice(0))
    expect(await page.evaluate(() => document.visibilityState)).toBe('hidden')
  }
  await keepWriting(tabs[1] as Puppet, '/w')
  await lone.page.evaluate(() => {
    window.rings = [performance.now()]
    setInterval(() => window.rings.push(performance.now()), 1000)
  })
  // Two rings that are a minute apart show that the browser treats this page as one that has been
  // hidden for long.
  await pause(130_000)
  const rings = await lone.page.evaluate(() => window.rings)
  const gaps = rings.slice(1).map((at, i) => at - (rings[i] ?? 0))
  console.log(
    `hidden: ${rings.length} rings of a timer of 1 s in 130 s, the longest pause ${Math.max(...gaps).toFixed(0)} ms`,
  )
  const writes = await (tabs[1] as Puppet).page.evaluate(() => window.writes.map(({ sent, acked }) => acked - sent))
  console.log(`hidden: ${writes.length} writes, the slowest ${Math.max(...writes)} ms`)
  expect(Math.max(...gaps)).toBeGreaterThan(50_000)
  for (const tab of [lone, ...tabs]) expect(await toldOf(tab)).toEqual([])
  const began = Date.now()
  const newcomer = await puppets.open()
  await openKeeper(newcomer, 'lone')
  console.log(`hidden: a newcomer connected ${Date.now() - began} ms after its tab was asked for`)
  expect(Date.now() - began).toBeLessThan(10_000)
  expect(await newcomer.page.evaluate(async () => (await window.keeper.inspect()).leader)).toBe(
    (await inspectPuppet(lone)).replica,
  )
})

test('the leader is hidden for long: a voter whose page is visible leads, once, and nothing is lost @whole-browser', async () => {
  const tabs: Puppet[] = []
  for (let i = 0; i < 3; i++) {
    const tab = await puppets.open()
    await openKeeper(tab, 'gives way', 6000, { handoverAfterHidden: 4000 })
    tabs.push(tab)
  }
  const [founder, other, visible] = tabs as [Puppet, Puppet, Puppet]
  for (const [tab, state] of [[founder, 'hidden'] as const, [other, 'hidden'] as const, [visible, 'visible'] as const])
    expect(await tab.page.evaluate(() => document.visibilityState)).toBe(state)
  await keepCreating(other, '/other')
  await keepCreating(founder, '/founder')
  const { replica } = await inspectPuppet(visible)
  await expect.poll(async () => (await inspectPuppet(other)).leader).toBe(replica)
  const gaveWay = () => founder.page.evaluate(async () => (await window.keeper.inspect()).marks['gives-way'])
  expect(await gaveWay()).toBe(1)
  // All pages are hidden, so the leader goes on.
  await puppets.open()
  expect(await visible.page.evaluate(() => document.visibilityState)).toBe('hidden')
  await pause(6000)
  expect((await inspectPuppet(visible)).role).toBe('leading')
  expect(await gaveWay()).toBe(1)
  const [byOther, byFounder] = [await createdOf(other), await createdOf(founder)]
  expect(byOther.length).toBeGreaterThan(0)
  expect(byFounder.length).toBeGreaterThan(0)
  for (const tab of tabs) {
    expect(await missing(tab, '/other', byOther)).toEqual([])
    expect(await missing(tab, '/founder', byFounder)).toEqual([])
    expect(await toldOf(tab)).not.toContainEqual(expect.stringMatching(/^lost/))
  }
})

test('a leader frozen for a minute returns as the same replica, and its page gets a new session @slow', async () => {
  const tabs = await voters(puppets, 'minute', 3)
  const leader = await leaderOf(tabs)
  const [other] = tabs.filter((tab) => tab !== leader) as [Puppet]
  const { replica } = await inspectPuppet(leader)
  await keepCreating(other, '/other')
  await keepCreating(leader, '/leader')
  await haveCreated(other, leader)
  await leader.freeze()
  await pause(60_000)
  const midway = (await createdOf(other)).length
  await leader.thaw()
  await renewed(leader)
  await expect.poll(async () => (await inspectPuppet(leader)).role).toMatch(/following|observing/)
  expect((await inspectPuppet(leader)).replica).toBe(replica)
  const before = await createdOf(leader)
  await allVote(tabs)
  expect((await createdOf(other)).length).toBeGreaterThan(midway)
  expect(await missing(leader, '/other', await createdOf(other))).toEqual([])
  expect(await missing(other, '/leader', before)).toEqual([])
})

test("the leader's renderer is stopped and continued, as by a machine that sleeps: it follows, and nothing acknowledged is lost", async () => {
  const tabs = await voters(puppets, 'stopped', 3)
  const leader = await leaderOf(tabs)
  const [other] = tabs.filter((tab) => tab !== leader) as [Puppet]
  await keepCreating(other, '/other')
  await keepCreating(leader, '/leader')
  await haveCreated(other, leader)
  await createMortal(leader)
  process.kill(leader.pid, 'SIGSTOP')
  // The node vanishes when a new leader has ended the session of the stopped page.
  const isGone = async (): Promise<boolean> => {
    await window.keeper.sync('/')
    return (await window.keeper.exists('/mortal')) === null
  }
  await expect.poll(() => other.page.evaluate(isGone).catch(() => false)).toBe(true)
  const { leader: second } = await inspectPuppet(other)
  process.kill(leader.pid, 'SIGCONT')
  await renewed(leader)
  await expect.poll(async () => (await inspectPuppet(leader)).role).toBe('following')
  // The page that woke has not deposed the new leader.
  expect((await inspectPuppet(leader)).leader).toBe(second)
  expect(await missing(other, '/leader', await createdOf(leader))).toEqual([])
  expect(await missing(other, '/other', await createdOf(other))).toEqual([])
})

const noteReturns = ({ page }: Puppet) =>
  page.evaluate(async () => {
    // Chromium evicts a cached page whose pending import runs, so this waits for the prefetching.
    const fetched = (): string[] => performance.getEntriesByType('resource').map(({ name }) => name)
    for (let seen = 0; seen < fetched().length || !fetched().join().includes('queue-chunk');) {
      seen = fetched().length
      await new Promise((resolve) => setTimeout(resolve, 1500))
    }
    addEventListener('pageshow', ({ persisted }) => {
      window.restored = persisted
    })
  })
/**
 * Goes back, and waits until the page itself answers. The browser may drop the kept page in this
 * very moment and load it anew, and Puppeteer's `goBack` can miss that.
 */
async function goBack({ page }: Puppet): Promise<void> {
  const left = page.url()
  const session = await page.createCDPSession()
  session.on('Page.backForwardCacheNotUsed', ({ notRestoredExplanations: all }) =>
    console.log(`The page was not restored: ${all.map(({ reason }) => reason)}`),
  )
  await session.send('Page.enable')
  await page.evaluate(() => void setTimeout(() => history.back()))
  const shown = () => page.evaluate(() => (document.readyState === 'complete' ? location.href : '')).catch(() => '')
  await expect.poll(async () => ['', left].includes(await shown())).toBe(false)
}

const createMortal = ({ page }: Puppet) =>
  page.evaluate(() => window.keeper.create('/mortal', null, { mode: 'ephemeral' }).then(() => undefined))

test('quick back and forward: the keeper reopens with the same replica and session @whole-browser', async () => {
  const [tab] = (await voters(puppets, 'soon', 1, 20_000)) as [Puppet]
  // A headless Chromium never keeps its only tab for the back button.
  await puppets.open()
  const { replica, incarnation } = await inspectPuppet(tab)
  await noteReturns(tab)
  await createMortal(tab)
  const session = await tab.page.evaluate(() => String(window.keeper.sessionId))
  await tab.page.evaluate(() => window.told.splice(0))
  await tab.page.goto(`${puppets.origin}/test/browser/pages/platform.html`)
  await goBack(tab)
  expect(await tab.page.evaluate(() => window.restored)).toBe(true)
  await expect.poll(() => stateOf(tab)).toBe('connected')
  expect(await toldOf(tab)).toEqual(['suspended: The page was left.', 'connected: connected'])
  expect(await tab.page.evaluate(() => String(window.keeper.sessionId))).toBe(session)
  expect(await tab.page.evaluate(() => window.keeper.exists('/mortal').then((stat) => stat !== null))).toBe(true)
  await tab.page.evaluate(() => window.keeper.create('/after').then(() => undefined))
  const again = await inspectPuppet(tab)
  expect(again.replica).toBe(replica)
  expect(again.incarnation).toBeGreaterThan(incarnation)
})

test('a page that comes back after a sign-out in another tab closes its keeper @whole-browser', async () => {
  const [tab] = (await voters(puppets, 'signed out', 1, 20_000, { offline: true })) as [Puppet]
  const other = await puppets.open()
  await noteReturns(tab)
  await tab.page.goto(`${puppets.origin}/test/browser/pages/platform.html`)
  await other.page.evaluate(() => window.tabkeeper.Keeper.forget({ ensemble: 'signed out', force: true }))
  await goBack(tab)
  expect(await tab.page.evaluate(() => window.restored)).toBe(true)
  await expect.poll(() => stateOf(tab)).toBe('closed')
  expect(String(await toldOf(tab))).toContain('its user has signed out')
})

/**
 * One of three tabs posts a message in `pagehide`, leaves and comes back. Resolves with what
 * another tab hears, or with null if the browser has loaded the page again instead of restoring it.
 */
async function postLeaveAndReturn(ensemble: string) {
  const [stays, goes] = (await voters(puppets, ensemble, 3, 20_000)) as [Puppet, Puppet]
  const heard = await stays.page.evaluateHandle(() => {
    const events: unknown[] = []
    const room = window.keeper.channel('room')
    room.onmessage = ({ data }) => events.push(data)
    room.onjoin = () => events.push('join')
    return events
  })
  await goes.page.evaluate(() => {
    const room = window.keeper.channel('room')
    room.onjoin = () => room.postMessage('hello')
    addEventListener('pagehide', () => room.postMessage('bye'))
  })
  await expect.poll(() => heard.jsonValue()).toEqual(['join', 'hello'])
  await noteReturns(goes)
  await goes.page.goto(`${puppets.origin}/test/browser/pages/platform.html`)
  await goBack(goes)
  return (await goes.page.evaluate(() => window.restored)) === true ? heard : null
}

test('a channel message of `pagehide` does not arrive when the page comes back @whole-browser', async () => {
  // Chromium may evict a cached page at any time, for example when another tab requests its Web
  // Locks. Only a restored page can show the bug, so the setup is repeated until there is one.
  let restored = await postLeaveAndReturn('last words')
  for (let again = 1; restored === null && again <= 3; again++)
    restored = await postLeaveAndReturn(`last words ${again}`)
  if (restored === null) throw new Error('The browser never restored the page from its back/forward cache.')
  const heard = restored
  const sinceReturn = async (): Promise<unknown[]> =>
    (await heard.jsonValue()).slice(2).filter((one, at) => at > 0 || one !== 'bye')
  await expect.poll(sinceReturn).toEqual(['join', 'hello'])
})

test('late back and forward: the replica is freed, and the page gets a new session @whole-browser', async () => {
  const [tab] = (await voters(puppets, 'back', 1)) as [Puppet]
  await puppets.open()
  const { replica, incarnation } = await inspectPuppet(tab)
  await noteReturns(tab)
  await createMortal(tab)
  await tab.page.goto(`${puppets.origin}/test/browser/pages/platform.html`)
  // The next tab can have its replica, and its ephemeral node is gone when its session is over.
  const next = await puppets.open()
  await openKeeper(next, 'back')
  expect((await inspectPuppet(next)).replica).toBe(replica)
  await expect.poll(() => next.page.evaluate(() => window.keeper.exists('/mortal'))).toBeNull()
  await next.page.close()
  await goBack(tab)
  expect(await tab.page.evaluate(() => window.restored)).toBe(true)
  await renewed(tab)
  expect(await toldOf(tab)).toContainEqual(
    expect.stringMatching(/^lost: (the session is over|no connection for a whole session timeout)$/),
  )
  const again = await inspectPuppet(tab)
  expect(again.replica).toBe(replica)
  expect(again.incarnation).toBeGreaterThan(incarnation + 1)
  await tab.page.evaluate(() => window.keeper.close())
  await openKeeper(tab, 'back')
  expect((await inspectPuppet(tab)).replica).toBe(replica)
})

test('back and forward beside another tab: the session ends immediately and is replaced @whole-browser', async () => {
  const [tab, sibling] = (await voters(puppets, 'beside', 3, LONG_SESSION.sessionTimeout)) as [Puppet, Puppet, Puppet]
  const session = await tab.page.evaluate(() => String(window.keeper.sessionId))
  await noteReturns(tab)
  await createMortal(tab)
  await sibling.page.evaluate(() => window.keeper.sync('/'))
  expect(await sibling.page.evaluate(() => window.keeper.exists('/mortal'))).not.toBeNull()
  await tab.page.goto(`${puppets.origin}/test/browser/pages/platform.html`)
  await expect.poll(() => sibling.page.evaluate(() => window.keeper.exists('/mortal'))).toBeNull()
  await goBack(tab)
  // The connections of the page stay open until its goodbye has left. If that takes too long, the
  // browser does not keep the page, and loads it anew.
  if (await tab.page.evaluate(() => window.restored)) {
    await renewed(tab)
    expect(await toldOf(tab)).toContain('lost: the session is over')
  } else {
    await tab.page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
    await openKeeper(tab, 'beside', 20_000)
  }
  expect(await tab.page.evaluate(() => String(window.keeper.sessionId))).not.toBe(session)
  expect(await tab.page.evaluate(() => window.keeper.exists('/mortal'))).toBeNull()
})

// Chromium can crash if it grants a lock to a worker while it freezes that worker.
test('a page that is left releases no lock that its own worker waits for', async () => {
  const [tab] = (await voters(puppets, 'own', 1)) as [Puppet]
  // The worker looks at the locks of this browser several times meanwhile.
  await pause(2500)
  const awaited = await tab.page.evaluate(async () => {
    const { held = [], pending = [] } = await navigator.locks.query()
    const session = held.find(({ name }) => name?.includes(':session:'))
    return session && pending.filter(({ name }) => name === session.name)
  })
  expect(awaited).toEqual([])
})

test('a duplicated tab, and one that a page opened, are replicas of their own', async () => {
  const [tab] = (await voters(puppets, 'twice', 1)) as [Puppet]
  await tab.page.evaluate(() => {
    sessionStorage.setItem('kept', 'by the tab')
    history.replaceState({ kept: 'by the tab' }, '')
  })
  const opened = await puppets.openFrom(tab)
  expect(await opened.page.evaluate(() => sessionStorage.getItem('kept'))).toBe('by the tab')
  await openKeeper(opened, 'twice')
  const [a, b] = await Promise.all([tab, opened].map(inspectPuppet))
  expect(b?.replica).not.toBe(a?.replica)
  expect(b?.leader).toBe(a?.replica)
  // The page that opened it may go.
  await tab.page.close()
  await opened.page.evaluate(() => window.keeper.create('/after').then(() => undefined))
})

/** In each round, a second page reloads this many milliseconds after the leader's page. */
async function reloadDuringElections(delays: readonly number[]): Promise<void> {
  const tabs = await voters(puppets, 'reload', 3, LONG_SESSION.sessionTimeout)
  for (const [round, delay] of delays.entries()) {
    const leader = await leaderOf(tabs)
    const others = tabs.filter((tab) => tab !== leader) as [Puppet, Puppet]
    await keepCreating(others[1], `/round-${round}`)
    await others[1].page.waitForFunction(() => window.created.length > 10, { polling: 20 })
    const reload = async (tab: Puppet): Promise<void> => {
      await tab.page.reload()
      await tab.page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
      await openKeeper(tab, 'reload', LONG_SESSION.sessionTimeout)
    }
    // The leader's page reloads, and during the election one of the other two does, too.
    const first = reload(leader)
    await pause(delay)
    await Promise.all([first, reload(others[0])])
    await allVote(tabs)
    const created = await createdOf(others[1])
    for (const tab of tabs) expect(await missing(tab, `/round-${round}`, created)).toEqual([])
    expect(await toldOf(others[1])).not.toContainEqual(expect.stringMatching(/^lost/))
    await others[1].page.evaluate(() => window.keeper.close())
    await openKeeper(others[1], 'reload', LONG_SESSION.sessionTimeout)
    await allVote(tabs)
  }
}

test('pages reload during two elections: all reconnect, and no acknowledged write is lost', () =>
  reloadDuringElections([0, 80]))

test('pages reload during five elections: all reconnect, and no acknowledged write is lost @slow', () =>
  reloadDuringElections([0, 40, 80, 120, 160]))
