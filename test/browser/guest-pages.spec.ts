import type { Guest } from '../../src/index.ts'
import { expect, type Page } from './fixtures.ts'
import { open } from './in-page.ts'
import { test } from './servers.ts'

/** Lets the page serve guests, and resolves with their link. */
async function serve(member: Page, server: string): Promise<string> {
  await open(member, 'pool', { signaling: [server], secret: new Uint8Array(32).fill(1) })
  return member.evaluate(async () => {
    await window.keeper.queue('q').serveGuests({ check: () => true })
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
