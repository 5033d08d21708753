// A visible tab on a phone takes over the log of a stopped one.
import { recordedSince } from '../fixtures/recordings.ts'
import { expect, test } from './fixtures.ts'
import { count, openOnPhone, takeOver } from './phone-takeover.ts'
import { Puppets } from './puppets.ts'
import { gateIfLatest, restore } from './recordings.ts'

let puppets: Puppets
test.beforeEach(async ({ server }) => {
  puppets = new Puppets(server.origin)
  await puppets.start()
})
// A browser with a stopped renderer does not quit by itself.
test.afterEach(() => puppets.kill().then(() => puppets.end()))

test('a tab takes over from a stopped one, which rejoins', { tag: '@gate' }, async () => {
  const stopped = await takeOver(puppets)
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

for (const release of recordedSince('0.8'))
  test(`a log that a tab of ${release} has taken over on a phone opens in the current build`, {
    tag: gateIfLatest(release),
  }, async () => {
    const tab = await puppets.open()
    await restore(tab.page, release, 'takeover')
    expect(await count(await openOnPhone(tab))).toBe(3)
  })
