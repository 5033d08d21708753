import { wait } from '../../base/wait.ts'

/**
 * If the page still exists this many milliseconds after a navigation began, the navigation counts
 * as cancelled: the URL was a download, or the user chose to stay. A slow server may take nearly as
 * long to respond.
 */
const STAYS_AFTER = 15_000

/**
 * Detects that the page is about to be unloaded. In a navigation, `beforeunload` fires first, and
 * then Firefox and Safari abort the page's requests. The page itself is unloaded only when the new
 * page has arrived.
 *
 * The returned function returns null if no navigation is in progress. Otherwise it returns a
 * promise that resolves if the page turns out to stay.
 */
export function watchLeaving(signal: AbortSignal): () => Promise<void> | null {
  let staying: Promise<void> | null = null
  const leave = (): void => {
    const stays = wait(STAYS_AFTER)
    staying = stays
    void stays.then(() => {
      if (staying === stays) staying = null
    })
  }
  addEventListener('beforeunload', leave, { signal })
  return () => staying
}

/**
 * True if the browser may suspend a page's workers, with all their Web Locks, as soon as the page
 * enters the back/forward cache. WebKit does that. Chromium, which is recognized by its `freeze`
 * event, instead evicts such a page when another page requests its locks. The result is true in
 * Firefox too, but has no effect there, because Firefox does not cache a page that holds locks.
 */
export const suspendsWorkers = (): boolean => !('onfreeze' in document)
