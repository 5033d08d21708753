import type { Guest } from '../../src/index.ts'
import { expect, type Page } from './fixtures.ts'
import { loadRelease, open } from './in-page.ts'
import { test } from './servers.ts'

/** Lets the page serve guests, and resolves with their link. */
async function serve(member: Page, server: string): Promise<string> {
  await open(member, 'pool', { signaling: [server], secret: new Uint8Array(32).fill(1) })
  return member.evaluate(async () => {
    await window.keeper.queue('q').serveGuests({ resultBytesMax: 5000, check: ({ result }) => result !== 1 })
    return window.keeper.invitation({ role: 'guest', queue: 'q', tasks: ['work'] })
  })
}

test('a guest holds a Web Lock until it ends, so that its hidden tab is not frozen', async ({ browsers, servers }) => {
  const [member, guest] = (await browsers(2)) as [Page, Page]
  const link = await serve(member, await servers.signal())
  const held = () => guest.evaluate(async () => (await navigator.locks.query()).held?.map(({ name }) => name))
  await guest.evaluate(async (text) => {
    window.kept = await window.tabkeeper.workFor(text, { work: () => 0 })
  }, link)
  await expect.poll(held).toEqual(['tabkeeper guest'])
  await guest.evaluate(() => (window.kept as Guest).close())
  await expect.poll(held).toEqual([])
})

test('a guest of 0.5 does the items beside a large and a refused one @slow', async ({ browsers, servers }) => {
  const [member, guest] = (await browsers(2)) as [Page, Page]
  const link = await serve(member, await servers.signal())
  await (await loadRelease(guest, '0.5')).evaluate(async (text) => {
    window.kept = await window.tabkeeper.workFor(text, { work: (n) => (n === 0 ? new Uint8Array(9000) : n) })
  }, link)
  await member.evaluate(async () => void (await window.keeper.queue('q').map('work', [0, 1, 2, 3])))
  const rows = () => member.evaluate(() => window.keeper.queue('q').guests())
  await expect.poll(rows).toMatchObject([{ done: 2, refused: 2, ended: null }])
})
