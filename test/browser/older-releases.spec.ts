// Open tabs and gateways that are older than the previous release are refused, with a notice.
import { REFUSED_RELEASES } from '../fixtures/releases/releases.ts'
import { expect, type Page } from './fixtures.ts'
import { childrenOf, loadRelease, open } from './in-page.ts'
import { test } from './servers.ts'

const secret = 'open sesame'
const REFUSED = /^Incompatible: Replica \d+ runs an older release \(tabkeeper 0\.1\.0\).*: reload that page\.$/
const BLOCKED = /^NoQuorum: Nothing can be written without the vote of replica \d+, which runs an incompatible release/

const notices = (page: Page): Promise<string[]> => page.evaluate(() => window.notices)
const expectNotice = (page: Page, pattern: RegExp): Promise<void> =>
  expect.poll(() => notices(page), { timeout: 20_000 }).toContainEqual(expect.stringMatching(pattern))
const write = (page: Page, path: string): Promise<void> =>
  page.evaluate((at) => window.keeper.create(at).then(() => undefined), path)

for (const release of REFUSED_RELEASES) {
  test(`a new tab reports that a tab of ${release} has the only vote, and continues once that is closed`, async ({
    tabs,
  }) => {
    const [old, today] = (await tabs(2)) as [Page, Page]
    await open(await loadRelease(old, release), 'app')
    await write(old, '/before')
    const opening = open(today, 'app')
    await expectNotice(today, BLOCKED)
    await expectNotice(old, /^Incompatible: .*reload the older page/)
    await write(old, '/meanwhile')
    // The general notices would be due by now.
    await today.waitForTimeout(4000)
    expect(await notices(today)).toEqual([expect.stringMatching(REFUSED), expect.stringMatching(BLOCKED)])

    await old.close()
    await opening
    await write(today, '/after')
    expect(await childrenOf(today, '/')).toEqual(expect.arrayContaining(['before', 'meanwhile', 'after']))
    await expectNotice(today, /^Over: /)
  })

  test(`a tab of ${release} is told to reload, and today's tabs continue`, async ({ tabs }) => {
    const [today, old] = (await tabs(2)) as [Page, Page]
    await open(today, 'app')
    open(await loadRelease(old, release), 'app').catch(() => undefined)
    await expectNotice(old, /^Incompatible: .*reload the older page/)
    await expectNotice(today, REFUSED)
    await write(today, '/written')
    expect(await notices(today)).toHaveLength(1)
  })

  test(`a page waits for the only vote in another browser until its page of ${release} is reloaded`, async ({
    browsers,
    servers,
  }) => {
    const options = { signaling: [await servers.signal()], secret }
    const [old, today] = (await browsers(2)) as [Page, Page]
    const current = old.url()
    await open(await loadRelease(old, release), 'app', options)
    await write(old, '/before')
    const opening = open(today, 'app', options)
    await expectNotice(today, BLOCKED)
    await old.goto(current)
    await old.waitForFunction(() => 'tabkeeper' in window)
    await Promise.all([open(old, 'app', options), opening])
    expect(await childrenOf(today, '/')).toContain('before')
  })

  test(`pages without a replica neither come from ${release} nor are served by it`, async ({ tabs }) => {
    const [oldMember, client, member, oldClient] = (await tabs(4)) as [Page, Page, Page, Page]
    await open(await loadRelease(oldMember, release), 'old')
    await expect(open(client, 'old', { role: 'client' })).rejects.toThrow(/runs an older release: reload or update it/)

    await open(member, 'new')
    open(await loadRelease(oldClient, release), 'new', { role: 'client' }).catch(() => undefined)
    await expectNotice(member, /^Incompatible: A client without a replica runs an older release/)
    expect(await oldClient.evaluate(() => 'keeper' in window)).toBe(false)
  })

  test(`a gateway of ${release} is refused, and both sides report it`, async ({ tabs, servers }) => {
    const signal = await servers.signal()
    const [page] = (await tabs(1)) as [Page]
    await open(page, 'app', { signaling: [signal], secret })
    const args = ['--listen', '127.0.0.1:0', '--data', servers.folder, '--ensemble', 'app', '--signal', signal]
    const gateway = servers.command(release, ['gateway', ...args], { TABKEEPER_SECRET: secret })
    await expectNotice(page, /^Incompatible: Replica \d+ runs an older release .*: update that gateway\.$/)
    await gateway.waitFor(/no common peer protocol/)
    await write(page, '/written')
  })
}
