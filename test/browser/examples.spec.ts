import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { createServer } from 'vite'
import { test } from './applications.ts'
import { expect, type Page } from './fixtures.ts'

const both = (pages: readonly Page[], look: (page: Page) => Promise<unknown>): Promise<unknown> =>
  Promise.all(pages.map(look))

test('one-tab-polls: one tab polls, both show the answer, and the other one takes over', {
  tag: ['@story', '@gate'],
}, async ({ applications, context, openPage }) => {
  const askers = new Set<Page>()
  context.on('request', (request) => {
    if (request.url().endsWith('/api/visitors')) askers.add(request.frame().page())
  })
  const path = `${applications}/examples/one-tab-polls/`
  const pages = await Promise.all([openPage(path), openPage(path)])
  await both(pages, (page) => expect(page.locator('#visitors')).toHaveText(/^1,7\d\d$/))
  await expect(pages[0].getByText('tab asks the API')).toBeVisible()
  expect(askers.size).toBe(1)
  const [asker] = askers
  const other = pages.find((page) => page !== asker) as Page
  await expect(other.locator('#status')).toHaveText('Another tab asks the API.')
  await asker?.close()
  await expect(other.locator('#status')).toHaveText('This tab asks the API.')
})

test('shared-settings: a change in one tab shows in the other, as text', async ({ applications, openPage }) => {
  const path = `${applications}/examples/shared-settings/`
  const [a, b] = await Promise.all([openPage(path), openPage(path)])
  await a.getByLabel('Title').fill('<b>bold</b>')
  await b.getByLabel('Text size').fill('24')
  await both([a, b], async (page) => {
    await expect(page.locator('h1')).toHaveText('<b>bold</b>')
    await expect(page.locator('html')).toHaveCSS('font-size', '24px')
  })
  await a.reload()
  await expect(a.getByLabel('Title')).toHaveValue('<b>bold</b>')
})

test('spread-job: both tabs do parts of the job, and both show how far it is', async ({ applications, openPage }) => {
  const path = `${applications}/examples/spread-job/`
  const pages = await Promise.all([openPage(path), openPage(path)])
  await both(pages, (page) => expect(page.locator('button')).toBeEnabled())
  await pages[0].locator('button').click()
  await both(pages, (page) => expect(page.locator('#status')).toContainText('539,777 primes'))
  const shares = await Promise.all(pages.map((page) => page.locator('#status').textContent()))
  const counts = shares.map((text) => Number(/, (\d+) by this tab/.exec(text ?? '')?.[1]))
  expect(counts[0] ?? 0).toBeGreaterThan(0)
  expect(counts[1] ?? 0).toBeGreaterThan(0)
  expect((counts[0] ?? 0) + (counts[1] ?? 0)).toBe(40)
  await both(pages, (page) => expect(page.locator('progress')).toHaveJSProperty('value', 1))
})

test('shared-text: both tabs write at the same time, and nothing is lost', async ({ applications, openPage }) => {
  const path = `${applications}/examples/shared-text/`
  const [a, b] = await Promise.all([openPage(path), openPage(path)])
  await a.locator('textarea').fill('in the middle')
  await expect(b.locator('textarea')).toHaveValue('in the middle')
  await a.locator('textarea').press('Home')
  await b.locator('textarea').press('End')
  await Promise.all([
    a.locator('textarea').pressSequentially('from the left, '),
    b.locator('textarea').pressSequentially(', from the right'),
  ])
  await both([a, b], (page) =>
    expect(page.locator('textarea')).toHaveValue('from the left, in the middle, from the right'),
  )
  // An emoji before another one differs from it only in its second UTF-16 unit.
  await a.locator('textarea').fill('😁')
  await a.locator('textarea').fill('😀😁')
  await expect(b.locator('textarea')).toHaveValue('😀😁')
  await a.locator('textarea').evaluate((area: HTMLTextAreaElement) => {
    for (const value of [`😀😁${'x'.repeat(1.2e6)}`, '😀😁!']) {
      area.value = value
      area.dispatchEvent(new Event('input'))
    }
  })
  await expect(b.locator('textarea')).toHaveValue('😀😁!')
  await b.close()
  await a.reload()
  await expect(a.locator('textarea')).toHaveValue('😀😁!')
})

test('invitation: another browser opens the link, and both write the note', async ({ applications, browsers }) => {
  const [a, b] = (await browsers(2)) as [Page, Page]
  await a.goto(`${applications}/examples/invitation/`)
  await expect(a.locator('#link')).toHaveValue(/#tabkeeper=/)
  await a.locator('textarea').fill('<i>from a</i>')
  const link = await a.locator('#link').inputValue()
  // The whole link works in the tab where a part of it has failed.
  await b.goto(link.slice(0, link.indexOf('#') + 40))
  await expect(b.locator('#status')).toContainText('Error')
  await b.goto(link)
  await expect(b.locator('textarea')).toHaveValue('<i>from a</i>')
  await b.locator('textarea').fill('from b')
  await expect(a.locator('textarea')).toHaveValue('from b')
  await Promise.all([a.keyboard.press('Home'), b.keyboard.press('End')])
  await Promise.all([a.keyboard.type('milk '), b.keyboard.type(' eggs')])
  await both([a, b], (page) => expect(page.locator('textarea')).toHaveValue('milk from b eggs'))
})

test('invitation: two strangers who visit the site each have a note of their own', async ({
  applications,
  browsers,
}) => {
  const pages = (await browsers(2)) as [Page, Page]
  for (const [i, page] of pages.entries()) {
    await page.goto(`${applications}/examples/invitation/`)
    await expect(page.locator('#link')).toHaveValue(/#tabkeeper=/)
    await page.locator('textarea').fill(`note ${i}`)
  }
  for (const [i, page] of pages.entries()) {
    await page.reload()
    await expect(page.locator('textarea')).toHaveValue(`note ${i}`)
  }
})

test('who-is-here: each tab is on the list with its name, until it closes', async ({ applications, openPage }) => {
  const path = `${applications}/examples/who-is-here/`
  const [a, b] = await Promise.all([openPage(path), openPage(path)])
  await a.getByLabel('Your name').fill('Ann <3')
  await b.getByLabel('Your name').fill('Bob')
  await expect(a.locator('li')).toHaveText([/^(Ann <3 \(you\)|Bob)$/, /^(Ann <3 \(you\)|Bob)$/])
  await expect(b.locator('li').filter({ hasText: 'Ann <3' })).toBeVisible()
  await b.close()
  await expect(a.locator('li')).toHaveText(['Ann <3 (you)'])
})

test('`npx vite examples` serves them from the sources @slow', async ({ openPage }) => {
  const server = await createServer({
    root: fileURLToPath(new URL('../../examples', import.meta.url)),
    logLevel: 'error',
    server: { host: '127.0.0.1', port: 0 },
  })
  await server.listen()
  const address = server.httpServer?.address() as AddressInfo
  const page = await openPage(`http://127.0.0.1:${address.port}/`)
  const source = await page.getByText('Source of who-is-here').evaluate((link: HTMLAnchorElement) => link.href)
  expect(await (await fetch(source)).text()).toContain("from 'tabkeeper/react'")
  expect((await fetch(`${page.url()}ocr`)).url).toBe(`${page.url()}ocr/`)
  await page.getByRole('link', { name: 'Who is here, with React' }).click()
  await expect(page.locator('li')).toHaveText(['Somebody (you)'])
  await page.goBack()
  await page.getByText('An outbox').click()
  await expect(page.getByText('Choose an account')).toBeVisible()
  await page.goBack()
  await page.getByText('A note for two browsers').click()
  await expect(page.locator('#link')).toHaveValue(/#tabkeeper=/)
  await page.close()
  await server.close()
})
