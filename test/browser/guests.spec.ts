import type { Guest } from '../../src/index.ts'
import { blocksOf } from '../fixtures/documents.ts'
import { run } from './examples.ts'
import { expect, type Page } from './fixtures.ts'
import { LONG_SESSION, open } from './in-page.ts'
import { linkAt, restore } from './recordings.ts'
import { test } from './servers.ts'

const [serves = '', works = ''] = blocksOf('test/browser/guests.spec.ts', 'docs/reference/guests.md', 2)

const serve = (page: Page): Promise<void> =>
  page.evaluate(async () => void (await window.keeper.queue('q').serveGuests({ check: () => true })))
const invite = (page: Page, terms: { readonly expires?: number } = {}): Promise<string> =>
  page.evaluate(
    (more) => window.keeper.invitation({ role: 'worker', queue: 'q', tasks: ['scale', 'twice'], ...more }),
    terms,
  )
const ended = (page: Page): Promise<string> => page.evaluate(() => (window.kept as Guest).ended)

test('the examples of docs/reference/guests.md: a guest computes a job, and its link is revoked', async ({
  browsers,
  servers,
}) => {
  const [member, guest] = (await browsers(2)) as [Page, Page]
  const address = await servers.signal()
  const served = run(member, serves.replace('wss://signal.example.org', address))
  const link = String(await (await member.waitForFunction(() => window.printed?.[0])).jsonValue())
  await guest.evaluate((hash) => history.replaceState(null, '', hash), new URL(link).hash)
  expect(await run(guest, works)).toEqual(['revoked after 3 results'])
  expect(await served).toEqual([link, '12,35,99'])
})

test('a guest runs a job and a file in Web Workers, without a replica, and moves to another tab', async ({
  tabs,
  browsers,
  servers,
}, testInfo) => {
  const options = { signaling: [await servers.signal()], secret: new Uint8Array(32).fill(1) }
  const [first, second] = (await tabs(2)) as [Page, Page]
  const [guest] = (await browsers(1)) as [Page]
  await open(second, 'pool', options)
  await open(first, 'pool', { ...options, ...LONG_SESSION })
  await serve(first)
  const link = await invite(first)
  const workers: string[] = []
  guest.on('worker', (worker) => workers.push(worker.url()))
  const refusal = await guest.evaluate(async (text) => {
    const { Keeper, workFor } = window.tabkeeper
    const handlers = new URL('/test/browser/pages/guest-handlers.ts', location.href)
    window.kept = await workFor(text, handlers, { slots: 2, device: '<b>a laptop</b>', onNotice: () => undefined })
    return Keeper.join(text).catch(({ code, message }) => `${code}: ${message}`)
  }, link)
  expect(refusal).toMatch(/^BadArguments: .*workFor/)

  const results = await second.evaluate(async () => {
    const queue = window.keeper.queue('q')
    const job = await queue.map('scale', Array(500).keys(), { shared: { factor: 3 } })
    const file = await queue.add('twice', new Blob([new Uint8Array(2_000_000)], { type: 'image/png' }))
    const { size, type } = (await file.result()) as Blob
    return { size, type, isRight: (await job.result()).every((value, at) => value === 3 * at) }
  })
  expect(results).toEqual({ size: 4_000_000, type: 'image/png', isRight: true })
  expect(workers.filter((url) => !url.includes('guest-handlers'))).toEqual([])
  expect(await guest.evaluate(() => indexedDB.databases())).toEqual([])

  await serve(second)
  await first.close({ runBeforeUnload: true })
  // The closed tab's session would keep its worker for ten minutes, if that tab had not ended it.
  const size = await second.evaluate(async () => {
    const task = await window.keeper.queue('q').add('twice', new Blob(['a']))
    return ((await task.result({ timeout: 60_000 })) as Blob).size
  })
  expect(size).toBe(2)

  await second.evaluate(async (path) => {
    const { showInspector } = await import(path)
    showInspector(document.body, window.keeper)
  }, '/src/inspector/index.ts')
  await second.getByRole('tab', { name: 'Queues' }).click()
  await expect(second.getByRole('list', { name: 'Guests' })).toContainText(/<b>a laptop<\/b>.*finished, 0 refused/)
  await second.screenshot({ path: testInfo.outputPath('guests.png') })
  await second.evaluate((text) => window.keeper.revoke(text), link)
  expect(await ended(guest)).toBe('revoked')
})

test('a link expires for a connected guest and for a new one', async ({ browsers, servers }) => {
  const [member, guest] = (await browsers(2)) as [Page, Page]
  await open(member, 'pool', { signaling: [await servers.signal()], secret: new Uint8Array(32).fill(1) })
  await serve(member)
  const work = (link: string): Promise<string> =>
    guest.evaluate(async (text) => {
      try {
        window.kept = await window.tabkeeper.workFor(text, { scale: () => 0 })
        return 'served'
      } catch (error) {
        return (error as { code: string }).code
      }
    }, link)
  const link = await invite(member, { expires: 5000 })
  expect(await work(link)).toBe('served')
  expect(await ended(guest)).toBe('expired')
  expect(await work(link)).toBe('NoAuth')
})

test('a link of 0.4 admits a guest, and is listed and revoked by its id', async ({ browsers, servers }) => {
  const [member, guest] = (await browsers(2)) as [Page, Page]
  const signaling = await servers.signal()
  const { notes } = await restore(member, '0.4', 'links')
  const link = linkAt(notes['guest'], signaling)
  await member.evaluate(async (url) => {
    window.keeper = await window.tabkeeper.Keeper.openGroup({
      name: 'board',
      signaling: [url],
      onInvitation: () => false,
    })
  }, signaling)
  await serve(member)
  await guest.evaluate(async (text) => {
    window.kept = await window.tabkeeper.workFor(text, { scale: (n) => 3 * Number(n) })
  }, link)
  const seen = await member.evaluate(async () => {
    const { keeper } = window
    const result = await (await keeper.queue('q').add('scale', 2)).result()
    await keeper.invitation({ role: 'guest', queue: 'other', tasks: ['scale'], name: 'Ann' })
    const before = await keeper.guestLinks()
    await keeper.revoke(before[0]?.id ?? '')
    return { result, before, after: await keeper.guestLinks() }
  })
  const old = { name: null, queue: 'q', tasks: ['scale', 'twice'], expiresAt: null }
  expect(seen).toMatchObject({ result: 6, before: [old, { name: 'Ann' }], after: [{ name: 'Ann' }] })
  expect(await ended(guest)).toBe('revoked')
})

test('a guest that stops or reloads with a task does not count as lost @alone', async ({ browsers, servers }) => {
  const [member, guest] = (await browsers(2)) as [Page, Page]
  await open(member, 'pool', { signaling: [await servers.signal()], secret: new Uint8Array(32).fill(1) })
  await serve(member)
  const link = await invite(member)
  await member.evaluate(async () => void (await window.keeper.queue('q').add('scale', 1)))
  for (const leave of [() => guest.evaluate(() => (window.kept as Guest).close()), () => guest.reload()]) {
    await guest.evaluate(async (text) => {
      window.seen = []
      window.kept = await window.tabkeeper.workFor(text, { scale: () => new Promise(() => window.seen.push('task')) })
    }, link)
    await guest.waitForFunction(() => window.seen.length > 0)
    await leave()
  }
  const reasons = () => member.evaluate(async () => (await window.keeper.queue('q').guests()).map((one) => one.ended))
  await expect.poll(reasons).toEqual(['it has left', 'it has left'])
})
