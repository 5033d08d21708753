// Opens pages that have Web Locks and channels of their own, so that each takes over the log of a
// running page.
import type { BrowserContext } from '@playwright/test'
import type { Page } from './fixtures.ts'
import { open } from './in-page.ts'

/** How a page fences: by a mark, as in WebKit, or by the version of the database. */
export type Owner = 'mark' | 'version'

export async function openAs(context: BrowserContext, owner: Owner, realm: number, hasJournal: boolean): Promise<Page> {
  const everywhere = `
    const { request } = LockManager.prototype
    LockManager.prototype.request = function (name, ...rest) { return request.call(this, '${realm}|' + name, ...rest) }
    self.BroadcastChannel = class extends BroadcastChannel { constructor(name) { super('${realm}|' + name) } }
    if (${owner === 'mark'}) Object.defineProperty(navigator, 'userAgent', { value: 'AppleWebKit/605' })`
  // A journal is used without the minute for which a new file waits, or never.
  const inWorker = `${everywhere}
    const plain = setTimeout
    self.setTimeout = (act, ms) => plain(act, ms > 50000 && ms <= 60000 ? 0 : ms)
    if (${!hasJournal}) navigator.storage.getDirectory = () => Promise.reject(new Error('none'))`
  const page = await context.newPage()
  await page.addInitScript(`{ ${everywhere}
    const urlOf = (text) => URL.createObjectURL(new Blob([text], { type: 'text/javascript' }))
    self.Worker = class extends Worker {
      constructor(url, options) { super(urlOf('import "' + urlOf(${JSON.stringify(inWorker)}) + '"; import "' + url + '"'), options) }
    } }`)
  await page.goto('/test/browser/pages/blank.html')
  await page.waitForFunction(() => 'tabkeeper' in window, undefined, { polling: 50 })
  await open(page, 'fenced')
  return page
}
