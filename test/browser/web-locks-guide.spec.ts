import { blocksOf } from '../fixtures/documents.ts'
import { run, start, withoutTypes } from './examples.ts'
import { expect, type Page, test } from './fixtures.ts'
import { open, settled } from './in-page.ts'
import { Puppets } from './puppets.ts'

const [LOCK = '', SIGN_OUT = '', POPUP = '', READ = ''] = blocksOf(
  'test/browser/web-locks-guide.spec.ts',
  'docs/reference/web-locks.md',
  4,
)

const printedBy = (page: Page) => expect.poll(() => page.evaluate(() => window.printed))

test('a lock function waits, times out, or takes only a free lock', async ({ tabs }) => {
  const [page, other] = (await tabs(2)) as [Page, Page]
  const attempt = (ms: number) =>
    run(
      page,
      `${withoutTypes(LOCK)}\nconsole.log(await lock('token', ${ms}, async () => 'ran').catch((error) => error.isAcquireTimeout))`,
    )
  expect(await attempt(0)).toEqual(['renewed', 'ran'])
  await open(other, 'app')
  const hold = await other.evaluateHandle(() => window.keeper.locks.acquire('token'))
  expect(await attempt(0)).toEqual(['renewed', 'true'])
  expect(await attempt(100)).toEqual(['renewed', 'true'])
  const waiting = attempt(-1)
  await expect.poll(() => other.evaluate(async () => (await window.keeper.locks.query('token')).pending.length)).toBe(1)
  await hold.evaluate((held) => held.release())
  expect(await waiting).toEqual(['renewed', 'ran'])
})

test('signing out reaches a running tab, a frozen one and a new one', async ({ server }) => {
  const puppets = new Puppets(server.origin)
  await puppets.start()
  const openTab = async (program: string) => {
    const puppet = await puppets.open()
    // `start` needs only `evaluate`, which both drivers have.
    const page = puppet.page as unknown as Page
    await page.evaluate(`document.body.innerHTML = '<button id="sign-out"></button>'`)
    await start(page, program)
    return { puppet, page }
  }
  try {
    const leaving = await openTab(SIGN_OUT.replace('for await', `await account.set('Ann')\nfor await`))
    await printedBy(leaving.page).toEqual(['Signed in as Ann'])
    const [running, frozen] = [await openTab(SIGN_OUT), await openTab(SIGN_OUT)]
    for (const { page } of [running, frozen]) await printedBy(page).toEqual(['Signed in as Ann'])
    await frozen.puppet.freeze()
    await leaving.page.evaluate(`document.querySelector('#sign-out').click()`)
    await printedBy(running.page).toEqual(['Signed in as Ann', 'Signed out'])
    await frozen.puppet.thaw()
    await printedBy(frozen.page).toEqual(['Signed in as Ann', 'Signed out'])
    await printedBy((await openTab(SIGN_OUT)).page).toEqual(['Signed out'])
  } finally {
    await puppets.end()
  }
})

test("a popup's result arrives although it closes right after posting", async ({ tabs }) => {
  const [opener] = (await tabs(1)) as [Page]
  await open(opener, 'app')
  await opener.evaluate(() => {
    window.printed = []
    window.keeper.channel<string>('sign-in').onmessage = ({ data }) => window.printed.push(data)
  })
  for (const code of ['1', '2', '3']) {
    const [popup] = await Promise.all([
      opener.waitForEvent('popup'),
      opener.evaluate((query) => void window.open(`${location.pathname}?code=${query}`), code),
    ])
    await popup.waitForFunction(() => 'tabkeeper' in window)
    await Promise.all([popup.waitForEvent('close'), start(popup, POPUP)])
  }
  await printedBy(opener).toEqual(['1', '2', '3'])
})

test('every tab reads the write that a message names', async ({ tabs }) => {
  const pages = await tabs(3)
  for (const page of pages) await open(page, 'app')
  await settled(pages)
  for (const [at, writer] of pages.entries()) {
    for (const page of pages) await start(page, `${withoutTypes(READ)}\nObject.assign(window, { save, changes })`)
    for (const page of pages) await page.waitForFunction('window.changes?.others.length === 2')
    const names = Array.from({ length: 10 }, (_, n) => `note ${at}.${n}`)
    await writer.evaluate(`(async () => { for (const name of ${JSON.stringify(names)}) await save(name, name) })()`)
    for (const page of pages) if (page !== writer) await printedBy(page).toEqual(names)
    for (const page of pages) await page.evaluate('changes.close(); delete window.changes')
  }
})
