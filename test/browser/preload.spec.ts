import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'

const CHUNKS = [
  'background-chunk',
  'channels-chunk',
  'page-dispatcher',
  'queue-chunk',
  'rtc-connection',
  'schedule-times',
]

/** Waits until the page has stopped loading scripts, and returns those of CHUNKS among them. */
async function loadedChunks(page: Page): Promise<string[]> {
  const names = await page.evaluate(async () => {
    const loaded = (): string[] => performance.getEntriesByType('resource').map(({ name }) => name)
    for (let seen = 0; seen < loaded().length;) {
      seen = loaded().length
      await new Promise((resolve) => setTimeout(resolve, 1500))
    }
    return loaded()
  })
  return CHUNKS.filter((chunk) => names.some((name) => name.includes(`/${chunk}`)))
}

const scheduleAndInvite = (page: Page) =>
  page.evaluate(async () => {
    const queue = window.keeper.queue('q')
    await queue.schedule('daily', { cron: '0 9 * * *' }, { name: 'x', input: 1 })
    return [(await queue.schedules()).length, typeof (await window.keeper.invitation())]
  })

test('with `preload: []` a page loads no feature until it uses it', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'small', { preload: [] })
  await page.evaluate(() => window.keeper.locks.request('one', () => undefined))
  expect(await loadedChunks(page)).toEqual([])
  expect(await scheduleAndInvite(page)).toEqual([1, 'string'])
})

test('what `preload` names is loaded while `open` still waits for its worker', async ({ tabs, context }) => {
  const [page] = (await tabs(1)) as [Page]
  const requested = page.waitForRequest(/queue-chunk/)
  await context.route('**/assets/replica-*', (route) => requested.then(() => route.continue()))
  await open(page, 'small', { preload: ['queues'] })
  await expect.poll(() => loadedChunks(page)).toEqual(['queue-chunk'])
})

test('by default, the first lock needs no more bytes than with `preload: []`', async ({ browsers }) => {
  /** Returns when the lock was granted. */
  const untilFirstLock = (page: Page, options: { preload?: [] }) =>
    page.evaluate(async (options) => {
      window.keeper = await window.tabkeeper.Keeper.open({ ensemble: 'first', ...options })
      const openedAt = performance.now()
      // The lock is taken for a moment, so that the page is idle while its call waits.
      const hold = await window.keeper.locks.acquire('one')
      setTimeout(() => void hold.release(), 300)
      const grantedAt = await window.keeper.locks.request('one', () => performance.now())
      // The prefetch does not wait for a call that takes over a second, as on a busy machine.
      return Math.min(grantedAt, openedAt + 900)
    }, options)
  /** Returns the bytes of each script that the page has requested before this time. */
  const scriptsUntil = (page: Page, time: number) =>
    page.evaluate((time) => {
      const entries = performance.getEntriesByType('resource') as PerformanceResourceTiming[]
      const scripts = entries.filter(({ name, startTime }) => name.endsWith('.js') && startTime < time)
      return Object.fromEntries(scripts.map(({ name, encodedBodySize }) => [name, encodedBodySize]))
    }, time)
  const [small, page] = (await browsers(2)) as [Page, Page]
  await untilFirstLock(small, { preload: [] })
  const grantedAt = await untilFirstLock(page, {})
  await expect.poll(() => loadedChunks(page)).toContain('queue-chunk')
  const needed = await scriptsUntil(small, Number.MAX_SAFE_INTEGER)
  const early = Object.entries(await scriptsUntil(page, grantedAt))
  expect(early.length).toBeGreaterThan(0)
  expect(early.filter(([name]) => !(name in needed))).toEqual([])
})

test('by default, schedules and invitations work offline, and no dispatcher is loaded', async ({ tabs, context }) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'train')
  await expect
    .poll(() => loadedChunks(page))
    .toEqual(['background-chunk', 'channels-chunk', 'queue-chunk', 'rtc-connection', 'schedule-times'])
  await context.setOffline(true)
  expect(await scheduleAndInvite(page)).toEqual([1, 'string'])
})
