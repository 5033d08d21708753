import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { inspect, open } from './in-page.ts'
import { SECRET } from './secret.ts'

/*
 * One person invites another. Each page has a browser of its own.
 */

let server: SignalServer
test.beforeAll(async () => {
  server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, firstStart: true })
})
test.afterAll(() => server.close())

const shared = () => ({ signaling: [`ws://127.0.0.1:${server.address.port}/`], secret: SECRET })

interface Jobs {
  readonly size: { readonly in: Blob; readonly out: number }
}

test('the next photos do not wait for a friend whose browser has gone @alone', async ({ browsers, crash }) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  for (const page of [ann, bob]) await open(page, 'photos', shared())
  const run = (count: number): Promise<number> =>
    ann.evaluate(async (photos) => {
      const began = performance.now()
      const queue = window.keeper.queue<Jobs>('photos')
      const photo = () => new Blob([crypto.getRandomValues(new Uint8Array(50_000))])
      const tasks = await Promise.all(Array.from({ length: photos }, () => queue.add('size', photo())))
      for (const task of tasks) await task.result()
      return performance.now() - began
    }, count)
  await ann.evaluate(() => window.keeper.queue<Jobs>('photos').worker({ size: (photo) => photo.size }))
  await run(1)
  // Both browsers keep files.
  const holders = () => ann.evaluate(async () => (await window.keeper.getChildren('/tk/holders')).children.length)
  await expect.poll(holders).toBe(2)

  await crash(bob)
  expect(await run(10)).toBeLessThan(5000)
})

test('a page that returns alone is told which device to open, and when the wait is over', async ({ browsers }) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await open(ann, 'plans', { ...shared(), device: "Ann's laptop" })
  await open(bob, 'plans', { ...shared(), device: '<b>Bob $& phone</b>' })
  const devices = (page: Page) =>
    page.evaluate(async () => Object.values((await window.keeper.inspect()).devices ?? {}).sort())
  for (const page of [ann, bob]) await expect.poll(() => devices(page)).toEqual(['<b>Bob $& phone</b>', "Ann's laptop"])

  // Ann leaves first, so the vote is with Bob.
  await ann.evaluate(() => window.keeper.close())
  await expect.poll(() => bob.evaluate(async () => (await window.keeper.inspect()).role)).toBe('leading')
  await ann.reload()
  await bob.reload()
  await Promise.all([ann, bob].map((page) => page.waitForFunction(() => 'tabkeeper' in window)))
  const opened = open(ann, 'plans', { ...shared(), device: "Ann's laptop" })
  const notices = () => ann.evaluate(() => window.notices)
  await expect
    .poll(notices)
    .toContainEqual(expect.stringMatching(/^NoQuorum: This page waits for the page on <b>Bob \$& phone<\/b>[:,]/))

  await open(bob, 'plans', shared())
  await opened
  expect((await notices()).at(-1)).toBe('Over: This page is connected to "plans" now.')
})

/** What this browser stores of ensembles, beside the random id of its profile. */
const stored = (page: Page) =>
  page.evaluate(async () => {
    const databases = (await indexedDB.databases()).map(({ name = '' }) => name)
    const files: string[] = []
    const list = async (folder: FileSystemDirectoryHandle): Promise<void> => {
      for await (const one of folder.values()) {
        if (one.kind === 'directory') await list(one as FileSystemDirectoryHandle)
        else files.push(one.name)
      }
    }
    await list(await navigator.storage.getDirectory())
    const keys = Object.keys(localStorage).filter((key) => key !== 'TABKEEPER_DEBUG')
    return [...databases.filter((name) => name !== 'tabkeeper-browser'), ...files, ...keys]
  })

const forget = (page: Page, ensemble: string, force = false): Promise<string> =>
  page.evaluate(
    ([name, yes]) =>
      window.tabkeeper.Keeper.forget({ ensemble: name, force: yes }).then(
        () => 'done',
        ({ code, message }) => `${code}: ${message}`,
      ),
    [ensemble, force] as const,
  )

test('a user signs out: the friend has everything and keeps writing, and nothing stays in the browser', async ({
  browsers,
}) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  const other = await ann.context().newPage()
  await other.goto(ann.url())
  await other.waitForFunction(() => 'tabkeeper' in window)
  for (const page of [ann, other, bob]) await open(page, 'library', shared())
  await ann.evaluate(async () => {
    await window.keeper.queue<Jobs>('photos').add('size', new Blob(['a photo']))
    await window.keeper.create('/last', 'written just before').then(() => undefined)
  })
  expect((await stored(ann)).length).toBeGreaterThan(2)

  expect(await forget(ann, 'library')).toBe('done')
  expect(await stored(ann)).toEqual([])
  expect(await other.evaluate(() => [window.keeper.state, window.notices.at(-1)])).toEqual([
    'closed',
    expect.stringMatching(/^Removed: This browser has forgotten "library"/),
  ])
  await bob.evaluate(async () => {
    const { data } = await window.keeper.getData('/last')
    await window.keeper.setData('/last', `${new TextDecoder().decode(data ?? undefined)}, and read`)
  })
  const { replica, voters } = await inspect(bob)
  expect(voters).toEqual([replica])
})

test("signing out on a group's last page is refused, naming the devices that depend on it", async ({ browsers }) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await open(ann, 'diary', shared())
  await open(bob, 'diary', { ...shared(), device: "Bob's phone" })
  const devices = () => ann.evaluate(async () => Object.values((await window.keeper.inspect()).devices ?? {}))
  await expect.poll(devices).toEqual(["Bob's phone"])
  await bob.close()
  const refusal = await forget(ann, 'diary')
  expect(refusal).toMatch(/^BadArguments: .*Bob's phone could not continue without it/)
  await ann.evaluate(() => window.keeper.create('/still-here').then(() => undefined))
  expect(await forget(ann, 'diary', true)).toBe('done')
  expect(await stored(ann)).toEqual([])
  expect(await ann.evaluate(() => window.keeper.state)).toBe('closed')
})

test('a link without signaling reports in another browser that it works only in the one that made it', async ({
  browsers,
}) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await open(ann, 'local', { device: "Ann's laptop" })
  const link = await ann.evaluate(() => window.keeper.invitation())
  const join = (page: Page): Promise<string> =>
    page.evaluate(
      (text) =>
        window.tabkeeper.Keeper.join(text).then(
          () => 'joined',
          ({ code, message }) => `${code}: ${message}`,
        ),
      link,
    )
  expect(await join(bob)).toMatch(/^NoNode: This link is good only in the browser that made it, on Ann's laptop\./)
  const tab = await ann.context().newPage()
  await tab.goto(ann.url())
  await tab.waitForFunction(() => 'tabkeeper' in window)
  expect(await join(tab)).toBe('joined')
})

test("navigating between pages of the site stalls neither the friend's writes nor the user's own", {
  tag: ['@alone', '@slow'],
}, async ({ browsers }) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await open(ann, 'shop', shared())
  await open(bob, 'shop', shared())
  await expect.poll(async () => (await inspect(bob)).role).toBe('following')
  await bob.evaluate(() => window.keeper.create('/clicks').then(() => undefined))
  const write = (page: Page) =>
    page.evaluate(async () => {
      await window.keeper.setData('/clicks', 'clicked')
      const { epoch, voters } = await window.keeper.inspect()
      return { epoch: epoch.current, voters }
    })
  const terms: Awaited<ReturnType<typeof write>>[] = []
  for (let click = 0; click < 8; click++) {
    await ann.goto(`${ann.url().split('?')[0]}?page=${click}`)
    // Ann's new page has no keeper yet, so this write cannot wait for it.
    terms.push(await write(bob))
    await ann.waitForFunction(() => 'tabkeeper' in window)
    await open(ann, 'shop', shared())
    terms.push(await write(ann))
    await ann.waitForTimeout(click % 2 === 0 ? 300 : 1500)
  }
  // Writes stall during an election or a change of the voters, and only the first click causes one.
  const steady = { epoch: terms[1]?.epoch, voters: [(await inspect(bob)).replica] }
  for (const term of terms.slice(1)) expect(term).toEqual(steady)
})
