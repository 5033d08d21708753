import { readFileSync } from 'node:fs'
import type {} from '../../demo/handle.ts'
import { TILES } from '../../demo/mandelbrot.ts'
import { checkAppearance } from './appearance.ts'
import { expect, type Page, test } from './fixtures.ts'

const stateOf = (page: Page) => page.evaluate(() => globalThis.tabkeeperDemo.state())
const doneOf = async (page: Page) => (await stateOf(page)).makers.filter(Boolean).length
async function openDemo(openPage: (path: string) => Promise<Page>, path: string): Promise<Page> {
  const page = await openPage(path)
  await page.waitForFunction(() => 'tabkeeperDemo' in globalThis, undefined, { polling: 50 })
  return page
}

/** Waits for the whole picture. A failure shows how many tiles were done. */
const complete = (page: Page) => expect.poll(() => doneOf(page), { intervals: [100] }).toBe(TILES)

/** Waits until a leader and two followers show the same end of the log, and returns their epoch. */
async function logsAgree(page: Page): Promise<number> {
  const texts = (selector: string) => page.locator(`#members li:not(.gone) ${selector}`).allTextContents()
  await expect(async () => {
    expect((await texts('.role')).sort()).toEqual(['Follower', 'Follower', 'Leader'])
    const positions = new Set(await texts('.position'))
    expect([...positions]).toEqual([expect.stringMatching(/^epoch (\d+)stored (\1:\d+)committed \2$/)])
    expect(await texts('.entries .committed:last-child')).toEqual(await texts('.position .stored b'))
  }).toPass()
  return Number((await texts('.epoch b'))[0])
}

/** Returns the pairs of texts on the page that cover each other, and the texts that are cut off. */
const overlapsOf = (page: Page): Promise<string[]> =>
  page.evaluate(() => {
    const boxes: { text: string; box: DOMRect }[] = []
    const walker = document.createTreeWalker(document.querySelector('.team') as Element, NodeFilter.SHOW_TEXT)
    for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
      const text = node.textContent?.trim() ?? ''
      if (text === '' || !node.parentElement?.checkVisibility()) continue
      const range = document.createRange()
      range.selectNode(node)
      for (const box of range.getClientRects()) boxes.push({ text, box })
    }
    const covers = (a: DOMRect, b: DOMRect): boolean =>
      Math.min(a.right, b.right) - Math.max(a.left, b.left) > 2 &&
      Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 2
    const pairs = boxes.flatMap((a, at) =>
      boxes.slice(at + 1).flatMap((b) => (covers(a.box, b.box) ? `${a.text} / ${b.text}` : [])),
    )
    const cut = [...document.querySelectorAll('.entries i')].filter((cell) => cell.scrollWidth > cell.clientWidth)
    return [...pairs, ...cut.map((cell) => cell.textContent)]
  })

test('opening the page is enough: a picture appears, others join, and all of it works by keyboard', {
  // Three threads compute the picture, so its time depends on the idle cores.
  tag: ['@story', '@alone'],
}, async ({ openPage }) => {
  // The page begins alone, and could finish a quicker picture before both hidden tabs have loaded.
  const page = await openDemo(openPage, '/?samples=3')
  await complete(page)
  await expect.poll(async () => (await stateOf(page)).members).toBe(3)
  const { makers, leader } = await stateOf(page)
  expect(leader).not.toBeNull()
  expect(makers).toHaveLength(64)
  expect(new Set(makers)).toEqual(new Set(['A', 'B', 'C']))
  await expect(page.locator('.intro')).toContainText(/ZooKeeper.*library.*without a server/)
  await logsAgree(page)
  await expect(page.locator('#now, #log')).toContainText([/./, 'The image is done'])
  await expect(page.locator('#state')).toHaveText('connected')
  for (const id of ['photo', 'run', 'save', 'kill-leader', 'invite', 'add']) {
    await page.locator(`#${id}`).focus()
    await expect(page.locator(`#${id}`)).toBeFocused()
  }

  // The unfolded part shows the queue and the members, and a tree in which one can change nodes.
  await page.locator('.inside > summary').press('Enter')
  await expect(page.getByRole('region', { name: 'Queue mandelbrot' })).toContainText(/done\s*64/)
  await page.getByRole('tab', { name: 'Queues' }).press('ArrowRight')
  await page.getByRole('treeitem').first().focus()
  await page.keyboard.press('ArrowDown')
  await page.getByLabel('Name').fill('note')
  await page.getByLabel('Data', { exact: true }).last().fill('by hand')
  await page.getByLabel('Name').press('Enter')
  await expect(page.getByRole('treeitem', { name: /note/ })).toBeVisible()
  await page.getByRole('tab', { name: 'Nodes' }).press('Home')
  await expect(page.getByRole('list', { name: 'Members' })).toContainText(new RegExp(`${leader}.*leads`))
})

test('a visitor who only watches sees no election, also after a reload @slow', async ({ context, openPage }) => {
  const shown = new Set<string>()
  await context.exposeFunction('noteShown', (text: string) => void shown.add(text))
  await context.addInitScript(`new MutationObserver(() => {
    for (const one of document.querySelectorAll('#state, #ring-hint, #now'))
      if (one.noted !== one.textContent) noteShown(one.noted = one.textContent)
  }).observe(document, { childList: true, subtree: true })`)
  const page = await openPage('/?samples=1')
  for (const visit of ['first', 'second']) {
    if (visit === 'second') await page.reload()
    await page.waitForFunction(() => 'tabkeeperDemo' in globalThis)
    await expect.poll(() => stateOf(page)).toMatchObject({ voters: 3, members: 3, complete: true })
    await page.waitForTimeout(1500)
    expect.soft([...shown].join('\n'), visit).not.toMatch(/suspended|elect|No member leads|leads now.*leads now/s)
    expect(shown).toContain('connected')
    shown.clear()
  }
})

test('the page is accessible on wide and narrow screens, light and dark, and shows a failover @slow', async ({
  openPage,
}, info) => {
  const page = await openDemo(openPage, '/?samples=1')
  await expect.poll(() => stateOf(page)).toMatchObject({ members: 3, complete: true })
  const epoch = await logsAgree(page)
  await page.locator('#kill-leader').click()
  await expect(page.locator('#failover [data-state=done] span')).toHaveText([
    /^[A-Z] was elected in place of [A-Z]\. Its log (was newer: \d+:\d+ against|and [A-Z]’s both ended at \d+:\d+)/,
    /^Epoch \d+ began/,
    /caught up .*to \d+:\d+\.$/,
  ])
  await expect(page.locator('#candidates .entries')).toHaveCount(2)
  await complete(page)
  expect(await logsAgree(page)).toBeGreaterThan(epoch)
  await checkAppearance(page, info)
})

test('a kill that had to wait for three voters is explained by their logs, and a double click kills once @slow', async ({
  openPage,
}) => {
  const page = await openDemo(openPage, '/?samples=1')
  await expect.poll(() => stateOf(page)).toMatchObject({ leader: 'A', voters: 3, complete: true })
  await page.locator('.more > summary').click()
  const button = page.locator('#kill-leader')
  const steps = page.locator('#failover [data-state=done] span')
  await button.click()
  await expect(page.locator('#members li', { hasText: 'Observer' })).toContainText('two voters are no safer than one')
  // With a picture under way, the kill follows the third vote immediately.
  await page.locator('#samples').selectOption('3')
  await button.click()
  await expect(button).toHaveText('Waiting for three voters…')
  await page.locator('#run').click()
  await expect(steps).toHaveText([
    /^[A-Z] was elected in place of [BC]\. Its log (was newer|and [A-Z]’s both ended)/,
    /^Epoch 3 began\. Entries now count from 3:1\.$/,
    /caught up .*to 3:\d+\.$/,
  ])
  await expect(page.locator('#candidates .entries')).toHaveCount(2)

  const { run } = await stateOf(page)
  await page.locator('#run').click()
  await expect.poll(async () => (await stateOf(page)).run, { intervals: [20] }).not.toBe(run)
  await button.dblclick({ delay: 100 })
  await expect(steps).toHaveText([/elected/, /^Epoch 4 began/, /caught up/])
  // A second kill would keep the button disabled until it has begun epoch 5.
  await expect(button).toBeEnabled()
  await complete(page)
  expect(await logsAgree(page)).toBe(4)
})

test('a picture that is paused or cancelled in the inspector says why, and shows no clock @slow', async ({
  openPage,
}, info) => {
  const page = await openDemo(openPage, '/?samples=1&frames=0')
  await complete(page)
  await page.locator('.inside > summary').click()
  await page.getByRole('button', { name: 'Pause' }).click()
  await expect(page.getByRole('button', { name: 'Resume' })).toBeVisible()
  await page.locator('#run').click()
  await expect(page.locator('#job-stalled')).toContainText('the queue is paused')
  await expect(page.locator('#job-text')).toHaveText('0 of 64 tiles')
  await page.reload()
  await expect(page.locator('#job-stalled')).toContainText('the queue is paused')
  await checkAppearance(page, info)

  await page.locator('.inside > summary').click()
  await page.getByRole('button', { name: /^Cancel job/ }).click()
  await expect(page.locator('#job-stalled')).toContainText('cancelled by hand')
  await page.getByRole('button', { name: 'Resume' }).click()
  await page.locator('#run').click()
  await complete(page)
  await expect(page.locator('#job-stalled')).toBeHidden()
})

test('a measurement ends when its job is cancelled in the inspector @slow', async ({ openPage }) => {
  const page = await openDemo(openPage, '/?samples=1&frames=1')
  await expect.poll(() => doneOf(page)).toBeGreaterThan(0)
  await page.locator('.inside > summary').click()
  await page.getByRole('button', { name: 'Pause' }).click()
  await expect(page.getByRole('button', { name: 'Resume' })).toBeVisible()
  await page.locator('#measure').click()
  await expect(page.locator('#job-stalled')).toContainText('the queue is paused')
  // The inspector reads only while it is in view, so it may still list the job before this one.
  await expect(async () => {
    await page.locator('#inspector').scrollIntoViewIfNeeded()
    await page.getByRole('button', { name: /^Cancel job/ }).click({ timeout: 2000 })
    await expect(page.locator('#verdict')).toHaveText('The measurement was interrupted.', { timeout: 5000 })
  }).toPass()
  await expect(page.locator('#measure')).toBeEnabled()
})

test('the first tile is painted before the hidden tabs have loaded', async ({ context, openPage }) => {
  await context.route(/\?member/, () => undefined)
  const page = await openDemo(openPage, '/?samples=1')
  await expect.poll(() => doneOf(page), { timeout: 20_000 }).toBeGreaterThan(0)
  expect((await stateOf(page)).members).toBe(1)
})

test("the survivors paint in view while this page's own member is down, and each row explains itself @slow", async ({
  context,
  openPage,
}) => {
  // The page cannot open a keeper while this flag is set, because its worker never starts.
  await context.addInitScript(`if (top === self) Worker = class extends Worker {
    constructor(url, options) { super(globalThis.staysDown ? URL.createObjectURL(new Blob([])) : url, options) }
  }`)
  const page = await openDemo(openPage, '/?samples=1')
  await expect.poll(() => stateOf(page)).toMatchObject({ name: 'A', leader: 'A', voters: 3, complete: true })
  await page.evaluate('globalThis.staysDown = true')
  await page.locator('#kill-leader').click()
  await expect(page.locator('#outcome')).toContainText('no tile was lost')
  await expect(page.locator('#state')).toHaveText('rejoining')
  expect(await stateOf(page)).toMatchObject({ name: null, complete: true })

  const rowOf = (role: string) => page.locator('#members li', { hasText: role })
  await expect(rowOf('Gone').locator('.gap')).toHaveText(/^lacks 2:1 to 2:\d+$/)
  await expect(rowOf('Leader').locator('.reason')).toHaveText('Won the election for epoch 2')
  await expect(rowOf('Observer').locator('.reason')).toHaveText('No vote: two voters are no safer than one')
  for (const width of [1280, 390]) {
    await page.setViewportSize({ width, height: 800 })
    await expect.poll(() => overlapsOf(page), { timeout: 5000 }).toEqual([])
  }
})

test('the leader is killed: the page shows which tab took over and when, and that no tile was lost @slow', async ({
  openPage,
}) => {
  const page = await openDemo(openPage, '/?samples=3')
  await expect.poll(async () => (await stateOf(page)).voters).toBe(3)
  await expect.poll(() => doneOf(page)).toBeGreaterThan(5)
  await page.locator('#kill-leader').click()
  await expect(page.locator('#outcome')).toHaveText(
    /^[A-Z]\d* led and was killed; [A-Z]\d* took over after \d+\.\d s; no tile was lost\.$/,
    { timeout: 90_000 },
  )
  expect((await stateOf(page)).complete).toBe(true)

  // If the picture is complete, the button first begins another one, so that there is something to
  // lose.
  await page.locator('#kill-leader').click()
  await expect(page.locator('#outcome')).toHaveAttribute('data-kind', 'killed')
  await expect(page.locator('#outcome')).toHaveAttribute('data-kind', 'saved')
  expect((await stateOf(page)).complete).toBe(true)
})

test("a visitor's own picture is painted by the tabs @slow", async ({ openPage }) => {
  const page = await openDemo(openPage, '/?samples=1&frames=1')
  await complete(page)
  const before = await stateOf(page)
  const picture = await page.screenshot({ type: 'png' })
  await page.locator('#photo').setInputFiles({ name: 'mine.png', mimeType: 'image/png', buffer: picture })
  await expect.poll(async () => (await stateOf(page)).run).not.toBe(before.run)
  await complete(page)
  await expect(page.locator('#now, #log')).toContainText([/./, 'Your picture is painted'])
  await expect(page.locator('#tinted')).not.toBeChecked()

  await page.locator('#photo').setInputFiles({ name: 'a.txt', mimeType: 'text/plain', buffer: Buffer.from('text') })
  await expect(page.locator('.job').getByRole('alert')).toContainText('no picture that your browser can read')
})

test('on a phone the first screen has the picture and the tabs, and nothing is wider than the screen', async ({
  openPage,
}) => {
  const page = await openDemo(openPage, '/?samples=1')
  await page.setViewportSize({ width: 390, height: 844 })
  for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme })
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth)
    expect(wide).toBe(0)
  }
  for (const part of [
    '.intro',
    'header [href*=convert-photos]',
    'header [href*=outbox]',
    '#picture',
    '[for=photo]',
    '#run',
    '#save',
    '#kill-leader',
    '#ring',
    '#members li:nth-child(3)',
  ])
    await expect(page.locator(part)).toBeInViewport({ ratio: 1 })
})

test('the page shows its own source file with syntax highlighting', async ({ openPage }) => {
  const page = await openPage('/?frames=0&auto=0')
  const shown = (await page.locator('pre.shiki').textContent()) ?? ''
  expect(shown).toContain(".map('paint'")
  expect(readFileSync(new URL('../../demo/work.ts', import.meta.url), 'utf8')).toContain(shown)
  const colours = await page.locator('.shiki span').evaluateAll((all) => all.map((one) => getComputedStyle(one).color))
  expect(new Set(colours).size).toBeGreaterThan(3)
})

test('a browser without Web Locks is told what is missing', { tag: '@story' }, async ({ context, openPage }) => {
  await context.addInitScript(() => {
    Object.defineProperty(Navigator.prototype, 'locks', { get: () => undefined })
  })
  const page = await openPage('/')
  await expect(page.locator('#failure')).toBeVisible()
  await expect(page.locator('#failure')).toContainText('Web Locks')
})
