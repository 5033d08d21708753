// Open tabs and gateways of incompatible releases are refused, with a notice.
import { REFUSED_RELEASES } from '../fixtures/releases/releases.ts'
import { expect, type Page } from './fixtures.ts'
import { childrenOf, loadRelease, open } from './in-page.ts'
import { test } from './servers.ts'

const secret = 'open sesame'
const REFUSED = /^Incompatible: Replica \d+ runs an older release \(tabkeeper 0\.1\.0\).*: reload that page\.$/
const BLOCKED = /^NoQuorum: Nothing can be written without the vote of replica \d+, which runs an incompatible release/

const notices = (page: Page): Promise<string[]> => page.evaluate(() => window.notices)
const expectNotice = (page: Page, pattern: RegExp): Promise<void> =>
  expect.poll(() => notices(page)).toContainEqual(expect.stringMatching(pattern))
const write = (page: Page, path: string): Promise<void> =>
  page.evaluate((at) => window.keeper.create(at).then(() => undefined), path)

test('tabs, clients and gateways of incompatible releases are refused, and both sides are told', async ({
  tabs,
  servers,
}) => {
  test.setTimeout(REFUSED_RELEASES.length * 120_000)
  const signal = await servers.signal()
  for (const release of REFUSED_RELEASES) {
    const name = `app-${release}`
    const options = { signaling: [signal], secret }
    const [old, today, other] = (await tabs(3)) as [Page, Page, Page]
    await test.step(`a tab of ${release} with the only vote blocks new ones until it is closed`, async () => {
      await open(await loadRelease(old, release), name, options)
      await write(old, '/before')
      await expect(open(other, name, { ...options, role: 'client' })).rejects.toThrow(
        /runs an older release: reload or update it/,
      )
      const opening = open(today, name, options)
      await expectNotice(today, BLOCKED)
      await expectNotice(today, REFUSED)
      await expectNotice(old, /^Incompatible: .*reload the older page/)
      await write(old, '/meanwhile')
      await old.close()
      await opening
      await expectNotice(today, /^Over: /)
    })
    await test.step(`a later tab, client or gateway of ${release} disturbs nothing`, async () => {
      open(await loadRelease(other, release), name, options).catch(() => undefined)
      await expectNotice(other, /^Incompatible: .*reload the older page/)
      open(await loadRelease(other, release), name, { ...options, role: 'client' }).catch(() => undefined)
      await expectNotice(today, /^Incompatible: A client without a replica runs an older release/)
      expect(await other.evaluate(() => 'keeper' in window)).toBe(false)
      const args = [
        '--listen',
        '127.0.0.1:0',
        '--data',
        `${servers.folder}/${name}`,
        '--ensemble',
        name,
        '--signal',
        signal,
      ]
      const gateway = servers.command(release, ['gateway', ...args], { TABKEEPER_SECRET: secret })
      await expectNotice(today, /^Incompatible: Replica \d+ runs an older release .*: update that gateway\.$/)
      await gateway.waitFor(/no common peer protocol/)
    })
    await write(today, '/after')
    expect(await childrenOf(today, '/')).toEqual(expect.arrayContaining(['before', 'meanwhile', 'after']))
    for (const page of [other, today]) await page.close()
  }
})
