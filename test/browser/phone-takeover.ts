// A visible tab on a phone takes over the log of a stopped one.
import { expect } from './fixtures.ts'
import { LONG_SESSION } from './in-page.ts'
import { inspectPuppet, NO_GIVING_WAY, openKeeper, type Puppet, type Puppets } from './puppets.ts'

export async function openOnPhone(tab: Puppet): Promise<Puppet> {
  await tab.page.evaluate(() => void Object.defineProperty(navigator, 'userAgent', { value: 'Android' }))
  await openKeeper(tab, 'phone', LONG_SESSION.sessionTimeout, NO_GIVING_WAY)
  return tab
}

export const count = ({ page }: Puppet): Promise<number> => page.evaluate(() => window.keeper.counter('visits').add(1))

/** Lets one tab count, stops it, and lets a second one count. Resolves with the stopped tab. */
export async function takeOver(puppets: Puppets): Promise<Puppet> {
  const stopped = await openOnPhone(await puppets.open())
  expect(await count(stopped)).toBe(1)
  const { replica, voters } = await inspectPuppet(stopped)
  expect(voters).toEqual([replica])
  // The log must be idle, because an unfinished transaction would prevent an eviction.
  await new Promise((resolve) => setTimeout(resolve, 3000))
  process.kill(stopped.pid, 'SIGSTOP')
  // The stopped tab has the only vote, so this write needs its log.
  expect(await count(await openOnPhone(await puppets.open()))).toBe(2)
  return stopped
}
