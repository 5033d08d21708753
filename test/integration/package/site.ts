// Checks the folder that `npm run build:demo` writes, as a static host serves it below some path.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect, type Page } from '@playwright/test'
import axe from 'axe-core'
import { preview } from 'vite'
import { notFoundPage } from '../../../scripts/not-found-page.ts'
import { launchChromium } from '../../browser/chromium.ts'

const BASE = '/some/path/'
/** What newcomers search for, and the first result that they must get. */
const SEARCHES = {
  'getting started': /tutorial\.html#getting/,
  install: /tutorial\.html#install/,
  lock: /recipes\.html#locks/,
  mutex: /recipes\.html#locks/,
  logout: /security\.html#sign-out/,
}

/** Returns the HTML of all pages by their paths. */
function readPages(folder: string): ReadonlyMap<string, string> {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'))
  return new Map(names.map((name) => [join(folder, name), readFileSync(join(folder, name), 'utf8')]))
}

/** Returns the links and images whose file or anchor does not exist. */
function deadLinks(pages: ReadonlyMap<string, string>): string[] {
  return [...pages].flatMap(([page, html]) =>
    [...html.matchAll(/<(?:a|img)\b[^>]* (?:href|src)="(?!https?:|data:)([^"#?]*)(?:#([^"]+))?/g)]
      .filter(([, path = '', anchor]) => {
        const file = path === '' ? page : join(dirname(page), path, path.endsWith('/') ? 'index.html' : '')
        if (path.startsWith('/') || !existsSync(file)) return true
        return anchor !== undefined && !pages.get(file)?.includes(` id="${decodeURIComponent(anchor)}"`)
      })
      .map(([, path, anchor = '']) => `${page}: ${path}#${anchor}`),
  )
}

/** Goes from the demo to the manual, searches the reference, runs an example, and returns. */
async function visit(page: Page, address: string): Promise<void> {
  await page.goto(`${address}?frames=0&auto=0`)
  await page.getByRole('link', { name: 'Manual' }).click()
  await page.waitForLoadState('networkidle')
  await page.getByRole('button', { name: 'Search' }).click()
  const search = page.getByRole('searchbox').or(page.getByRole('combobox'))
  for (const [words, place] of Object.entries(SEARCHES)) {
    await search.fill(words)
    await expect(page.locator('a.result').first()).toHaveAttribute('href', place, { timeout: 30_000 })
  }
  const rules = JSON.stringify([
    'nested-interactive',
    'label-content-name-mismatch',
    'aria-required-children',
    'aria-required-parent',
  ])
  await page.evaluate(axe.source)
  expect(await page.evaluate(`axe.run('.VPLocalSearchBox', { runOnly: ${rules} })`)).toMatchObject({ violations: [] })
  await search.fill('getChildren')
  await page.locator('a.result[href*="Keeper-the-tree.html#getchildren"]').first().click()
  await expect(page.getByRole('heading', { name: /^getChildren/ })).toBeInViewport()

  await page.getByRole('link', { name: 'Examples', exact: true }).first().click()
  await page.getByRole('link', { name: 'one-tab-polls' }).click()
  const opened = page.waitForEvent('popup')
  await page.getByRole('link', { name: 'Run this example' }).click()
  await expect((await opened).locator('body')).toContainText(/1\D?729/, { timeout: 30_000 })

  await page.getByRole('link', { name: 'Demo', exact: true }).first().click()
  await expect(page.locator('#picture')).toBeVisible()
}

/** Checks that a visitor sees where a link has led: to a heading, an API page, or no page. */
async function followLinks(page: Page, address: string): Promise<void> {
  for (const width of [390, 1280, 1500, 1600]) {
    await page.setViewportSize({ width, height: 800 })
    await page.goto('about:blank')
    await page.goto(`${address}manual/docs/reference/recipes.html#what-a-lock-protects`, { waitUntil: 'networkidle' })
    const isUncovered = (heading: Element): boolean => {
      const { left, top } = heading.getBoundingClientRect()
      return heading.contains(document.elementFromPoint(left + 2, top + 2))
    }
    await expect.poll(() => page.locator('#what-a-lock-protects').evaluate(isUncovered), `${width} px`).toBe(true)
  }
  await page.goto(`${address}manual/api/tabkeeper/classes/Keeper-opening-and-closing.html`)
  await expect(page.locator('.VPSidebarItem.is-active')).toBeVisible()

  await page.goto(`${address}manual/docs/no/such-page.html`)
  await page.getByRole('link', { name: 'Go to the overview' }).click()
  await expect(page.getByRole('heading', { level: 1 })).toContainText('Tabkeeper')
}

/**
 * Returns the code blocks that are cut off in a window of 1280 pixels. Loading hundreds of pages
 * would take minutes, so one page of the manual takes the content of each in turn.
 */
async function cutOffBlocks(page: Page, address: string, pages: ReadonlyMap<string, string>): Promise<string[]> {
  const withCode = [...pages].filter(([path, html]) => path.includes('manual') && html.includes('<pre'))
  expect(withCode.length).toBeGreaterThan(50)
  await page.setViewportSize({ width: 1280, height: 800 })
  await page.goto(`${address}manual/index.html`, { waitUntil: 'networkidle' })
  const found: string[] = []
  for (const [path, html] of withCode) {
    const blocks = await page.evaluate((text) => {
      const content = new DOMParser().parseFromString(text, 'text/html').querySelector('.VPDoc')
      if (content === null) throw new Error('A page of the manual has no content.')
      document.querySelector('.VPDoc')?.replaceWith(content)
      return [...content.querySelectorAll('pre')]
        .filter((pre) => pre.scrollWidth > pre.clientWidth || pre.getBoundingClientRect().right > innerWidth)
        .map((pre) => pre.textContent.slice(0, 40))
    }, html)
    found.push(...blocks.map((start) => `${path}: ${start}`))
  }
  return found
}

/** `profile` is a folder for the browser. */
export async function checkSite(folder: string, profile: string): Promise<void> {
  const pages = readPages(folder)
  expect(pages.size).toBeGreaterThan(100)
  expect(deadLinks(pages)).toEqual([])
  const withRawMarkdown = [...pages].filter(([, html]) => /```|\{@link|>## /.test(html)).map(([page]) => page)
  expect(withRawMarkdown).toEqual([])
  const server = await preview({
    configFile: false,
    appType: 'mpa',
    base: BASE,
    plugins: [notFoundPage],
    build: { outDir: folder },
    preview: { host: '127.0.0.1', port: 0 },
  })
  const browser = await launchChromium(profile)
  try {
    const address = server.resolvedUrls?.local[0] ?? ''
    // The demo would otherwise connect to the signaling server that the build names.
    await browser.routeWebSocket(/./, (socket) => socket.close())
    await visit(await browser.newPage(), address)
    await followLinks(await browser.newPage(), address)
    expect(await cutOffBlocks(await browser.newPage(), address, pages)).toEqual([])
  } finally {
    await browser.close()
    await server.close()
  }
}
