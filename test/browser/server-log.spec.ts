import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { childrenOf, open } from './in-page.ts'
import { SECRET } from './secret.ts'

/*
 * The signaling server keeps what pages have saved. The two browsers are never open at the same
 * time.
 */

let folder: string
let server: SignalServer
const start = (port = 0, firstStart = false) =>
  SignalServer.start({ listen: { host: '127.0.0.1', port }, keep: folder, firstStart })
test.beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'tabkeeper-keeping-'))
  server = await start(0, true)
})
test.afterEach(async () => {
  await server.close()
  rmSync(folder, { recursive: true, force: true })
})

const shared = () => ({ signaling: [`ws://127.0.0.1:${server.address.port}/`], secret: SECRET })

declare global {
  interface Window {
    read: string[]
  }
}

/** Opens the ensemble without waiting for a session, and notes what a copy has below /notes. */
const openAlone = (page: Page, name: string) =>
  page.evaluate(
    ([ensemble, options]) => {
      window.notices = []
      window.read = []
      window.tabkeeper.Keeper.open({
        ensemble,
        ...options,
        onNotice: ({ code, message }) => window.notices.push(`${code}: ${message}`),
        // A call that was under way when newer data came may have no answer.
        onCopy: (copy) =>
          copy.getChildren('/notes').then(
            ({ children }) => {
              window.read = [...children].sort()
            },
            () => undefined,
          ),
      }).then(
        (keeper) => {
          window.keeper = keeper
        },
        () => undefined,
      )
    },
    [name, shared()] as const,
  )

const write = (page: Page, ...names: string[]) =>
  page.evaluate(async (all) => {
    for (const name of all) await window.keeper.create(`/notes/${name}`, name)
  }, names)

const read = (page: Page) => expect.poll(() => page.evaluate(() => window.read))

/** Waits until the server has what was written last. */
async function kept(): Promise<void> {
  for (let before = -1; before !== server.health.kept.bytes; ) {
    before = server.health.kept.bytes
    await new Promise((resolve) => setTimeout(resolve, 300))
  }
}

/** Pages complain when their signaling server is gone, so they go first. */
async function close(...pages: readonly Page[]): Promise<void> {
  for (const page of pages) for (const one of page.context().pages()) await one.close()
}

/** The page of a tab that crashed, opened again in its browser. */
async function reopened(page: Page): Promise<Page> {
  const again = await page.context().newPage()
  await again.goto(page.url())
  await again.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  return again
}

test('a new browser reads alone what another one has saved, and can create a new ensemble from it', async ({
  browsers,
  crash,
}) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await open(ann, 'notes', shared())
  await ann.evaluate(() => window.keeper.create('/notes').then(() => undefined))
  await write(ann, 'one', 'two', 'three')
  await kept()
  await crash(ann)
  await openAlone(bob, 'notes')
  await read(bob).toEqual(['one', 'three', 'two'])

  // Ann's laptop is lost for good.
  await bob.reload()
  await bob.waitForFunction(() => 'tabkeeper' in window)
  const all = await bob.evaluate(async (options) => {
    window.keeper = await window.tabkeeper.Keeper.recover({ ensemble: 'notes', ...options, force: true })
    await window.keeper.create('/notes/four', 'written by Bob')
    return [...(await window.keeper.getChildren('/notes')).children].sort()
  }, shared())
  expect(all).toEqual(['four', 'one', 'three', 'two'])
  await close(ann, bob)
})

test('two browsers that take turns read what the other one has saved, also after the server was started again', async ({
  browsers,
  crash,
  complaints,
}) => {
  let [ann, bob] = (await browsers(2)) as [Page, Page]
  await open(ann, 'notes', { ...shared(), keepVote: true })
  await ann.evaluate(() => window.keeper.create('/notes').then(() => undefined))
  await open(bob, 'notes', { ...shared(), keepVote: true })
  await write(bob, 'of-both')
  await crash(bob)
  await write(ann, 'while-bob-is-away')
  await kept()
  const { port } = server.address
  await server.close()
  server = await start(port)
  await expect.poll(() => server.health.connections).toBeGreaterThan(0)
  const { bytes } = server.health.kept
  await write(ann, 'after-the-restart')
  // The page may take some seconds to come back to the server.
  await expect.poll(() => server.health.kept.bytes).toBeGreaterThan(bytes)
  await kept()
  await crash(ann)

  bob = await reopened(bob)
  await openAlone(bob, 'notes')
  await read(bob).toEqual(['after-the-restart', 'of-both', 'while-bob-is-away'])

  // Ann is back, and both write.
  ann = await reopened(ann)
  await open(ann, 'notes', { ...shared(), keepVote: true })
  await bob.waitForFunction(() => window.keeper?.state === 'connected')
  await write(bob, 'last')
  expect(await childrenOf(ann, '/notes')).toHaveLength(4)
  const notices = [...(await ann.evaluate(() => window.notices)), ...(await bob.evaluate(() => window.notices))]
  expect(notices.filter((one) => !/^(NoQuorum|Starting|Over|LinkFailed)/.test(one))).toEqual([])
  await close(ann, bob)
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !one.includes('WebSocket connection to')))
})

test('the server stores no log for pages without a secret', async ({ browsers }) => {
  const [ann] = (await browsers(1)) as [Page]
  await open(ann, 'public', { ...shared(), secret: null })
  await ann.evaluate(() => window.keeper.create('/notes').then(() => undefined))
  await ann.waitForTimeout(2000)
  expect(server.health.kept).toEqual({ ensembles: 0, bytes: 0 })
  await close(ann)
})
