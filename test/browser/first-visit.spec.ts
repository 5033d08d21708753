import { expect, type Page } from './fixtures.ts'
import { test } from './servers.ts'

test('only a group that has never been opened is created without the signaling server', async ({ browsers }) => {
  const [first, cleared] = (await browsers(2)) as [Page, Page]
  const visit = (page: Page, remembered: Record<string, string> = {}) =>
    page.evaluate((entries) => {
      Object.assign(localStorage, entries)
      return new Promise<string>((resolve, reject) => {
        window.tabkeeper.Keeper.openGroup({
          name: 'notes',
          // The application's own server is down too, so the page gets no address.
          signaling: () => Promise.reject(new Error('offline')),
          onInvitation: () => false,
          onNotice: ({ code }) => code === 'FounderNeeded' && resolve(code),
        })
          .then((keeper) => keeper.create('/note'))
          .then(() => resolve('written'), reject)
      })
    }, remembered)
  expect(await visit(first)).toBe('written')
  // A browser that remembers the group but has lost its data must not create a second ensemble.
  expect(await visit(cleared, await first.evaluate(() => ({ ...localStorage })))).toBe('FounderNeeded')
})
