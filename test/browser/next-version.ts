import { join } from 'node:path'
import { nextVersionLib } from '../fixtures/next-version.ts'
import type { Page } from './fixtures.ts'

const PAGE = `<!doctype html><link rel="icon" href="data:," /><body>
<script type="module">window.tabkeeper = await import('/next/index.js')</script>`

/** Navigates a tab to a page of its origin whose `window.tabkeeper` has the next version. */
export async function loadNextVersion(page: Page): Promise<Page> {
  const lib = await nextVersionLib()
  const base = new URL('/next/', page.url()).href
  await page.context().route(`${base}**`, (route) => {
    const file = new URL(route.request().url()).pathname.slice('/next/'.length)
    return route.fulfill(file === '' ? { contentType: 'text/html', body: PAGE } : { path: join(lib, file) })
  })
  // Chromium takes a routed document for a public one, which needs this to reach local servers.
  await page.context().grantPermissions(['local-network-access'])
  await page.goto(base)
  await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  return page
}
