// Thin clients and gateways meet pages of the next version.
import { join } from 'node:path'
import { nextVersionLib } from '../fixtures/next-version.ts'
import { Command } from '../unit/node/command.ts'
import { expect, type Page } from './fixtures.ts'
import { childrenOf, open } from './in-page.ts'
import { loadNextVersion } from './next-version.ts'
import { test } from './servers.ts'

const secret = 'open sesame'

const notices = (page: Page): Promise<string[]> => page.evaluate(() => window.notices ?? [])
const expectNotice = (page: Page, pattern: RegExp): Promise<void> =>
  expect.poll(() => notices(page), { timeout: 60_000 }).toContainEqual(expect.stringMatching(pattern))
const write = (page: Page, path: string): Promise<string> =>
  page.evaluate(
    (at) =>
      window.keeper.create(at).then(
        () => 'written',
        ({ code }) => code,
      ),
    path,
  )

test('an older thin client is refused, and a newer one is told, and neither disturbs the member', async ({
  browsers,
  servers,
}) => {
  const options = { signaling: [await servers.signal()], secret }
  const asClient = { ...options, role: 'client' } as const
  const [older, newer, client] = (await browsers(3)) as [Page, Page, Page]
  await open(older, 'of-older', { ...options, create: 'always' })
  await open(await loadNextVersion(newer), 'of-newer', { ...options, create: 'always' })

  await expect(open(client, 'of-newer', asClient)).rejects.toThrow(/newer release.*Reload this page/)
  // On a busy machine, the client first reports that it is waiting.
  const outcomes = (await notices(client)).filter((one) => !one.startsWith('LinkFailed: No session'))
  expect(outcomes).toEqual([expect.stringMatching(/^UpdateNeeded: /)])

  open(await loadNextVersion(client), 'of-older', asClient).catch(() => undefined)
  await expectNotice(client, /^Incompatible: The member or gateway that serves this client runs an older release/)
  for (const member of [older, newer]) {
    expect(await write(member, '/after')).toBe('written')
    expect(await notices(member)).not.toContainEqual(expect.stringMatching(/^UpdateNeeded/))
  }
})

test('an older gateway with the vote ends, is named by the newer page, and continues after its update', async ({
  browsers,
  servers,
}) => {
  const signal = await servers.signal()
  const options = { signaling: [signal], secret }
  const [page, earlier] = (await browsers(2)) as [Page, Page]
  const args = ['gateway', '--listen', '127.0.0.1:0', '--data', servers.folder, '--ensemble', 'app', '--signal', signal]
  const env = { TABKEEPER_SECRET: secret }
  const gateways = [new Command([...args, '--create', 'always'], { env })]
  try {
    const [older] = gateways as [Command]
    await older.waitFor(/serving ZooKeeper clients/)
    await open(earlier, 'app', options)
    expect(await write(earlier, '/before')).toBe('written')
    await earlier.evaluate(() => window.keeper.close())

    const opening = open(await loadNextVersion(page), 'app', options)
    expect(await older.exit).toEqual([1, null])
    expect(older.output).toMatch(/tabkeeper: .*newer release/)
    await expectNotice(page, /^NoQuorum: .*older release.*a gateway/)

    const newer = new Command(args, { env, cli: join(await nextVersionLib(), 'cli.js') })
    gateways.push(newer)
    await newer.waitFor(/serving ZooKeeper clients/)
    await opening
    expect(await childrenOf(page, '/')).toContain('before')
    expect(await write(page, '/after')).toBe('written')
    expect((await notices(page)).join('\n')).not.toMatch(/recover/i)
    await expect(open(earlier, 'app', options)).rejects.toThrow(/newer release/)
  } finally {
    for (const gateway of gateways) gateway.kill('SIGKILL')
    await Promise.all(gateways.map(({ exit }) => exit))
  }
})
