// Follows the tutorial step by step. Only addresses and the package's source differ.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Browser, chromium, expect as hasty, type Page } from '@playwright/test'
import { chromiumArgs, findChromium } from '../../browser/chromium.ts'
import { launchWithRetry } from '../../browser/launch.ts'
import { blocksOf } from '../../fixtures/documents.ts'
import { freePorts, HOST } from '../../fixtures/free-ports.ts'
import { drawPhotos } from '../../fixtures/photos.ts'
import { Shell } from './shell.ts'
import { serveFolder } from './static-server.ts'

const expect = hasty.configure({ timeout: 60_000 })

/** The witness starts about 2 s after the invitation, and gets the vote a second later. */
const VOTE_MOVES_MS = 8000

async function device(browser: Browser, url: string, userAgent = 'Desktop'): Promise<Page> {
  const page = await browser.newPage({ ignoreHTTPSErrors: true, userAgent })
  page.on('pageerror', (error) => console.error(`The tutorial's page has failed: ${error.stack}`))
  await page.goto(url)
  await expect(page.locator('input')).toBeEnabled()
  return page
}

/** Chooses photos on the first page, and waits until all pages show their thumbnails. */
async function convert(count: number, ...pages: [Page, ...Page[]]): Promise<void> {
  await expect(pages[0].locator('input')).toBeEnabled()
  await pages[0].setInputFiles('input', await drawPhotos(pages[0], count))
  for (const page of pages) {
    await expect(page.locator('img'))
      .toHaveCount(count)
      .catch(async (cause: unknown) => {
        throw new Error(`${cause}\nThe page says: ${await page.locator('p').first().textContent()}`)
      })
    await expect(page.locator('img').last()).toHaveJSProperty('naturalWidth', 160)
  }
}

async function twoDevices(browser: Browser, url: string): Promise<void> {
  const computer = await device(browser, url)
  await computer.getByRole('button', { name: 'Add a device' }).click()
  const phone = await device(browser, (await computer.locator('a').getAttribute('href')) ?? '', 'Mobile')
  await convert(3, computer, phone)
  // Playwright closes a page like a crash, so the vote must have moved to the signaling server.
  await sleep(VOTE_MOVES_MS)
  await computer.close()
  await convert(2, phone)
  await expect(phone.locator('figure')).toHaveText([/by a phone \w{4}/, /by a phone \w{4}/])
  await phone.close()
}

export async function checkTutorial(tarball: string, folder: string): Promise<void> {
  const [port] = await freePorts(1)
  const blocks = blocksOf('test/integration/package/tutorial.ts', 'docs/guides/tutorial.md', 14).map((block) =>
    block
      .replace('install tabkeeper', `install ${tarball}`)
      .replace('wss://signal.example.org', `ws://${HOST}:8787`)
      .replace(':8787', `:${port}`)
      .replace('--stun 3478', '--stun 0')
      .replace('--host', `--host ${HOST}`),
  )
  const project = join(folder, 'thumbnails')
  const shells: Shell[] = []
  const type = (pattern: RegExp, cwd = project): Promise<string> => {
    const shell = new Shell(`${blocks.shift()}echo finished`, cwd, { env: { NO_COLOR: '1' } })
    shells.push(shell)
    return shell.prints(pattern)
  }
  const save = (block: string): void => writeFileSync(join(project, block.split(/\s/)[1] ?? ''), block)
  const write = (count: number): void => {
    for (const block of blocks.splice(0, count)) save(block)
  }
  const { executablePath, env } = await findChromium()
  const browser = await launchWithRetry(() =>
    chromium.launch({ executablePath, env: { ...process.env, ...env }, args: chromiumArgs() }),
  )
  try {
    mkdirSync(folder)
    await type(/^finished/m, folder)
    write(5)
    const url = await type(/Local: +(\S+)/)
    const page = await device(browser, url)
    await convert(2, page)
    await page.reload()
    await expect(page.locator('img')).toHaveCount(2)
    await page.goto('about:blank')

    write(2)
    await page.goto(url)
    await convert(3, page)
    expect(page.workers().map((worker) => worker.url())).toContainEqual(expect.stringContaining('/worker.ts'))
    await page.close()
    await shells.pop()?.close()

    await type(/introducing pages at/)
    write(2)
    await twoDevices(browser, await type(/Local: +(https\S+)/))

    expect(await type(/([\s\S]*)^finished/m)).not.toContain('chunks are larger')
    const site = await serveFolder(join(project, 'dist'))
    await twoDevices(browser, site.url).finally(() => site.close())
  } finally {
    await browser.close()
    for (const shell of shells) await shell.close()
  }
}
