/**
 * Launches a browser, and tries once more if that fails. Chromium occasionally crashes while it
 * starts, before any page has loaded, so the second attempt cannot hide a bug of the library.
 */
export const launchWithRetry = <T>(launch: () => Promise<T>): Promise<T> =>
  launch().catch((error: unknown) => {
    console.log(`The browser did not start, and is launched again: ${error}`)
    return launch()
  })
