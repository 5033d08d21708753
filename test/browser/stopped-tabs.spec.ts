// A phone stops the process of a hidden tab without an event. Other tabs end its session when that
// times out, but not if the tab is alone, is only blocked, or has slept together with them.
import { expect, test } from './fixtures.ts'
import { count } from './phone-takeover.ts'
import { inspectPuppet, NO_GIVING_WAY, openKeeper, type Puppet, Puppets } from './puppets.ts'

declare global {
  interface Window {
    /** The signal of the lock, once the page holds it. */
    heldSignal?: AbortSignal
    /** Whether that signal had aborted when the application's listener saw the page shown. */
    wasAbortedOnShow?: boolean
  }
}

const TIMEOUT = 6000
/** By this time another tab has certainly probed a page that does not run. */
const LONG_MS = TIMEOUT + 3000

let puppets: Puppets
test.beforeEach(async ({ server }) => {
  puppets = new Puppets(server.origin)
  await puppets.start()
})
// A browser with a stopped renderer does not quit by itself.
test.afterEach(() => puppets.kill().then(() => puppets.end()))

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

/** Dispatches the event synchronously, so that no tick of the worker can overtake it. */
const become = ({ page }: Puppet, state: DocumentVisibilityState): Promise<void> =>
  page.evaluate((value) => {
    Object.defineProperty(document, 'visibilityState', { value, configurable: true })
    Object.defineProperty(document, 'hidden', { value: value === 'hidden', configurable: true })
    document.dispatchEvent(new Event('visibilitychange'))
  }, state)

/** Opens a keeper in the tab's current page, which requests the lock and never releases it. */
async function enter(tab: Puppet): Promise<Puppet> {
  await tab.page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
  await tab.page.evaluate(() => {
    Object.defineProperty(navigator, 'userAgent', { value: 'Android' })
    document.addEventListener('visibilitychange', () => {
      if (!document.hidden) window.wasAbortedOnShow = window.heldSignal?.aborted === true
    })
  })
  await become(tab, 'visible')
  await openKeeper(tab, 'phone', TIMEOUT, NO_GIVING_WAY)
  await tab.page.evaluate(() => {
    const hold = ({ signal }: { readonly signal: AbortSignal }): Promise<never> => {
      window.heldSignal = signal
      return new Promise(() => undefined)
    }
    window.keeper.locks.request('upload', hold).catch(() => undefined)
  })
  return tab
}

const openOnPhone = async (): Promise<Puppet> => enter(await puppets.open())

const lockOf = ({ page }: Puppet): Promise<string> =>
  page.evaluate(() => (window.heldSignal ? (window.heldSignal.aborted ? 'aborted' : 'held') : 'waiting'))

/** Resolves with the tab's session once the ensemble has answered, or with the error. */
const sessionOf = ({ page }: Puppet): Promise<string> =>
  page.evaluate(() => window.keeper.sync().then(() => String(window.keeper.sessionId), String))

async function hiddenHolder(): Promise<Puppet> {
  const holder = await openOnPhone()
  await expect.poll(() => lockOf(holder)).toBe('held')
  await become(holder, 'hidden')
  return holder
}

/** Stops these tabs once their logs are idle, because an open transaction prevents an eviction. */
async function stop(...tabs: readonly Puppet[]): Promise<void> {
  await pause(3000)
  for (const { pid } of tabs) process.kill(pid, 'SIGSTOP')
}

async function wakeAndShow(tab: Puppet): Promise<void> {
  // The event is waiting when the process continues.
  const shown = become(tab, 'visible')
  await pause(200)
  process.kill(tab.pid, 'SIGCONT')
  await shown
}

test('a lone tab keeps its session and its lock through a long stop', async () => {
  const tab = await hiddenHolder()
  const session = await sessionOf(tab)
  await stop(tab)
  await pause(LONG_MS)
  await wakeAndShow(tab)
  expect(await sessionOf(tab)).toBe(session)
  await pause(1500)
  expect([await sessionOf(tab), await lockOf(tab)]).toEqual([session, 'held'])
})

test('a stopped tab loses its lock to a user who keeps following links, and knows that when it is shown', async () => {
  const holder = await hiddenHolder()
  const other = await openOnPhone()
  await stop(holder)
  // Each new page leads, and grants all sessions a full timeout. None stays for that long.
  for (let pages = 0; ; pages++) {
    expect(pages).toBeLessThan(6)
    await other.page.reload()
    await enter(other)
    await pause(TIMEOUT - 2000)
    if ((await lockOf(other)) === 'held') break
  }
  await wakeAndShow(holder)
  expect(await holder.page.evaluate(() => window.wasAbortedOnShow)).toBe(true)
})

test('a hidden tab whose main thread is blocked keeps its session and its lock', async () => {
  const holder = await hiddenHolder()
  const other = await openOnPhone()
  const session = await sessionOf(holder)
  await pause(2000)
  await holder.page.evaluate((ms) => {
    for (const until = Date.now() + ms; Date.now() < until;);
  }, LONG_MS)
  await pause(1500)
  expect([await sessionOf(holder), await lockOf(holder), await lockOf(other)]).toEqual([session, 'held', 'waiting'])
})

test('a sleep of the whole device costs no session', async () => {
  const tabs = [await hiddenHolder(), await openOnPhone()]
  const sessions = await Promise.all(tabs.map(sessionOf))
  await stop(...tabs)
  await pause(LONG_MS)
  for (const { pid } of tabs.toReversed()) process.kill(pid, 'SIGCONT')
  await pause(3500)
  expect(await Promise.all(tabs.map(sessionOf))).toEqual(sessions)
})

test('a hidden tab keeps its lock until it is stopped', async () => {
  const holder = await hiddenHolder()
  const other = await openOnPhone()
  const session = await sessionOf(holder)
  await pause(LONG_MS - 3000)
  expect([await sessionOf(holder), await lockOf(holder)]).toEqual([session, 'held'])
  await stop(holder)
  expect(await lockOf(other)).toBe('waiting')
  await expect.poll(() => lockOf(other)).toBe('held')
  await wakeAndShow(holder)
  expect(await holder.page.evaluate(() => window.wasAbortedOnShow)).toBe(true)
  await expect.poll(() => lockOf(holder)).toBe('aborted')
  await expect.poll(() => sessionOf(holder)).toMatch(new RegExp(`^(?!${session}$)-?\\d+$`))
})

test('a tab that was stopped inside a transaction is taken over at its next stop @alone', async () => {
  const voter = await hiddenHolder()
  const other = await openOnPhone()
  const { replica } = await inspectPuppet(voter)
  const transaction = await voter.page.evaluateHandle(async (suffix) => {
    const { name = '' } = (await indexedDB.databases()).find((one) => one.name?.endsWith(suffix)) ?? {}
    const opening = indexedDB.open(name)
    await new Promise((resolve) => opening.addEventListener('success', resolve))
    const log = opening.result.transaction('log', 'readwrite').objectStore('log')
    const keepBusy = (): void => log.count().addEventListener('success', keepBusy)
    keepBusy()
    await new Promise((resolve) => log.count().addEventListener('success', resolve))
    return log.transaction
  }, `/${replica}`)
  const advice = (): Promise<string[]> =>
    other.page.evaluate(() => window.told.filter((line) => line.includes('show that tab')))

  process.kill(voter.pid, 'SIGSTOP')
  await expect.poll(advice).not.toEqual([])
  process.kill(voter.pid, 'SIGCONT')
  await transaction.evaluate((one) => one.abort())
  expect(await count(other)).toBe(1)
  expect(await inspectPuppet(other)).toMatchObject({ voters: [replica] })

  const before = await advice()
  await stop(voter)
  expect(await count(other)).toBe(2)
  expect(await advice()).toEqual(before)
})
