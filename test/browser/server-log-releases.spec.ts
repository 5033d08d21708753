// Today's pages and servers share a server log with those of 0.3.
import { expect, type Page } from './fixtures.ts'
import { loadRelease, open } from './in-page.ts'
import { type Servers, test } from './servers.ts'

const ENSEMBLE = 'notes'

async function startServer(servers: Servers, release: Parameters<Servers['command']>[0], ...more: string[]) {
  const command = servers.command(release, ['signal', '--listen', '127.0.0.1:0', '--keep', servers.folder, ...more])
  const url = await command.waitFor(/ws:[^\s,]+/)
  const health = async () => (await fetch(new URL('/health', url.replace('ws:', 'http:')))).json()
  return {
    options: { signaling: [url], secret: 'correct horse battery staple' },
    bytes: async (): Promise<number> => (await health()).kept.bytes,
    stop: () => Promise.all([command.kill('SIGTERM'), command.exit]),
  }
}

/** Creates 400 kB of data, and waits until the server has the vote. */
async function found(page: Page, options: Parameters<typeof open>[2]): Promise<void> {
  await open(page, ENSEMBLE, options)
  await page.evaluate(async () => {
    await window.keeper.create('/note')
    await window.keeper.create('/large')
    await window.keeper.create('/data', new Uint8Array(400_000).fill(7))
    await window.keeper.invitation()
  })
  const votesHere = () =>
    page.evaluate(async () => {
      const { voters, replica, joint } = await window.keeper.inspect()
      return joint || voters.includes(replica)
    })
  await expect.poll(votesHere).toBe(false)
}

/** Overwrites a node until a snapshot has made the log smaller. */
async function compact(page: Page, bytes: () => Promise<number>): Promise<void> {
  let longest = 0
  const shrinks = async (): Promise<boolean> => {
    await page.evaluate(async () => void (await window.keeper.setData('/large', new Uint8Array(200_000))))
    const now = await bytes()
    longest = Math.max(longest, now)
    return now < longest
  }
  await expect.poll(shrinks, { intervals: [50] }).toBe(true)
}

/** Reads the note and the data, replaces the note, and closes the keeper. */
const takeTurn = (page: Page, note: string) =>
  page.evaluate(async (text) => {
    const { keeper, tabkeeper } = window
    const before = tabkeeper.textOf(await keeper.getData('/note'))
    const { data } = await keeper.getData('/data')
    await keeper.setData('/note', text)
    await keeper.close()
    return [before, data?.filter((byte) => byte === 7).length]
  }, note)

test('a page of 0.3 reads, extends, votes with and compacts a log that today’s page has compacted @slow', async ({
  browsers,
  servers,
}) => {
  const { options, bytes } = await startServer(servers, 'today', '--first-start')
  const [today, old, third] = (await browsers(3)) as [Page, Page, Page]
  await found(today, options)
  await compact(today, bytes)
  await takeTurn(today, 'one')

  await open(await loadRelease(old, '0.3'), ENSEMBLE, options)
  expect(await takeTurn(old, 'two')).toEqual(['one', 400_000])
  await open(today, ENSEMBLE, options)
  expect(await takeTurn(today, 'three')).toEqual(['two', 400_000])
  await open(old, ENSEMBLE, options)
  await compact(old, bytes)
  expect(await takeTurn(old, 'four')).toEqual(['three', 400_000])
  await open(third, ENSEMBLE, options)
  expect(await takeTurn(third, 'five')).toEqual(['four', 400_000])
})

test('today’s pages vote with a server of 0.3 and compact its log, and today’s server opens its folder @slow', async ({
  browsers,
  servers,
}) => {
  const old = await startServer(servers, '0.3', '--first-start')
  const [ann, bob, eve] = (await browsers(3)) as [Page, Page, Page]
  await found(ann, old.options)
  await compact(ann, old.bytes)
  await takeTurn(ann, 'one')
  await open(bob, ENSEMBLE, old.options)
  expect(await takeTurn(bob, 'two')).toEqual(['one', 400_000])
  await old.stop()

  const { options, bytes } = await startServer(servers, 'today')
  await open(ann, ENSEMBLE, options)
  await compact(ann, bytes)
  expect(await takeTurn(ann, 'three')).toEqual(['two', 400_000])
  await open(eve, ENSEMBLE, options)
  expect(await takeTurn(eve, 'four')).toEqual(['three', 400_000])
})
