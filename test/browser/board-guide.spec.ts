// Runs the guide "A board for several people" and its example, each in two browsers.
import { blocksOf } from '../fixtures/documents.ts'
import { checkAppearance } from './appearance.ts'
import { test } from './applications.ts'
import { run, start } from './examples.ts'
import { expect, type Page } from './fixtures.ts'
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
const card = (page: Page, title: string) => page.getByRole('button', { name: title })

async function addCard(page: Page, name: string, title: string): Promise<void> {
  await page.getByLabel(`New card in ${name}`).fill(title)
  await page.keyboard.press('Enter')
  await expect(column(page, name)).toContainText(title)
}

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
  await bob.goto(await ann.evaluate(() => navigator.clipboard.readText()))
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
    await ann.getByRole('button', { name: 'Save' }).click()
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
    await expect(bob.getByRole('link')).toHaveText(['Spring launch', 'Untitled board'])
    await addCard(bob, 'To do', 'Buy milk')
    await expect(card(bob, 'Draw a logo')).toHaveCount(0)
    await bob.getByRole('link', { name: 'Spring launch' }).click()
    await expect(card(bob, 'Draw a logo')).toBeVisible()
    await addCard(bob, 'Done', 'Work alone')
    await expect(card(bob, 'Buy milk')).toHaveCount(0)
  })
})
