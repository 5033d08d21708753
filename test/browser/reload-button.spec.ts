// A page that meets a newer version ends, and offers a Reload button. It never reloads by itself.
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { BrowserContext, Locator } from '@playwright/test'
import { blocksOf } from '../fixtures/documents.ts'
import { nextVersionLib } from '../fixtures/next-version.ts'
import { buildPackage } from '../fixtures/prebuilt.ts'
import { test as base } from './applications.ts'
import { expect, type Page } from './fixtures.ts'

const test = base.extend<{ readonly nextLib: string }>({
  // biome-ignore lint/correctness/noEmptyPattern: Playwright reads from it which fixtures are needed
  nextLib: [async ({}, use) => use(await nextVersionLib()), { timeout: 300_000 }],
})

// A script that awaits its keeper at the top level ends with the keeper's error.
test.afterEach(async ({ context, complaints }) => {
  for (const page of context.pages()) await page.close()
  const isExpected = (one: string): boolean => /^uncaught: .* a newer release/.test(one)
  complaints.splice(0, complaints.length, ...complaints.filter((one) => !isExpected(one)))
})

const HEAD = '<!doctype html><link rel="icon" href="data:,"><body>'
const NEWER_PAGE = `${HEAD}<script type="module">window.tabkeeper = await import('/next/min/index.js')</script>`

type Target = { readonly ensemble: string } | { readonly group: string }

/** Opens a tab with the next version at the origin of `old`, and writes to the ensemble there. */
async function openNewer(context: BrowserContext, old: Page, nextLib: string, target: Target): Promise<void> {
  const { origin } = new URL(old.url())
  await context.route(`${origin}/next/**`, (route) => {
    const file = new URL(route.request().url()).pathname.slice('/next/'.length)
    return route.fulfill(file === '' ? { contentType: 'text/html', body: NEWER_PAGE } : { path: join(nextLib, file) })
  })
  // Chromium takes a routed document for a public one, which needs this to reach local servers.
  await context.grantPermissions(['local-network-access'])
  const page = await context.newPage()
  await page.goto(`${origin}/next/`)
  await writeFrom(page, target)
}

async function writeFrom(page: Page, target: Target): Promise<void> {
  await page.waitForFunction(() => window.tabkeeper !== undefined)
  await page.evaluate(async (target) => {
    const { Keeper } = window.tabkeeper
    const signaling = [`${location.origin.replace('http', 'ws')}/signal`]
    const keeper = await ('group' in target
      ? Keeper.openGroup({ name: target.group, signaling, onInvitation: () => false })
      : Keeper.open(target))
    await keeper.cell('newer').set('was here')
  }, target)
}

const buttonOf = (page: Page): Locator => page.getByRole('button', { name: 'Reload', exact: true })

/** Expects the button after the keeper has ended, and again when the old files cannot open it. */
async function expectButton(page: Page, meetNewer: () => Promise<void>): Promise<void> {
  let loads = 0
  page.on('request', (request) => {
    if (request.isNavigationRequest() && request.frame() === page.mainFrame()) loads++
  })
  await expect(buttonOf(page)).toBeHidden()
  await meetNewer()
  await page.bringToFront()
  await expect(buttonOf(page)).toBeInViewport()
  expect(loads).toBe(0)
  await Promise.all([page.waitForEvent('load'), buttonOf(page).click()])
  await expect(buttonOf(page)).toBeInViewport()
  expect(loads).toBe(1)
}

interface Example {
  readonly name: string
  readonly query?: string
  /** The default is an ensemble with the example's name. */
  readonly target?: Target
  /** Resolves once the example's keeper is open. */
  readonly opened: (page: Page) => Promise<void>
}

const showing = (text: string) => (page: Page) => expect(page.getByText(text).first()).toBeVisible()
const enabling = (selector: string) => (page: Page) => expect(page.locator(selector).first()).toBeEnabled()

async function signIn(page: Page): Promise<void> {
  await page.getByRole('button', { name: 'Work' }).click()
  await showing('Switch account')(page)
}

/** The example opens only the boards that this browser lists. */
async function ownBoard(page: Page): Promise<void> {
  await page.evaluate(() => localStorage.setItem('board-example:boards', '[["plan", "Plan"]]'))
  await page.reload()
  await enabling('h1 input')(page)
}

const EXAMPLES: readonly Example[] = [
  { name: 'one-tab-polls', opened: showing('This tab asks the API') },
  { name: 'shared-settings', opened: enabling('input') },
  { name: 'spread-job', opened: enabling('button') },
  { name: 'shared-text', opened: enabling('textarea') },
  { name: 'who-is-here', opened: showing('(you)') },
  { name: 'outbox', target: { ensemble: 'outbox-work' }, opened: signIn },
  { name: 'invitation', target: { group: 'note' }, opened: enabling('textarea') },
  { name: 'board', query: '?board=plan', target: { group: 'board-plan' }, opened: ownBoard },
  // The OCR tool has the same frame.
  { name: 'convert-photos', target: { group: 'photos' }, opened: showing('Convert on this device') },
]

for (const { name, query = '', target = { ensemble: name }, opened } of EXAMPLES) {
  test(`${name} offers a Reload button beside a newer tab`, async ({ applications, nextLib, openPage }) => {
    const page = await openPage(`${applications}/examples/${name}/${query}`)
    await opened(page)
    await expectButton(page, () => openNewer(page.context(), page, nextLib, target))
  })
}

test('the demo offers a Reload button beside a newer tab', async ({ nextLib, openPage }) => {
  const page = await openPage('/?auto=0')
  await expect(page.locator('#members li')).toHaveCount(3)
  await expectButton(page, () => openNewer(page.context(), page, nextLib, { ensemble: 'demo' }))
})

const [PROGRAM] = blocksOf('test/browser/reload-button.spec.ts', 'docs/reference/offline.md', 1)

/** Precaches the page, which names the folder of its release's library. */
const serviceWorkerOf = (release: string): string => `
  const cacheName = '${release}'
  const precache = async () => (await caches.open(cacheName)).add(new Request('/', { cache: 'reload' }))
  const answer = async (request) => (await caches.match(request, { cacheName })) ?? fetch(request)
  oninstall = (event) => event.waitUntil(precache())
  onfetch = (event) => event.respondWith(answer(event.request))
  onmessage = ({ data }) => data.type === 'SKIP_WAITING' && skipWaiting()`

const applicationOf = (release: string): string => `${HEAD}<h1>${release}</h1>
  <script type="importmap">{ "imports": { "tabkeeper": "/${release}/min/index.js" } }</script>
  <script>navigator.serviceWorker.register('/service-worker.js')</script>
  <script type="module">${PROGRAM}; window.keeper = keeper</script>`

for (const update of ['is not downloaded yet', 'is waiting', 'is waiting while the page sends requests'] as const) {
  test(`the button of offline.md gets past cached files if the update ${update}`, {
    tag: update.endsWith('requests') ? '@gate' : [],
  }, async ({ nextLib, context, openPage }) => {
    await buildPackage()
    const libs: Record<string, string> = { current: join(import.meta.dirname, '../../lib'), next: nextLib }
    let deployed = 'current'
    const site = createServer(({ url = '' }, response) => {
      const send = (type: string, body: string | Buffer) => response.setHeader('content-type', type).end(body)
      if (url === '/') return send('text/html', applicationOf(deployed))
      if (url === '/newer') return send('text/html', NEWER_PAGE)
      if (url === '/service-worker.js') return send('text/javascript', serviceWorkerOf(deployed))
      const [, release = '', ...path] = url.split('/')
      return send('text/javascript', readFileSync(join(libs[release] ?? '', ...path)))
    })
    await new Promise<void>((resolve) => site.listen(0, '127.0.0.1', resolve))
    try {
      const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`
      const page = await openPage(`${origin}/`)
      const isConnected = () => window.keeper?.state === 'connected'
      await page.evaluate(async () => void (await navigator.serviceWorker.ready))
      await page.reload()
      await page.waitForFunction(isConnected)
      await writeFrom(await openPage(`${origin}/newer`), { ensemble: 'app' })
      await expect(buttonOf(page)).toBeVisible()

      deployed = 'next'
      if (update !== 'is not downloaded yet') {
        await page.evaluate(async () => void (await (await navigator.serviceWorker.ready).update()))
        const isWaiting = async () => (await navigator.serviceWorker.ready).waiting !== null
        await expect.poll(() => page.evaluate(isWaiting)).toBe(true)
        await page.reload()
        await expect(page.getByRole('heading')).toHaveText('current')
      }
      // A request that arrives while Chromium stops the old service worker starts that one again.
      if (update === 'is waiting while the page sends requests')
        await buttonOf(page).evaluate((button) =>
          button.addEventListener('click', async () => {
            for (const end = performance.now() + 700; performance.now() < end;) await fetch('/')
          }),
        )
      await buttonOf(page).click()
      await expect(page.getByRole('heading')).toHaveText('next')
      await page.waitForFunction(isConnected)
      expect(await page.evaluate(async () => (await window.keeper.cell('newer').get())?.value)).toBe('was here')
      await expect(buttonOf(page)).toBeHidden()
    } finally {
      for (const page of context.pages()) await page.close()
      site.closeAllConnections()
      site.close()
    }
  })
}
