import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SignalServer } from '../../src/node/signal/server.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open } from './in-page.ts'
import { SECRET } from './secret.ts'

/*
 * The signaling server keeps what pages have saved. The two browsers are never open at the same
 * time.
 */

let folder: string
let server: SignalServer
test.beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'tabkeeper-keeping-'))
  server = await SignalServer.start({ listen: { host: '127.0.0.1', port: 0 }, keep: folder, firstStart: true })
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

/** Waits until the server has all that this page has written, and a large node after it. */
async function kept(page: Page): Promise<void> {
  const size = 60_000
  const { bytes } = server.health.kept
  await page.evaluate((length) => window.keeper.create('/last', crypto.getRandomValues(new Uint8Array(length))), size)
  await expect.poll(() => server.health.kept.bytes).toBeGreaterThan(bytes + size)
}

/** Pages complain when their signaling server is gone, so they go first. */
async function close(...pages: readonly Page[]): Promise<void> {
  for (const page of pages) for (const one of page.context().pages()) await one.close()
}

test('a new browser reads alone what another one has saved, and can create a new ensemble from it', {
  tag: '@gate',
}, async ({ browsers, crash }) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await open(ann, 'notes', shared())
  await ann.evaluate(() => window.keeper.create('/notes').then(() => undefined))
  await write(ann, 'one', 'two', 'three')
  await kept(ann)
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
