import text from 'virtual:worker/replica'

/**
 * Creates the replica's Web Worker from source code that is embedded in this module. Use it for
 * pages that cannot serve the worker's file: `Keeper.open({ ensemble, worker: inlineWorker })`. A
 * Content-Security-Policy must allow `worker-src blob:`.
 */
export function inlineWorker(): Worker {
  // Each worker gets a new URL, because WebKit loses all Blobs when its network process ends.
  const url = URL.createObjectURL(new Blob([text], { type: 'text/javascript' }))
  // A `file:` page may start only classic workers. The source has no imports, so it runs as either
  // type.
  const worker = new Worker(url, { type: location.protocol === 'file:' ? 'classic' : 'module' })
  worker.addEventListener('message', () => URL.revokeObjectURL(url), { once: true })
  return worker
}

// This mark tells a keeper that it can restart the worker without the network.
Object.assign(inlineWorker, { isInline: true })
