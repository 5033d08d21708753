// `openGroup` returns to the same group, whatever has happened to localStorage or in other tabs.
import type { GroupOptions } from '../../src/index.ts'
import { readInvitation, writeInvitation } from '../../src/keeper/joining/invitation-text.ts'
import { expect, type Page } from './fixtures.ts'
import { LogServer } from './server-vote.ts'
import { test } from './servers.ts'

const LIST = 'tabkeeper:groups:notes'

type Options = Partial<Pick<GroupOptions, 'name' | 'reopen'>> & { readonly signaling?: string[] }

/** Opens a group as `window.keeper`. Resolves with its ensemble's name, or with the error's code. */
const openGroup = (page: Page, options: Options = {}, link = '#'): Promise<string> =>
  page.evaluate(
    async ([more, address]) => {
      await window.keeper?.close()
      history.replaceState(null, '', address)
      return window.tabkeeper.Keeper.openGroup({ name: 'notes', onInvitation: () => true, ...more }).then(
        (keeper) => Object.assign(window, { keeper }).keeper.ensemble,
        ({ code }) => code,
      )
    },
    [options, link] as const,
  )

async function reload(page: Page): Promise<void> {
  await page.reload()
  await page.waitForFunction(() => window.tabkeeper !== undefined)
}

const invite = (page: Page): Promise<string> => page.evaluate(() => window.keeper.invitation({ page: location.href }))
const idIn = (page: Page): Promise<string> => page.evaluate(async () => (await window.keeper.inspect()).ensembleId)
const listed = (page: Page): Promise<string[]> =>
  page.evaluate(
    (key) => JSON.parse(localStorage.getItem(key) ?? '[]').map(({ ensemble }: { ensemble: string }) => ensemble),
    LIST,
  )

test('tabs that open together get one group, which survives localStorage.clear()', { tag: '@gate' }, async ({
  tabs,
}) => {
  const pages = (await tabs(3)) as [Page, Page, Page]
  const groups = await Promise.all(pages.map((page) => openGroup(page)))
  expect(groups).toEqual(Array(3).fill(expect.stringMatching(/^notes-/)))
  expect(new Set(groups).size).toBe(1)
  await pages[0].evaluate(() => localStorage.clear())
  await reload(pages[0])
  expect(await openGroup(pages[0])).toBe(groups[0])
  // A cached page of 0.9 reads this list.
  expect(await listed(pages[0])).toEqual([groups[0]])
})

test('a reload shows the group that this tab had, and a new tab the latest', async ({ tabs, browsers, servers }) => {
  const options = { signaling: [await servers.signal()] }
  const [first, second, third] = (await tabs(3)) as [Page, Page, Page]
  const [ann] = (await browsers(1)) as [Page]
  const own = await openGroup(first, options)
  const team = await openGroup(ann, options)
  expect(await openGroup(second, options, await invite(ann))).toBe(team)
  await reload(first)
  expect([await openGroup(first, options), await openGroup(third, options)]).toEqual([own, team])
})

test('a secret that a page of 0.9 stores after the migration is imported, and hides no group', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  const own = await openGroup(page)
  const late = { ensemble: `notes-${crypto.randomUUID()}`, secret: crypto.randomUUID() }
  await page.evaluate(
    async ([key, entry]) => {
      sessionStorage.clear()
      localStorage.setItem(key, JSON.stringify([entry]))
      const keeper = await window.tabkeeper.Keeper.open(entry)
      await keeper.create('/late')
      await keeper.close()
    },
    [LIST, late] as const,
  )
  expect(await openGroup(page)).toBe(own)
  await page.evaluate(() => localStorage.clear())
  expect(await openGroup(page, { reopen: late.ensemble })).toBe(late.ensemble)
  expect(await page.evaluate(async () => (await window.keeper.exists('/late')) !== null)).toBe(true)
})

test('a link that was cut short fails once, and only for its own name', async ({ tabs }) => {
  const [page] = (await tabs(1)) as [Page]
  const own = await openGroup(page)
  const cut = (await invite(page)).slice(0, -30)
  await page.evaluate(() => {
    // The notice `UnclaimedLink` may come before the second call.
    console.warn = () => undefined
  })
  expect(await openGroup(page, { name: 'diary' }, cut)).toMatch(/^diary-/)
  expect(await openGroup(page, {}, page.url())).toBe('BadArguments')
  expect(await page.evaluate(() => location.hash)).toBe('')
  expect(await openGroup(page)).toBe(own)
})

test("a client's new link replaces the one that 0.9 has remembered", async ({ browsers, servers }) => {
  const options = { signaling: [await servers.signal()] }
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  const ensemble = await openGroup(ann, options)
  const link = await ann.evaluate(() => window.keeper.invitation({ page: location.href, role: 'client' }))
  const invitation = writeInvitation({ ...readInvitation(link), memberKey: undefined })
  const list = JSON.stringify([{ ensemble, invitation, id: await idIn(ann) }])
  await bob.evaluate(([key, text]) => localStorage.setItem(key, text), [LIST, list] as const)
  expect(await openGroup(bob, options)).toBe('WrongSecret')
  expect(await openGroup(bob, options, link)).toBe(ensemble)
  await reload(bob)
  expect(await openGroup(bob, options)).toBe(ensemble)
})

test('a removed device leaves only that group', async ({ browsers }) => {
  const server = new LogServer()
  await server.start('--first-start')
  const options = { signaling: [server.url] }
  try {
    const [ann, bob] = (await browsers(2)) as [Page, Page]
    const diary = await openGroup(bob, options)
    const team = await openGroup(ann, options)
    await openGroup(bob, options, await invite(ann))
    await bob.evaluate(() => window.keeper.close())
    await ann.evaluate(async () => {
      window.keeper = await window.keeper.changeSecret({ secret: new Uint8Array(32).fill(2) })
    })
    await expect.poll(() => openGroup(bob, options)).toBe('WrongSecret')
    const forget = (ensemble: string) => window.tabkeeper.Keeper.forget({ ensemble, force: true })
    expect(await bob.evaluate(forget, team)).toEqual({ kept: [], keptEarlier: [] })
    expect(await openGroup(bob, options)).toBe(diary)
  } finally {
    await server.end()
  }
})

test('a page that waits in openGroup recovers, and both devices stay in the new ensemble', async ({
  browsers,
  servers,
  crash,
}) => {
  const options = { signaling: [await servers.signal()] }
  const [laptop, phone] = (await browsers(2)) as [Page, Page]
  const group = await openGroup(laptop, options)
  await openGroup(phone, options, await invite(laptop))
  await phone.evaluate(() => window.keeper.create('/before').then(() => undefined))
  const [parent, address] = [await idIn(phone), laptop.url()]
  await crash(laptop)
  await reload(phone)
  await phone.evaluate(async (more) => {
    const { Keeper } = window.tabkeeper
    const wait = new AbortController()
    const given = { name: 'notes', onInvitation: () => true, ...more }
    const onNotice = ({ code }: { code: string }) => code === 'NoQuorum' && wait.abort()
    await Keeper.openGroup({ ...given, signal: wait.signal, onNotice }).catch(() => undefined)
    window.keeper = await Keeper.recover({ ...given, force: true })
  }, options)
  const child = await idIn(phone)
  expect(child).not.toBe(parent)
  await reload(phone)
  expect([await openGroup(phone, options), await idIn(phone)]).toEqual([group, child])
  expect(await phone.evaluate(async () => (await window.keeper.exists('/before')) !== null)).toBe(true)

  const returned = await laptop.context().newPage()
  await returned.goto(address)
  await reload(returned)
  await returned.evaluate(async (link) => (await window.tabkeeper.Keeper.join(link)).close(), await invite(phone))
  expect([await openGroup(returned, options), await idIn(returned)]).toEqual([group, child])
})
