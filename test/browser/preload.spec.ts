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

test('by default, schedules and invitations work offline, and no dispatcher is loaded', async ({ tabs, context }) => {
  const [page] = (await tabs(1)) as [Page]
  await open(page, 'train')
  await expect
    .poll(() => loadedChunks(page))
    .toEqual(['background-chunk', 'channels-chunk', 'queue-chunk', 'rtc-connection', 'schedule-times'])
  await context.setOffline(true)
  expect(await scheduleAndInvite(page)).toEqual([1, 'string'])
})
