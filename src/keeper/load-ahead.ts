/** The longest wait for an idle moment after a keeper has opened, in milliseconds. */
const IDLE_MAX = 1000

/**
 * Prefetches the lazily loaded code of channels, queues and leases when the page is idle, because
 * the page may be offline at their first use. Failures are ignored here: the first use retries, and
 * reports its own failure.
 */
export function loadAhead(): void {
  const load = (): void => {
    // Wait until the page is online, because some browsers never retry a failed import.
    if (navigator.onLine === false) addEventListener('online', load, { once: true })
    else
      void Promise.allSettled([
        import('./channels/channels-chunk.ts'),
        import('../tasks/queue/queue-chunk.ts'),
        import('../recipes/lease.ts'),
      ])
  }
  if (!('document' in globalThis)) return
  // Safari has no requestIdleCallback.
  if (typeof requestIdleCallback === 'function') requestIdleCallback(load, { timeout: IDLE_MAX })
  else setTimeout(load, IDLE_MAX)
}
