/** The latest time at which the chunks are loaded, in milliseconds after a keeper has opened. */
const IDLE_MAX = 1000

/**
 * Loads the chunks of channels, queues and leases when the page is idle, because it may be offline at their
 * first use. Failures are ignored here: the first use tries again, and reports its own.
 */
export function loadAhead(): void {
  const load = (): void => {
    // Some browsers never retry an import that has failed.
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
