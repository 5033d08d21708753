/** A page of Playwright or of Puppeteer. */
interface AnyPage {
  evaluate(script: string): Promise<unknown>
}

/**
 * Resolves with the bytes that the page's site stores. A replica measures the free space by
 * allocating megabytes for a moment, which the browser counts too. So this takes the lock of those
 * measurements: otherwise a quota that is derived from the result would leave too much space.
 */
export const usageOf = async (page: AnyPage): Promise<number> =>
  Number(
    await page.evaluate(
      "navigator.locks.request('tabkeeper-space', async () => (await navigator.storage.estimate()).usage)",
    ),
  )
