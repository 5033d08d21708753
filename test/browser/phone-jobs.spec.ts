// What a job needs on a phone: a screen that stays on, and new Blobs when WebKit has lost the old.
import type { TaskContext } from '../../src/index.ts'
import { expect, type Page } from './fixtures.ts'
import { open } from './in-page.ts'
import { test } from './servers.ts'

/** Runs in a page, and records its wake locks, because a headless browser has no screen. */
function recordWakeLocks(): void {
  window.seen = []
  navigator.wakeLock.request = async () => {
    window.seen.push('request')
    return { released: false, release: async () => void window.seen.push('release') } as WakeLockSentinel
  }
}

test('a restart of the storage returns running tasks without a retry, and `shared` is read again', {
  tag: '@gate',
}, async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await page.evaluate("import('/test/browser/pages/storage-faults.ts').then((faults) => { window.faults = faults })")
  const seen = await page.evaluate(async () => {
    const keeper = await window.tabkeeper.Keeper.open({ ensemble: 'lost', worker: () => window.faults.faultyWorker() })
    const queue = keeper.queue('photos')
    const values = new Set<unknown>()
    let setups = 0
    const read = async (_: unknown, { shared, setup, signal }: TaskContext): Promise<string> => {
      values.add(shared)
      if ((await setup(() => ++setups)) > 1) return (shared as Blob).text()
      window.faults.strike('disconnect')
      return new Promise((_, reject) => signal.addEventListener('abort', reject))
    }
    const job = await queue.map('read', [1, 2], { shared: new Blob(['logo']), retry: { max: 0 } })
    await job.added
    await queue.worker({ read })
    return { results: await job.result(), values: values.size, setups }
  })
  expect(seen).toEqual({ results: ['logo', 'logo'], values: 2, setups: 2 })
})

test('a handler that meets dead Blobs before any restart is not blamed, but other failures count', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  await page.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'AppleWebKit/605' }))
  await open(page, 'dead')
  const seen = await page.evaluate(async () => {
    const made: Blob[] = []
    window.Blob = new Proxy(Blob, {
      construct: (...given) => made[made.push(Reflect.construct(given[0], given[1])) - 1] as Blob,
    })
    const queue = window.keeper.queue('photos')
    let runs = 0
    const read = (): never => {
      if (++runs === 1) for (const blob of made) blob.text = () => Promise.reject(new DOMException('', 'NotFoundError'))
      throw new Error(`run ${runs}`)
    }
    await queue.worker({ read })
    return (await queue.add('read', 1, { retry: { max: 0 } })).result().catch(String)
  })
  expect(seen).toContain('run 2')
})

test('keepAwake holds a wake lock while a worker or a job has work, and is off by default', async ({ tabs }) => {
  const pages = (await tabs(2)) as [Page, Page]
  const [owner, helper] = pages
  for (const page of pages) await page.evaluate(recordWakeLocks)
  for (const page of pages) await open(page, 'awake')
  const calls = () => Promise.all(pages.map((page) => page.evaluate(() => window.seen.join())))
  const refusals = await helper.evaluate(async () => {
    const queue = window.keeper.queue('q')
    await queue.worker(
      { wait: () => new Promise((resolve) => addEventListener('finish', () => resolve(1))) },
      { keepAwake: true },
    )
    await queue.worker({ plain: () => 1 })
    await (await queue.map('plain', [1])).result()
    const bad = { keepAwake: 'yes' as never }
    const tried = [queue.worker({ plain: () => 1 }, bad), queue.map('plain', [], bad)]
    return Promise.all(tried.map((call) => call.catch(({ code, path }) => `${code} ${path}`)))
  })
  expect(refusals).toEqual(['BadArguments keepAwake', 'BadArguments keepAwake'])
  expect(await calls()).toEqual(['', ''])
  await owner.evaluate(async () => (await window.keeper.queue('q').map('wait', [1], { keepAwake: true })).added)
  await expect.poll(calls).toEqual(['request', 'request'])
  // A lock without work would be released after 5 s.
  await owner.waitForTimeout(5500)
  expect(await calls()).toEqual(['request', 'request'])
  await helper.evaluate(() => dispatchEvent(new Event('finish')))
  await expect.poll(calls).toEqual(['request,release', 'request,release'])
})

test('a guest with keepAwake holds a wake lock for its task', async ({ browsers, servers }) => {
  const [member, guest] = (await browsers(2)) as [Page, Page]
  await open(member, 'awake', { signaling: [await servers.signal()], secret: 'a secret of 16 bytes or more' })
  const link = await member.evaluate(async () => {
    await window.keeper.queue('q').serveGuests({ check: () => true })
    return window.keeper.invitation({ role: 'guest', queue: 'q', tasks: ['one'] })
  })
  await guest.evaluate(recordWakeLocks)
  await guest.evaluate(
    async (at) => void (await window.tabkeeper.workFor(at, { one: () => 1 }, { keepAwake: true })),
    link,
  )
  expect(await guest.evaluate(() => window.seen)).toEqual([])
  await member.evaluate(async () => (await window.keeper.queue('q').add('one', null)).result())
  await expect.poll(() => guest.evaluate(() => window.seen)).toEqual(['request', 'release'])
})
