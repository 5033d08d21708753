import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import { SignalServer } from '../../src/node/index.ts'
import { removeWebRtc } from './broken-webrtc.ts'
import { expect, type Page } from './fixtures.ts'
import { LONG_SESSION, open } from './in-page.ts'
import { HERE, test } from './servers.ts'

const opening = (page: Page) =>
  page.evaluate(() =>
    window.tabkeeper.Keeper.open({ ensemble: 'deployed', signal: AbortSignal.timeout(60_000) }).then(
      () => ({ code: 'open', message: '' }),
      ({ code, message }) => ({ code: String(code), message: String(message) }),
    ),
  )

test('a page that was loaded before a deployment, and opens its keeper after it, is told to reload', async ({
  tabs,
  context,
  complaints,
}) => {
  const [page, other] = (await tabs(2)) as [Page, Page]
  // Most hosts answer a path that is gone with the application's first page, others with an error.
  await context.route('**/assets/**', (route) => route.fulfill({ contentType: 'text/html', body: '<!doctype html>' }))
  expect(await opening(page)).toEqual({ code: 'UpdateNeeded', message: expect.stringMatching(/reload the page/) })
  await context.unroute('**/assets/**')
  await context.route('**/assets/**', (route) => route.fulfill({ status: 404 }))
  expect(await opening(other)).toEqual({ code: 'UpdateNeeded', message: expect.stringMatching(/reload the page/) })
  // The browser itself reports the files that it could not load.
  complaints.length = 0
})

/** Waits until the page has prefetched, and removes its scripts. Returns those that it then misses. */
async function deployAgain(page: Page): Promise<string[]> {
  await page.evaluate(async () => {
    const loaded = (): string[] => performance.getEntriesByType('resource').map(({ name }) => name)
    for (let seen = 0; seen < loaded().length || !loaded().join().includes('queue-chunk');) {
      seen = loaded().length
      await new Promise((resolve) => setTimeout(resolve, 2000))
    }
  })
  await page.context().route('**/next-deployment/*', (route, request) => {
    const file = new URL(`../../lib/${basename(request.url())}`, import.meta.url)
    return route.fulfill({ path: fileURLToPath(file) })
  })
  const missed: string[] = []
  // Routing also turns the HTTP cache off.
  await page.context().route('**/assets/**', (route) => {
    missed.push(route.request().url())
    return route.fulfill({ status: 404 })
  })
  return missed
}

const runFeatures = (page: Page, name: string) =>
  page.evaluate(async (name) => {
    const { keeper } = window
    const queue = keeper.queue(name)
    await queue.worker({ size: (file) => (file as Blob).size })
    // A module of handlers is the application's own script, which the site still has.
    const code = `import { serveTasks } from '${origin}/next-deployment/index.js'; serveTasks({ idle: () => 0 })`
    await (await queue.worker(new URL(URL.createObjectURL(new Blob([code], { type: 'text/javascript' }))))).close()
    await queue.schedule('daily', { cron: '0 9 * * *' }, { name: 'other', input: 1 })
    await keeper.services.offer(name, { double: (n: number) => 2 * n })
    await keeper.inspect()
    keeper.channel(name).postMessage('hello')
    return [
      await keeper.locks.request(name, () => 'locked'),
      (await keeper.leases.obtain(name, 30_000, { holder: 'leased' }))?.holder,
      ...(await (await queue.map('size', [new Blob([new Uint8Array(300_000)])])).result()),
    ]
  }, name)
const USED = ['locked', 'leased', 300_000]

test('idle pages use every feature after their scripts were removed from the site', async ({
  browsers,
  servers,
  complaints,
}) => {
  const server = await SignalServer.start({ listen: HERE, keep: servers.folder, firstStart: true })
  try {
    const options = {
      signaling: [`ws://127.0.0.1:${server.address.port}`],
      secret: new Uint8Array(32),
      ...LONG_SESSION,
    }
    const [member, client, newcomer] = (await browsers(3)) as [Page, Page, Page]
    await open(member, 'deployed', options)
    await open(client, 'deployed', { ...options, role: 'client' })
    const missed = await Promise.all([member, client].map(deployAgain))
    expect([await runFeatures(member, 'a'), await runFeatures(client, 'b')]).toEqual([USED, USED])

    await newcomer.evaluate(removeWebRtc)
    const link = await member.evaluate(async () => {
      await window.keeper.queue('q').serveGuests({ check: () => true })
      return window.keeper.invitation({ role: 'guest', queue: 'q', tasks: ['echo'] })
    })
    await newcomer.evaluate(async (text) => void (await window.tabkeeper.workFor(text, { echo: (n) => n })), link)
    expect(await member.evaluate(async () => (await window.keeper.queue('q').add('echo', 7)).result())).toBe(7)
    await open(newcomer, 'deployed', options)
    expect(missed.flat()).toEqual([])

    // This starts new workers, which try their files first.
    await member.evaluate(async () => {
      window.keeper = await window.keeper.changeSecret({ secret: new Uint8Array(32).fill(1) })
      await window.keeper.create('/after')
    })
    await expect.poll(() => client.evaluate(() => window.notices.join())).toContain('SecretChanged')
    expect(missed.flat().filter((url) => !/\/replica-/.test(url))).toEqual([])
    complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('404')))
  } finally {
    await server.close()
  }
})

test('an idle tab without signaling links to a tab of the next deployment', async ({ tabs }) => {
  const [page, other] = (await tabs(2)) as [Page, Page]
  await open(page, 'deployed', LONG_SESSION)
  const missed = await deployAgain(page)
  expect(await runFeatures(page, 'a')).toEqual(USED)
  await other.evaluate(async (path) => {
    window.tabkeeper = await import(path)
  }, '/next-deployment/index.js')
  await open(other, 'deployed')
  expect(missed).toEqual([])
})
