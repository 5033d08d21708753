import text from 'virtual:worker/replica'

let url: string | null = null

/**
 * Creates the replica's Web Worker from source code that is embedded in this module. Use it for
 * pages that cannot serve the worker's file: `Keeper.open({ ensemble, worker: inlineWorker })`. A
 * Content-Security-Policy must allow `worker-src blob:`.
 */
export function inlineWorker(): Worker {
  // The URL is never revoked: a page that comes back from the back/forward cache needs it again.
  url ??= URL.createObjectURL(new Blob([text], { type: 'text/javascript' }))
  // A `file:` page may start only classic workers. The source has no imports, so it runs as either
  // type.
  return new Worker(url, { type: location.protocol === 'file:' ? 'classic' : 'module' })
}
