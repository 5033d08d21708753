// What other tabs do does not disturb the one in use: they freeze, close, block or navigate.
import type { Dialog } from 'puppeteer-core'
import type { Hold } from '../../src/index.ts'
import { bootstrapLock } from '../../src/storage/names.ts'
import { findChromium, findWholeChromium } from './chromium.ts'
import { expect, test } from './fixtures.ts'
import { LONG_SESSION } from './in-page.ts'
import { inspectPuppet, NO_GIVING_WAY, openKeeper, type Puppet, Puppets } from './puppets.ts'

declare global {
  interface Window {
    lockHolds: Record<string, Hold>
    /** The holds that were live when the page continued, and the outcome of a write made then. */
    onReturn?: Promise<{ readonly live: string[]; readonly write: string }>
    /** The result of a write that a returning page makes right after releasing its lost holds. */
    afterRelease?: Promise<number>
  }
}

const LONG: number = LONG_SESSION.sessionTimeout

let puppets: Puppets
test.beforeEach(async ({ server }, { tags }) => {
  puppets = new Puppets(server.origin, [], tags.includes('@whole-browser') ? findWholeChromium : findChromium)
  await puppets.start()
})
test.afterEach(() => puppets.end())

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

async function open(timeout = LONG, options: Parameters<typeof openKeeper>[3] = {}): Promise<Puppet> {
  const tab = await puppets.open()
  await openKeeper(tab, 'tabs', timeout, { ...NO_GIVING_WAY, ...options })
  return tab
}

async function visit(tab: Puppet, path: string): Promise<void> {
  await tab.page.goto(puppets.origin + path)
  await tab.page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
  await openKeeper(tab, 'tabs', LONG)
}

/** Takes one lock with each loss policy, and prepares `onReturn`. */
const hold = ({ page }: Puppet, event: 'resume' | 'pageshow' = 'resume') =>
  page.evaluate(async (type) => {
    const { keeper } = window
    window.lockHolds = {
      default: await keeper.locks.acquire('default'),
      suspended: await keeper.locks.acquire('suspended', { lossPolicy: 'suspended' }),
      lost: await keeper.locks.acquire('lost', { lossPolicy: 'lost' }),
    }
    const target = type === 'resume' ? document : window
    target.addEventListener(type, () => {
      const live = Object.keys(window.lockHolds).filter((name) => !window.lockHolds[name]?.signal.aborted)
      const written = keeper
        .counter('returns')
        .add(1)
        .then(() => 'done', String)
      window.onReturn = written.then((write) => ({ live, write }))
    })
  }, event)

const liveHolds = ({ page }: Puppet) =>
  page.evaluate(() => Object.keys(window.lockHolds).filter((name) => !window.lockHolds[name]?.signal.aborted))
const count = ({ page }: Puppet) => page.evaluate(() => window.keeper.counter('count').add(1))
const takeLock = ({ page }: Puppet) => page.evaluate(() => window.keeper.locks.request('default', () => undefined))

async function resume(tab: Puppet) {
  await tab.thaw()
  return tab.page.evaluate(() => window.onReturn)
}

test('a lone page keeps its session and its holds through a long freeze, offline and with `preload`', async () => {
  const tab = await open(8000, { preload: [] })
  await hold(tab)
  await tab.page.waitForFunction(
    () =>
      performance
        .getEntriesByType('resource')
        .some((one) => (one as PerformanceResourceTiming).initiatorType === 'fetch'),
    { polling: 50 },
  )
  await tab.page.setCacheEnabled(false)
  await tab.page.setOfflineMode(true)
  await tab.freeze()
  await pause(9000)
  expect(await resume(tab)).toEqual({ live: ['default', 'lost'], write: 'done' })
  expect(await liveHolds(tab)).toEqual(['default', 'lost'])
})

for (const cause of ['the option `worker`', 'a policy without blob:'])
  test(`with ${cause}, a frozen page keeps its worker, and continues offline`, async () => {
    const tab = await puppets.open()
    await tab.page.evaluate(async (hasOwnWorker) => {
      const policy = { httpEquiv: 'Content-Security-Policy', content: "worker-src 'self'" }
      document.head.append(Object.assign(document.createElement('meta'), policy))
      const own = { worker: () => new Worker('/workers/replica.ts', { type: 'module' }) }
      window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'tabs', ...(hasOwnWorker ? own : {}) })
      if (hasOwnWorker) return
      Object.defineProperty(document, 'hidden', { value: true })
      await new Promise((resolve) => addEventListener('securitypolicyviolation', resolve))
    }, cause.includes('option'))
    await hold(tab)
    await tab.page.setCacheEnabled(false)
    await tab.page.setOfflineMode(true)
    await tab.freeze()
    expect(await resume(tab)).toEqual({ live: ['default', 'suspended', 'lost'], write: 'done' })
  })

test("on a phone, a new tab takes over from a frozen one that has no copy of its worker's script", async () => {
  const frozen = await puppets.open()
  const other = await puppets.open()
  for (const { page } of [frozen, other])
    await page.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'Android' }))
  const fetched = frozen.page.evaluate(
    () =>
      new Promise((resolve) => {
        window.fetch = () => {
          setTimeout(resolve)
          return Promise.reject(new TypeError('offline'))
        }
      }),
  )
  await openKeeper(frozen, 'tabs', LONG)
  await fetched
  await hold(frozen)
  // The log must be idle, because a freeze inside a transaction would block it.
  await pause(3000)
  await frozen.freeze()
  await openKeeper(other, 'tabs', LONG)
  expect(await count(other)).toBe(1)
  expect(await resume(frozen)).toMatchObject({ live: expect.not.arrayContaining(['default']) })
  expect(await count(frozen)).toBe(2)
})

test('on a phone, a visible tab is not evicted while its worker is busy, as when it loads a large tree', async () => {
  const [busy, other] = [await puppets.open(), await puppets.open()]
  for (const { page } of [busy, other])
    await page.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'Android' }))
  // Both pages are visible, like two windows side by side.
  await busy.page.evaluate(() => void Object.defineProperty(document, 'hidden', { value: false }))
  await openKeeper(busy, 'tabs', LONG)
  // The log must be idle, because an unfinished transaction would prevent an eviction too.
  await pause(3000)
  const [worker] = busy.page.workers()
  const blocked = worker?.evaluate(() => {
    for (const end = performance.now() + 8000; performance.now() < end;);
  })
  await Promise.all([blocked, openKeeper(other, 'tabs', LONG)])
  expect([await count(other), await count(busy)]).toEqual([1, 2])
  expect(busy.page.workers().map((one) => one === worker)).toEqual([true])
})

test('a frozen page with `inlineWorker` gives up its replica, and resumes offline', async () => {
  const tab = await puppets.open()
  await tab.page.evaluate(`import('/src/keeper/inline-worker.ts').then(async ({ inlineWorker }) => {
    window.keeper = await tabkeeper.Keeper.open({ ensemble: 'tabs', sessionTimeout: ${LONG}, worker: inlineWorker })
  })`)
  await hold(tab)
  await tab.freeze()
  const other = await open()
  expect(await count(other)).toBe(1)
  await other.page.evaluate(() => window.keeper.close())
  await tab.page.setOfflineMode(true)
  expect(await resume(tab)).toEqual({ live: ['lost'], write: 'done' })
})

test('a frozen page that keeps its worker beside another tab aborts its default holds before it resumes', async () => {
  await open()
  const tab = await puppets.open()
  await tab.page.evaluate(async (sessionTimeout) => {
    const worker = (): Worker => new Worker('/workers/replica.ts', { type: 'module' })
    window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'tabs', sessionTimeout, worker })
  }, LONG)
  await hold(tab)
  await tab.freeze()
  expect(await resume(tab)).toEqual({ live: ['suspended', 'lost'], write: 'done' })
})

test('a tab opens beside a frozen one, whose default holds abort before it resumes', async () => {
  const frozen = await open()
  await hold(frozen)
  await count(frozen)
  await frozen.freeze()
  const fresh = await puppets.open()
  await visit(fresh, '/test/browser/pages/blank.html')
  expect(await count(fresh)).toBe(2)
  await fresh.page.close()
  expect(await resume(frozen)).toEqual({ live: ['lost'], write: 'done' })
  expect(await count(frozen)).toBe(3)
})

test('default holds abort before a `resume` listener that captures the event', async () => {
  await open()
  const tab = await open()
  await hold(tab)
  const seen = await tab.page.evaluateHandle(() => {
    const aborted: unknown[] = []
    addEventListener('resume', () => aborted.push(window.lockHolds['default']?.signal.aborted), { capture: true })
    return aborted
  })
  await tab.freeze()
  await resume(tab)
  expect(await seen.jsonValue()).toEqual([true])
})

test('a keeper that is closed as its page freezes releases all its Web Locks', async () => {
  const tab = await open()
  await tab.page.evaluate(() => document.addEventListener('freeze', () => void window.keeper.close()))
  await tab.freeze()
  await tab.thaw()
  await expect.poll(() => tab.page.evaluate(async () => (await navigator.locks.query()).held)).toEqual([])
})

test('a crashed sibling leaves a lone page, but a cleared localStorage does not', async () => {
  const [tab, sibling] = [await open(), await open()]
  await hold(tab)
  await pause(1000)
  await sibling.crash()
  await tab.page.waitForFunction(() => Object.values(localStorage).includes('crashed'), { polling: 50 })
  await pause(2000)
  await tab.freeze()
  expect(await resume(tab)).toEqual({ live: ['default', 'lost'], write: 'done' })
  await count(await open())
  await pause(1000)
  await tab.page.evaluate(() => localStorage.clear())
  await tab.freeze()
  expect(await resume(tab)).toEqual({ live: ['lost'], write: 'done' })
})

test('two of three voters freeze: the third gets their locks, and they return with new sessions', async () => {
  const tabs = [await open(6000), await open(), await open()] as const
  const [holder, other, visible] = tabs
  await expect.poll(async () => (await inspectPuppet(visible)).voters.length).toBe(3)
  await hold(holder)
  await holder.freeze()
  await other.freeze()
  await takeLock(visible)
  expect(await resume(holder)).toEqual({
    live: [],
    write: expect.stringMatching(/^LockLostError: .*the lock "default"/),
  })
  await holder.page.evaluate(async () => {
    for (const lost of Object.values(window.lockHolds)) await lost.release()
  })
  await other.thaw()
  for (const [at, tab] of tabs.entries()) expect(await count(tab)).toBe(at + 1)
})

for (const writes of ['sent', 'lost'] as const) {
  test(`a freeze returns a running task without a crash if the page's last writes are ${writes}`, async () => {
    const frozen = await open()
    const id = await frozen.page.evaluate(async (isLost) => {
      const queue = window.keeper.queue('q')
      const task = await queue.add('work', null, { maxCrashes: 0 })
      await new Promise((started) => void queue.worker({ work: () => new Promise(() => started(null)) }))
      // As on a device that is too busy to run the worker in time.
      if (isLost) MessagePort.prototype.postMessage = () => undefined
      return task.id
    }, writes === 'lost')
    await frozen.freeze()
    const { page } = await open()
    const result = await page.evaluate(async (task) => {
      const queue = window.keeper.queue('q')
      await queue.worker({ work: () => 'finished' })
      return queue.handle('work', task).result()
    }, id)
    expect(result).toBe('finished')
  })
}

test('a page that freezes while it opens holds up no other, and opens when it resumes', async () => {
  const [frozen, other] = [await puppets.open(), await puppets.open()]
  await openKeeper(other, 'tabs', LONG)
  const release = await other.page.evaluateHandle(
    (name) =>
      new Promise<() => void>(
        (held) => void navigator.locks.request(name, () => new Promise<void>((free) => held(free))),
      ),
    bootstrapLock('tabs'),
  )
  const opening = openKeeper(frozen, 'tabs', LONG)
  await frozen.page.waitForFunction(() => window.told?.some((one) => one.includes('another tab')), { polling: 50 })
  await frozen.freeze()
  await release.evaluate((free) => free())
  expect(await count(await open())).toBe(1)
  await frozen.thaw()
  await opening
  expect(await count(frozen)).toBe(2)
})

test('a page that was frozen during a sign-out closes its keeper when it resumes', async () => {
  const frozen = await open()
  const { page } = await open()
  await frozen.freeze()
  await page.evaluate(() => window.tabkeeper.Keeper.forget({ ensemble: 'tabs', force: true }))
  await frozen.thaw()
  await frozen.page.waitForFunction(() => window.keeper.state === 'closed', { polling: 50 })
  expect(await frozen.page.evaluate(() => window.told)).toContainEqual(expect.stringMatching(/^Removed/))
})

test('a page keeps its default holds while it is blocked for long and the leader closes', async () => {
  const leader = await open()
  const busy = await open(10_000)
  await hold(busy)
  const shown = new Promise<Dialog>((resolve) => busy.page.once('dialog', resolve))
  const blocked = busy.page.evaluate(() => alert('blocked'))
  const dialog = await shown
  await leader.page.close()
  await pause(14_000)
  await dialog.dismiss()
  await blocked
  await count(busy)
  expect(await liveHolds(busy)).toEqual(['default', 'lost'])
})

test('after Back from a page that has ended its session, a write succeeds unless it is under a lost lock @whole-browser', async () => {
  const tab = await puppets.open()
  let outcome: Awaited<Window['onReturn']>
  // The browser does not always keep the page.
  for (let n = 0; n < 6 && outcome === undefined; n++) {
    await visit(tab, `/test/browser/pages/blank.html?list${n}`)
    await hold(tab, 'pageshow')
    await tab.page.evaluate(() =>
      addEventListener('pageshow', () => {
        for (const lost of Object.values(window.lockHolds)) void lost.release()
        window.afterRelease = window.keeper.counter('returns').add(1)
      }),
    )
    // Chromium evicts a cached page whose pending import runs, so this waits for the prefetching.
    await pause(3000)
    await visit(tab, `/test/browser/pages/blank.html?item${n}`)
    await tab.page.goBack()
    outcome = await tab.page.evaluate(() => window.onReturn)
  }
  expect(outcome).toEqual({ live: [], write: expect.stringMatching(/^LockLostError: .*the lock "default"/) })
  expect(await tab.page.evaluate(() => window.afterRelease)).toBe(1)
})
