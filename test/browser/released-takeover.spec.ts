// Since 0.8, a visible tab on a phone takes over the log of a stopped one. Such a log opens with
// today's build, and tabs of both builds take over from each other.
import { mixedSince, RELEASES, type Release } from '../fixtures/releases/releases.ts'
import { expect, test } from './fixtures.ts'
import { LONG_SESSION } from './in-page.ts'
import { inspectPuppet, NO_GIVING_WAY, openKeeper, type Puppet, Puppets } from './puppets.ts'
import { releasedPage } from './released-pages.ts'

let puppets: Puppets
test.beforeEach(async ({ server }) => {
  puppets = new Puppets(server.origin)
  await puppets.start()
})
// A browser with a stopped renderer does not quit by itself.
test.afterEach(() => puppets.kill().then(() => puppets.end()))

async function openOnPhone(build: Release | 'today'): Promise<Puppet> {
  const tab = await puppets.open()
  if (build !== 'today') await tab.page.goto(puppets.origin + releasedPage(build))
  await tab.page.waitForFunction(() => 'tabkeeper' in window, { polling: 50 })
  await tab.page.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'Android' }))
  await openKeeper(tab, 'phone', LONG_SESSION.sessionTimeout, NO_GIVING_WAY)
  return tab
}

const count = ({ page }: Puppet): Promise<number> => page.evaluate(() => window.keeper.counter('visits').add(1))

/** Lets one tab count, stops it, and lets a second one count. Resolves with the stopped tab. */
async function takeOver(owner: Release | 'today', successor: Release | 'today'): Promise<Puppet> {
  const stopped = await openOnPhone(owner)
  expect(await count(stopped)).toBe(1)
  const { replica, voters } = await inspectPuppet(stopped)
  expect(voters).toEqual([replica])
  // The log must be idle, because an unfinished transaction would prevent an eviction.
  await new Promise((resolve) => setTimeout(resolve, 3000))
  process.kill(stopped.pid, 'SIGSTOP')
  // The stopped tab has the only vote, so this write needs its log.
  expect(await count(await openOnPhone(successor))).toBe(2)
  return stopped
}

for (const release of RELEASES.slice(RELEASES.indexOf('0.8')))
  test(`a log that a tab of ${release} has taken over on a phone opens in the current build`, async () => {
    await takeOver(release, release)
    await puppets.kill()
    await puppets.start()
    expect(await count(await openOnPhone('today'))).toBe(3)
  })

for (const [release, details] of mixedSince('0.8'))
  for (const [owner, successor] of [
    [release, 'today'],
    ['today', release],
  ] as const)
    test(`a tab of ${successor} takes over from a stopped one of ${owner}, which rejoins`, details, async () => {
      const stopped = await takeOver(owner, successor)
      process.kill(stopped.pid, 'SIGCONT')
      await stopped.page.bringToFront()
      const read = (): Promise<unknown> =>
        stopped.page.evaluate(() =>
          window.keeper
            .sync()
            .then(() => window.keeper.counter('visits').get())
            .catch(String),
        )
      await expect.poll(read).toBe(2)
    })
