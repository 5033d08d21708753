// A link opens the group that it was made for, whichever `openGroup` of the page runs first.
import { recordedSince } from '../fixtures/recordings.ts'
import { expect, type Page } from './fixtures.ts'
import { gateIfLatest, linkAt, restore } from './recordings.ts'
import { test } from './servers.ts'

/** Opens a group as `window.keeper`, and returns its ensemble's name. Notices go to `told`. */
const openGroup = (page: Page, name: string, signaling: string): Promise<string> =>
  page.evaluate(
    async (options) => {
      window.told ??= []
      window.keeper = await window.tabkeeper.Keeper.openGroup({
        ...options,
        onInvitation: () => window.told.push(`${options.name} was asked`) > 0,
        onNotice: ({ code, ends, message }) => {
          if ((ends ?? code) === 'UnclaimedLink') window.told.push(`${code}: ${message}`)
        },
      })
      return window.keeper.ensemble
    },
    { name, signaling: [signaling] },
  )

const invite = (page: Page): Promise<string> => page.evaluate(() => window.keeper.invitation({ page: location.href }))
const told = (page: Page): Promise<string[]> => page.evaluate(() => window.told)
/** Puts a link's invitation into the address, as if the page had been loaded with it. */
const arriveBy = (page: Page, link: string): Promise<void> =>
  page.evaluate((hash) => history.replaceState(null, '', hash), new URL(link).hash)

test('another name leaves a link alone, a notice reports it, and its own name still opens it later', async ({
  browsers,
  servers,
}) => {
  const signaling = await servers.signal()
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  const board = await openGroup(ann, 'board', signaling)
  await arriveBy(bob, await invite(ann))
  expect(await openGroup(bob, 'diary', signaling)).toMatch(/^diary-/)
  expect(bob.url()).toContain('tabkeeper=')
  await expect.poll(() => told(bob)).toEqual([expect.stringMatching(/^UnclaimedLink: .*"board".*"diary".*openGroup/)])
  expect(await openGroup(bob, 'board', signaling)).toBe(board)
  expect(bob.url()).not.toContain('tabkeeper=')
  expect((await told(bob)).slice(1)).toEqual([expect.stringMatching(/^Over: /)])
})

test('a link that is pasted into an open tab switches only the group of its name', async ({ browsers, servers }) => {
  const signaling = await servers.signal()
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  const board = await openGroup(ann, 'board', signaling)
  const diary = await openGroup(bob, 'diary', signaling)
  await openGroup(bob, 'board', signaling)
  const reloaded = bob.waitForEvent('load')
  await bob.evaluate((hash) => void Object.assign(location, { hash }), new URL(await invite(ann)).hash)
  await reloaded
  await bob.waitForFunction(() => window.tabkeeper !== undefined)
  expect([await openGroup(bob, 'diary', signaling), await openGroup(bob, 'board', signaling)]).toEqual([diary, board])
})

test('any name takes the link of an ensemble that the application has named, even like a group', async ({
  browsers,
  servers,
}) => {
  const signaling = await servers.signal()
  const [ann, bob, eve] = (await browsers(3)) as [Page, Page, Page]
  const room = `room-${crypto.randomUUID()}`
  await ann.evaluate(
    async (options) => {
      window.keeper = await window.tabkeeper.Keeper.open(options)
    },
    { ensemble: room, signaling: [signaling], secret: crypto.randomUUID() },
  )
  await arriveBy(bob, await invite(ann))
  expect(await openGroup(bob, 'app', signaling)).toBe(room)
  await arriveBy(eve, await invite(bob))
  expect(await openGroup(eve, 'other', signaling)).toBe(room)
})

// Release 0.4 was the first with groups.
for (const release of recordedSince('0.4'))
  test(`a link of ${release} opens the group of its name`, { tag: gateIfLatest(release) }, async ({
    browsers,
    servers,
  }) => {
    const signaling = await servers.signal()
    const [ann, bob] = (await browsers(2)) as [Page, Page]
    const { notes } = await restore(ann, release, 'links')
    expect(await openGroup(ann, 'board', signaling)).toBe(notes['ensemble'])
    await arriveBy(bob, linkAt(notes['member'], signaling))
    expect(await openGroup(bob, 'diary', signaling)).toMatch(/^diary-/)
    expect(await openGroup(bob, 'board', signaling)).toBe(notes['ensemble'])
  })
