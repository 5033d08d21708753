import type { BrowserContext } from '@playwright/test'
import { blocksOf } from '../fixtures/documents.ts'
import { expect, type Page, test } from './fixtures.ts'

declare global {
  interface Window {
    keeper: import('../../src/index.ts').Keeper
  }
}

/** An application whose styles would spoil every element that they reach. */
const STYLE = `
  html { font-size: 5px }
  body { font: 9px cursive; letter-spacing: 5px; --ground: red; --ink: red }
  div { margin: 30px; color: rgb(255 0 0) !important; text-transform: uppercase !important }
  button { display: none !important }
`
/** The most that a policy can forbid while the page still runs its own modules. */
const STRICT = [
  "default-src 'none'",
  "script-src 'self'",
  "connect-src 'self'",
  'img-src data:',
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ')

/** Opens a page that consists of this markup, and loads the project's sources. */
async function openWith(context: BrowserContext, body: string, policy = ''): Promise<Page> {
  const head =
    '<meta charset="utf-8"><meta name="viewport" content="width=device-width"><link rel="icon" href="data:,">'
  const headers = policy === '' ? {} : { 'content-security-policy': policy }
  await context.route('**/application', (route) =>
    route.fulfill({ contentType: 'text/html', headers, body: `<!doctype html>${head}${body}` }),
  )
  const page = await context.newPage()
  await page.goto('/application')
  return page
}

test('a task that failed is retried and one that waits is cancelled, by keyboard, beside any styles @slow', async ({
  context,
}) => {
  const page = await openWith(context, `<style>${STYLE}</style><main></main>`)
  await page.evaluate(async () => {
    const [{ Keeper }, { showInspector }] = await Promise.all([
      import('../../src/index.ts'),
      import('../../src/inspector/index.ts'),
    ])
    window.keeper = await Keeper.open({ ensemble: 'inspected' })
    const queue = window.keeper.queue('photos')
    await queue.worker({
      resize: (name: string, { attempt, log }) => {
        log(`reads ${name}`)
        if (attempt === 0) throw new Error('<img src=x> is no picture')
        return 'resized'
      },
    })
    await (await queue.add('resize', 'a.jpg', { id: 'a' })).result().catch(() => undefined)
    await queue.add('upload', 'a.jpg', { id: 'b' })
    showInspector(document.querySelector('main') as Element, window.keeper)
  })
  const members = page.getByRole('tab', { name: 'Members' })
  await expect(page.getByRole('list', { name: 'Members' })).toContainText('this pageleadsvotes')
  expect(await members.evaluate((tab) => getComputedStyle(tab).textTransform)).toBe('none')
  expect(await members.evaluate((tab) => getComputedStyle(tab).letterSpacing)).toBe('normal')
  expect((await members.boundingBox())?.height).toBeGreaterThan(28)

  await members.press('ArrowRight')
  const failed = page.getByRole('listitem').filter({ hasText: 'resize' })
  await expect(failed).toContainText('Error: <img src=x> is no picture')
  await failed.getByRole('button', { expanded: false }).press('Enter')
  await expect(failed.getByLabel('Log')).toHaveText('reads a.jpg')
  await failed.getByRole('button', { name: 'Retry resize a' }).press('Enter')
  await expect(failed.getByRole('button', { expanded: true })).toContainText('done')

  await page.getByRole('button', { name: /^waiting/ }).press('Enter')
  const waiting = page.getByRole('listitem').filter({ hasText: 'no worker has a handler for upload' })
  await waiting.getByRole('button', { name: 'Cancel upload b' }).press('Enter')
  await expect
    .poll(() => page.evaluate(() => window.keeper.queue('photos').handle('upload', 'b').state()))
    .toBe('cancelled')
})

test('it needs no exception from a strict policy, and fits a phone', async ({ context }) => {
  const page = await openWith(context, '<main></main>', STRICT)
  await page.setViewportSize({ width: 360, height: 740 })
  await page.evaluate(async () => {
    const [{ TestEnsemble }, { showInspector }] = await Promise.all([
      import('../../src/testing/index.ts'),
      import('../../src/inspector/index.ts'),
    ])
    const keeper = await new TestEnsemble().open()
    await keeper
      .queue('a-queue-with-a-name-that-is-longer-than-a-phone-is-wide')
      .add('wait', 1, { id: 'x'.repeat(128) })
    await keeper.create(`/${'long'.repeat(50)}`, 'long'.repeat(500))
    showInspector(document.querySelector('main') as Element, keeper)
  })
  for (const part of ['Members', 'Queues', 'Nodes', 'Notices']) {
    await page.getByRole('tab', { name: part }).click()
    if (part === 'Queues') await expect(page.getByRole('button', { name: /^Cancel wait/ })).toBeVisible()
    if (part === 'Nodes') await page.getByRole('treeitem', { name: /long/ }).click()
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth)
    expect([part, wide]).toEqual([part, 0])
  }
})

test('it shows that a job is paused', async ({ context }) => {
  const page = await openWith(context, '<main></main>')
  await page.evaluate(async () => {
    const [{ TestEnsemble }, { showInspector }] = await Promise.all([
      import('../../src/testing/index.ts'),
      import('../../src/inspector/index.ts'),
    ])
    const keeper = await new TestEnsemble().open()
    const job = await keeper.queue('rows').map('ask', [1, 2])
    await Promise.all([job.added, job.pause()])
    showInspector(document.querySelector('main') as Element, keeper)
  })
  await page.getByRole('tab', { name: 'Queues' }).click()
  await expect(page.getByRole('list', { name: 'Jobs' })).toContainText('0 of 2 items done; paused')
})

test('the example of the guide shows it, and closes it', async ({ context }) => {
  const [example] = blocksOf('test/browser/inspector.spec.ts', 'docs/reference/testing.md', 1)
  const imports = { tabkeeper: '/src/index.ts', 'tabkeeper/inspector': '/src/inspector/index.ts' }
  const page = await openWith(
    context,
    `<script type="importmap">${JSON.stringify({ imports })}</script>
    <button id="look">Look</button><button id="hide">Hide</button><div id="place"></div>
    <script type="module">${example}; document.title = 'ready'</script>`,
  )
  await expect(page).toHaveTitle('ready')
  await page.locator('#look').click()
  await expect(page.getByText('There is no queue yet.')).toBeVisible()
  await page.locator('#hide').click()
  await expect(page.locator('#place')).toBeEmpty()
})
