// Runs the guide "A board for several people" and its example, each in two browsers.
import { blocksOf } from '../fixtures/documents.ts'
import { checkAppearance } from './appearance.ts'
import { test } from './applications.ts'
import { run, start } from './examples.ts'
import { expect, type Page } from './fixtures.ts'
import { Relay } from './relay.ts'
import { LogServer } from './server-vote.ts'

const [opening = '', listing = '', editing = '', working = '', adding = ''] = blocksOf(
  'test/browser/board-guide.spec.ts',
  'docs/guides/board.md',
  5,
)

test.describe('the guide', () => {
  let server: LogServer
  test.beforeAll(async () => {
    server = new LogServer()
    await server.start('--first-start')
  })
  test.afterAll(() => server.end())

  /** Loads an address, and runs the first program. Returns the link that it prints. */
  async function visit(page: Page, address: string): Promise<string> {
    await page.goto(address)
    await page.waitForFunction(() => window.tabkeeper !== undefined)
    const [link = ''] = await run(
      page,
      `${opening.replace('wss://signal.example.org', server.url)}\nwindow.keeper = keeper`,
    )
    return link
  }

  test('its programs share a board, list people, lock a card and pass a task on', async ({ browsers }) => {
    const [ann, bob] = (await browsers(2)) as [Page, Page]
    const blank = ann.url()
    const link = await visit(ann, blank)
    await visit(bob, link)
    expect(bob.url()).toBe(ann.url())

    const edit = (page: Page, editor: string) => start(page, `const showEditor = ${editor}\n${editing}`)
    const printed = (page: Page) => expect.poll(() => page.evaluate(() => window.printed.at(-1)))
    await edit(ann, `(text) => new Promise((save) => { console.log(text); onclick = () => save(text + ' in blue') })`)
    await printed(ann).toBe('Draw a logo')
    await edit(bob, '() => "never"')
    await printed(bob).toBe('Somebody is editing this card.')
    await ann.evaluate(() => {
      document.body.click()
      return window.programEnded
    })
    await printed(ann).toBe('Saved.')
    await edit(bob, '(text) => { console.log(text); return text }')
    await expect.poll(() => bob.evaluate(() => window.printed)).toEqual(['Draw a logo in blue', 'Saved.'])

    await run(bob, working)
    expect(await run(ann, adding)).toEqual(['Cards: 1'])

    const second = await ann.context().newPage()
    await visit(second, ann.url())
    await start(ann, `const userName = 'Ann'\n${listing}`)
    await start(second, `const userName = 'Ann'\n${listing}`)
    await start(bob, `const userName = 'Bob'\n${listing}`)
    await expect
      .poll(() => bob.evaluate(async () => (await window.keeper.membership('people').members()).length))
      .toBe(3)
    await printed(bob).toBe('Ann, Bob')
    for (const page of [second, ann]) await page.close()
    await printed(bob).toBe('Bob')

    // An address without a name starts another board, and the first one stays at its own address.
    const hasCard = () => bob.evaluate(async () => (await window.keeper.exists('/cards/logo')) !== null)
    const shared = bob.url()
    await visit(bob, blank)
    expect(await hasCard()).toBe(false)
    await visit(bob, shared)
    expect(await hasCard()).toBe(true)
  })
})

const MARKUP = '<img src=x onerror=alert(1)> stays text'
const people = (page: Page) => page.getByRole('list', { name: 'People' }).getByRole('listitem')
const column = (page: Page, name: string) => page.getByRole('region', { name })
const menu = (page: Page) => page.getByRole('navigation').getByRole('link')
const card = (page: Page, title: string) => page.getByRole('button', { name: title })

async function addCard(page: Page, name: string, title: string): Promise<void> {
  await page.getByLabel(`New card in ${name}`).fill(title)
  await page.keyboard.press('Enter')
  await expect(column(page, name).getByRole('button', { name: title })).toBeVisible()
}

async function openIncomplete(page: Page, link: string): Promise<void> {
  await page.goto(link.slice(0, link.indexOf('#') + 40))
  await expect(page.getByRole('alert')).toContainText('This link is incomplete')
}

test('the whole link opens a board in the tab where a part of it has failed', async ({ applications, browsers }) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await ann.goto(`${applications}/examples/board/`)
  await addCard(ann, 'To do', 'Draw a logo')
  await ann.getByRole('button', { name: 'Invite' }).click()
  await ann.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await ann.getByRole('button', { name: 'Copy the link' }).click()
  await ann.getByRole('button', { name: 'Copied' }).waitFor()
  const link = await ann.evaluate(() => navigator.clipboard.readText())
  await openIncomplete(bob, link)
  await bob.goto(link)
  await expect(card(bob, 'Draw a logo')).toBeVisible()
})

test('the example is shared by a link, and has people, locks, tasks and several boards', async ({
  applications,
  browsers,
}, info) => {
  const [ann, bob] = (await browsers(2)) as [Page, Page]
  await ann.goto(`${applications}/examples/board/`)
  await ann.getByLabel('Your name').fill('Ann')
  await ann.getByLabel('Title of the board').fill('Spring launch')
  for (const title of ['Draw a logo', 'Write the announcement', MARKUP]) await addCard(ann, 'To do', title)
  await addCard(ann, 'Done', 'Choose a name')
  await ann.getByRole('button', { name: 'Invite' }).click()
  await ann.getByRole('button', { name: 'Copy the link' }).waitFor()
  await ann.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await ann.getByRole('button', { name: 'Copy the link' }).click()
  await ann.getByRole('button', { name: 'Copied' }).waitFor()
  const link = await ann.evaluate(() => navigator.clipboard.readText())

  await test.step('neither the address nor a part of the link opens an empty board', async () => {
    await openIncomplete(bob, link)
    await bob.goto(ann.url())
    await expect(bob.getByRole('heading')).toHaveText('This board is not in this browser')
    await expect(bob.getByRole('textbox')).toHaveCount(0)
    await expect(menu(bob)).toHaveCount(0)
    await bob.screenshot({ path: info.outputPath('unknown.png') })
  })

  await bob.goto(link)
  await bob.getByLabel('Your name').fill('Bob')
  await expect(bob.getByLabel('Title of the board')).toHaveValue('Spring launch')
  await expect(card(bob, MARKUP)).toBeVisible()
  for (const page of [ann, bob]) await page.getByLabel('This page takes tasks').uncheck()
  await addCard(bob, 'Doing', 'Test the sign-up form')

  await test.step('two tabs are one person', async () => {
    const second = await bob.context().newPage()
    await second.goto(bob.url())
    await expect(people(ann)).toContainText(['Annyou', 'Bob2 tabs'])
    await expect(people(ann)).toHaveCount(2)
    await second.close()
    await expect(people(ann).last()).toHaveText(/Bob$/)
  })

  await test.step("Bob's page takes Ann's task", async () => {
    await ann.getByRole('button', { name: 'Ask for a report' }).click()
    await expect(column(bob, 'Report')).toContainText('A report is in the queue.')
    await bob.getByLabel('This page takes tasks').check()
    await expect(column(ann, 'Report')).toContainText("Done: Choose a nameAnn asked, and Bob's page wrote it.")
  })

  await test.step('Ann gets a card after Bob, with his change', async () => {
    await card(bob, 'Draw a logo').click()
    await bob.getByLabel('Notes').fill('In blue, and legible at 16 px.')
    await expect(card(ann, 'Draw a logo')).toContainText('Bob is editing')
    await checkAppearance(ann, info)
    await card(ann, 'Draw a logo').click()
    await expect(ann.getByRole('dialog')).toContainText('Bob is editing this card.')
    await expect(ann.getByLabel('Notes')).toHaveCount(0)
    await bob.getByRole('button', { name: 'Save' }).click()
    await expect(ann.getByLabel('Notes')).toHaveValue('In blue, and legible at 16 px.')
    await ann.getByLabel('Column').selectOption('Doing')
    await ann.getByLabel('Title', { exact: true }).fill('  ')
    await ann.keyboard.press('Enter')
    await expect(ann.getByRole('dialog').locator('input:user-invalid')).toHaveCount(1)
    await ann.getByLabel('Title', { exact: true }).fill('Draw a logo')
    await ann.keyboard.press('Enter')
    await expect(column(ann, 'Doing').getByRole('button', { name: 'Draw a logo' })).toBeFocused()
    await expect(column(bob, 'Doing')).toContainText('Draw a logo')
  })

  await test.step('a card that is deleted while Ann waits for it is not saved again', async () => {
    await card(bob, MARKUP).click()
    await expect(card(ann, MARKUP)).toContainText('Bob is editing')
    await card(ann, MARKUP).click()
    await bob.getByRole('button', { name: 'Delete' }).click()
    await expect(ann.getByRole('dialog')).toContainText('Somebody has deleted this card.')
    await ann.getByRole('button', { name: 'Cancel' }).click()
    await expect(card(ann, MARKUP)).toHaveCount(0)
  })

  await test.step('Bob has a second board, and returns to the first after Ann has left', async () => {
    await ann.close()
    await bob.getByRole('button', { name: 'New board' }).click()
    await expect(menu(bob)).toHaveText(['Spring launch', 'Untitled board'])
    await addCard(bob, 'To do', 'Buy milk')
    await expect(card(bob, 'Draw a logo')).toHaveCount(0)
    await bob.getByRole('link', { name: 'Spring launch' }).click()
    await expect(card(bob, 'Draw a logo')).toBeVisible()
    await addCard(bob, 'Done', 'Work alone')
    await expect(card(bob, 'Buy milk')).toHaveCount(0)
  })

  await test.step('the board that was used last opens, and can be removed', async () => {
    await bob.goto(`${applications}/examples/board/`)
    await expect(card(bob, 'Work alone')).toBeVisible()
    bob.once('dialog', (dialog) => void dialog.accept())
    await bob.getByRole('button', { name: 'Remove this board' }).click()
    await expect(card(bob, 'Buy milk')).toBeVisible()
    await expect(menu(bob)).toHaveText(['Untitled board'])
    await expect(bob.getByRole('link', { name: 'All examples' })).toHaveJSProperty('href', `${applications}/examples/`)
  })
})

test('a new board whose worker fails to start opens after a reload', async ({ applications, browsers }) => {
  const [ann] = (await browsers(1)) as [Page]
  await ann.addInitScript(`if (!sessionStorage.isRepaired) Worker = class {
    constructor() { throw new Error('no worker') }
  }`)
  await ann.goto(`${applications}/examples/board/`)
  await expect(ann.getByRole('alert')).toContainText('Reload this page')
  await ann.evaluate('sessionStorage.isRepaired = true')
  await ann.reload()
  await addCard(ann, 'To do', 'Draw a logo')
})

for (const { outage, tag } of [
  { outage: 0, tag: [] },
  { outage: 15_000, tag: ['@slow'] },
])
  test(
    `the example keeps cards that are typed without a connection${outage > 0 ? ', also when the session expires' : ''}`,
    { tag },
    async ({ applications, page, complaints }, info) => {
      const network = await Relay.to(Number(new URL(applications).port))
      // On a slow machine, the page may still have the vote, and needs its connection to hand it over.
      const cutOff = () =>
        expect(async () => {
          network.mode = 'refuse'
          network.reset()
          await expect(page.locator('header'))
            .toContainText('Not connected', { timeout: 15_000 })
            .catch((error) => {
              network.mode = 'pass'
              throw error
            })
        }).toPass({ intervals: [10_000] })
      const type = async (title: string) => {
        await page.getByLabel('New card in To do').fill(title)
        await page.keyboard.press('Enter')
      }
      const unsent = page.locator('.unsent b')
      const cards = page.locator('button.card b')
      try {
        await page.goto(`${network.url.replace('ws', 'http')}examples/board/`)
        await addCard(page, 'To do', 'First')
        // The signaling server gets the vote, so the page cannot write without it.
        await page.getByRole('button', { name: 'Invite' }).click()
        await page.getByRole('button', { name: 'Hide the link' }).click()
        await card(page, 'First').click()
        await page.getByLabel('Notes').waitFor()
        await cutOff()
        await expect(page.getByRole('dialog').getByRole('status')).toContainText('Not connected')
        await page.getByRole('button', { name: 'Cancel' }).click()
        await expect(page.getByText('is editing')).toHaveCount(0)
        await type('Second')
        await page.waitForTimeout(outage)
        for (const title of ['Third', 'Fourth']) await type(title)
        await expect(unsent).toHaveText(['Second', 'Third', 'Fourth'])
        for (const width of [390, 1280]) {
          await page.setViewportSize({ width, height: 800 })
          await page.screenshot({ path: info.outputPath(`unsent-${width}.png`), fullPage: true })
        }
        const stored = await page.evaluate(() =>
          Object.entries(localStorage).filter(([key]) => key.includes(':unsent:')),
        )
        network.mode = 'pass'
        await expect(cards).toHaveText(['First', 'Second', 'Third', 'Fourth'])
        await expect(page.getByRole('alert')).toHaveCount(0)

        // A page that has closed before the replies leaves its cards stored, and they are sent again.
        await card(page, 'Third').click()
        await page.getByRole('button', { name: 'Delete' }).click()
        await expect(page.getByRole('dialog')).toHaveCount(0)
        await cutOff()
        await type('Fifth')
        await page.evaluate((entries) => void Object.assign(localStorage, Object.fromEntries(entries)), stored)
        const address = page.url()
        await page.goto('about:blank')
        network.mode = 'pass'
        await page.goto(address)
        await expect(cards).toHaveText(['First', 'Second', 'Fourth', 'Fifth'])
        await expect(unsent).toHaveCount(0)
        expect(complaints.splice(0).filter((one) => !/WebSocket|ERR_/.test(one))).toEqual([])
      } finally {
        await page.goto('about:blank')
        await network.close()
      }
    },
  )
