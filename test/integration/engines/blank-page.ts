import type { Browser, Tab } from './browser.ts'

/** Waits for the library, because WebKit may report a page as loaded before its modules have run. */
export const untilLoaded = (tab: Tab): Promise<unknown> =>
  tab.run('(async () => { while (!window.tabkeeper) await new Promise((next) => setTimeout(next, 20)) })()')

/** Opens the test server's blank page, where `window.tabkeeper` is the library. */
export async function openBlank(browser: Browser, origin: string): Promise<Tab> {
  const tab = await browser.tab()
  await tab.goto(`${origin}/test/browser/pages/blank.html`)
  await untilLoaded(tab)
  return tab
}
