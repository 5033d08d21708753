import text from 'virtual:worker/replica'

let url: string | null = null

/**
 * Makes the replica's worker from text that this module carries, for pages that cannot serve the
 * worker's file: `Keeper.open({ ensemble, worker: inlineWorker })`. A Content-Security-Policy has
 * to allow `worker-src blob:`.
 */
export function inlineWorker(): Worker {
  // The URL is never revoked: a page that comes back from the back/forward cache needs it again.
  url ??= URL.createObjectURL(new Blob([text], { type: 'text/javascript' }))
  // A page from the disk may start only classic workers. The text has no imports, and runs as both.
  return new Worker(url, { type: location.protocol === 'file:' ? 'classic' : 'module' })
}
