import { backoff } from '../../base/backoff.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'

// A page loads this only when its browser has closed its databases.

/**
 * How long to wait before a replica is started again that could not be, in milliseconds. Each pause
 * is twice as long as the one before.
 */
const PAUSE_MS = 250
const PAUSE_MAX_MS = 8000
/**
 * How often a visible page tries to start its replica again. A hidden one goes on trying, because
 * the system may refuse it all storage until it is shown.
 */
const ATTEMPTS = 6

/**
 * Calls `start` until it resolves, or `signal` aborts. `why`: how the replica has ended. Rejects
 * with `StorageFailed`, and a message for the user, where the data is gone or the browser does not
 * open it any more; otherwise as `start` does.
 */
export async function startAgain(start: () => Promise<void>, signal: AbortSignal, why: KeeperError): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await start()
    } catch (cause) {
      const fail = (message: string): KeeperError => new KeeperError('StorageFailed', message, { cause })
      if (hasCode(cause, 'NoNode'))
        throw fail(
          'The data of this site was deleted in this browser, and the replica of this page with it. Reload the page.',
        )
      if (signal.aborted || !hasCode(cause, 'StorageFailed')) throw cause
      if (attempt >= ATTEMPTS && document.visibilityState === 'visible')
        throw fail(`The browser has closed the storage of this page (${why.message}). It does not open again: ${cause}`)
    }
    await new Promise((resolve) => {
      setTimeout(resolve, backoff(PAUSE_MS, attempt, PAUSE_MAX_MS))
      signal.addEventListener('abort', resolve)
    })
  }
}

/**
 * Calls `make`, which makes a worker, so that the worker belongs to a new and empty document inside
 * of this page. When the process that serves WebKit's databases has ended, no document that was
 * there before can open one any more, nor can its workers; a new document can.
 */
export function inNewDocument(make: () => Worker): Worker {
  const frame = document.createElement('iframe')
  frame.hidden = true
  document.documentElement.append(frame)
  const own = globalThis.Worker
  // `make` may be the application's, and bundlers must see `new Worker` in the library's own.
  globalThis.Worker = (frame.contentWindow as unknown as typeof globalThis).Worker
  try {
    const worker = make()
    const terminate = worker.terminate.bind(worker)
    worker.terminate = () => {
      terminate()
      frame.remove()
    }
    return worker
  } catch (error) {
    frame.remove()
    throw error
  } finally {
    globalThis.Worker = own
  }
}
