/**
 * Milliseconds after which a page that has begun a navigation, and is still there, counts as one
 * that stays: the address was a download, or the user has chosen to stay. A slow server may take
 * nearly as long to answer.
 */
const STAYS_AFTER = 15_000

/**
 * Tells whether the page is about to go. `beforeunload` comes first; then Firefox and Safari end
 * the page's requests; the page itself goes when the next one arrives. Returns a function that
 * gives null, or, since a navigation has begun, a promise that resolves when the page has stayed.
 */
export function watchLeaving(signal: AbortSignal): () => Promise<void> | null {
  let staying: Promise<void> | null = null
  const leave = (): void => {
    const stays = new Promise<void>((resolve) => setTimeout(resolve, STAYS_AFTER))
    staying = stays
    void stays.then(() => {
      if (staying === stays) staying = null
    })
  }
  addEventListener('beforeunload', leave, { signal })
  return () => staying
}

/**
 * Does the browser stop the workers of a page that is left and kept for the back button at once,
 * with all the locks that they hold? WebKit does. Chromium fires `freeze` at such a page, and drops
 * it when another page asks for its locks; Firefox keeps no page that holds any.
 */
export const suspendsWorkers = (): boolean => !('onfreeze' in document)

/**
 * Runs `start`, which starts workers. Where the browser would stop them with their locks when the
 * page is left, `left` aborts then: `start` ends them, and runs again when the page is shown.
 */
export async function whileShown<T>(start: (left: AbortSignal) => Promise<T>): Promise<T> {
  const [left, over] = [new AbortController(), new AbortController()]
  let shown: Promise<unknown> | null = null
  const leave = ({ persisted }: PageTransitionEvent): void => {
    if (!persisted || !suspendsWorkers()) return
    shown = new Promise((resolve) => addEventListener('pageshow', resolve, { once: true }))
    left.abort()
  }
  addEventListener('pagehide', leave, { signal: over.signal })
  try {
    return await start(left.signal)
  } catch (error) {
    if (shown === null) throw error
    await shown
  } finally {
    over.abort()
  }
  return whileShown(start)
}
