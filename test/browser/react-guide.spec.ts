import { test } from './applications.ts'
import { expect, type Page } from './fixtures.ts'

/** `example`: its number in docs/guides/react.md, from 1. */
const open = async (openPage: (path: string) => Promise<Page>, origin: string, example: number): Promise<Page> =>
  openPage(`${origin}/test/browser/pages/react-guide.html?example=${example}`)

test('under StrictMode each tab has one keeper and is one member, until it unmounts', {
  tag: ['@story', '@gate'],
}, async ({ applications, openPage }) => {
  const [a, b] = await Promise.all([open(openPage, applications, 3), open(openPage, applications, 3)])
  await expect(a.locator('p')).toHaveText(/^(me and Ann|Ann and me)$/)
  await expect(b.locator('p')).toHaveText(/^(me and Ann|Ann and me)$/)
  expect(await a.evaluate(() => window.effects)).toBe(2)
  expect([a.workers().length, b.workers().length]).toEqual([1, 1])
  await b.evaluate(() => window.unmount())
  await expect(a.locator('p')).toHaveText('me')
  await expect.poll(() => b.workers().length).toBe(0)
})

test('two tabs count clicks together, and the count is there after a reload', async ({ applications, openPage }) => {
  const [a, b] = await Promise.all([open(openPage, applications, 1), open(openPage, applications, 1)])
  await Promise.all([a, b].map((page) => expect(page.locator('button')).toBeEnabled()))
  for (let i = 0; i < 5; i++) await Promise.all([a, b].map((page) => page.locator('button').click()))
  await Promise.all([a, b].map((page) => expect(page.locator('button')).toHaveText('10')))
  await a.reload()
  await expect(a.locator('button')).toHaveText('10')
})

test('a title that is typed in one tab shows in the other', async ({ applications, openPage }) => {
  const [a, b] = await Promise.all([open(openPage, applications, 2), open(openPage, applications, 2)])
  await a.getByLabel('Title').fill('<b>Plans</b>')
  await expect(b.getByLabel('Title')).toHaveValue('<b>Plans</b>')
  await b.getByLabel('Title').fill('Plans for May')
  await expect(a.getByLabel('Title')).toHaveValue('Plans for May')
})

test('exactly one of two tabs leads; when it closes, the other one does', async ({ applications, openPage }) => {
  const pages = await Promise.all([open(openPage, applications, 4), open(openPage, applications, 4)])
  const roles = () => Promise.all(pages.map((page) => page.locator('p').textContent()))
  await expect.poll(async () => (await roles()).sort()).toEqual(['follows', 'leads'])
  const leader = (await roles()).indexOf('leads')
  await pages[leader]?.close()
  await expect((pages[1 - leader] as Page).locator('p')).toHaveText('leads')
})

test('cursors and messages of one tab show in the other', async ({ applications, openPage }) => {
  const [a, b] = await Promise.all([open(openPage, applications, 5), open(openPage, applications, 5)])
  await expect(b.locator('p').first()).toHaveText('nowhere')
  await a.locator('main').hover({ position: { x: 5, y: 5 } })
  await expect(b.locator('p').first()).toHaveText(/^\d+, \d+$/)
  await a.locator('button').click()
  await expect(b.locator('p').last()).toHaveText('a click')
})
