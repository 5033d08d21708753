import { backoff } from '../../base/backoff.ts'
import { swallow } from '../../base/debug.ts'
import { hasCode, KeeperError } from '../../base/errors.ts'
import { unlessAborted } from '../../client/abort.ts'
import { wait } from '../page/clock.ts'

// Restarts a replica after a storage failure. Safari closes the databases of background pages, and
// iOS aborts their transactions. This file is loaded lazily, when that happens.

/**
 * The first delay between attempts to restart the replica, in milliseconds. The delay doubles up to
 * `PAUSE_MAX_MS`.
 */
const PAUSE_MS = 250
const PAUSE_MAX_MS = 8000
/**
 * The number of attempts after which a visible page gives up. A hidden page keeps trying, because
 * the system may deny it all storage until it is shown, unless the disk is full.
 */
const ATTEMPTS = 6
/** How often in a row a replica is restarted if each one fails again soon after its start. */
const RESTARTS = 7

/**
 * Retries `start` until it resolves or `signal` aborts. `why` is the error that stopped the
 * replica, and `relapses` counts the restarts in a row that did not last. Rejects with
 * `StorageFailed` and a message for the user if the data is gone, or the storage does not reopen or
 * keeps failing. Other errors of `start` are rethrown.
 */
export async function startAgain(
  start: () => Promise<void>,
  signal: AbortSignal,
  why: KeeperError,
  relapses: number,
): Promise<void> {
  if (relapses >= RESTARTS) {
    const message = `The storage of this page still fails after ${RESTARTS} restarts (${why.message}). Check that the disk has space, and reload the page.`
    throw new KeeperError('StorageFailed', message, { cause: why })
  }
  if (relapses > 0) await pause(relapses - 1, signal)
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
      if (attempt >= ATTEMPTS && (document.visibilityState === 'visible' || /quota/i.test(cause.message)))
        throw fail(`The storage of this page has failed (${why.message}). It does not open again: ${cause}`)
    }
    await pause(attempt, signal)
  }
}

/** Waits for the backoff of this round, or until the signal aborts. */
const pause = (round: number, signal: AbortSignal): Promise<void> =>
  unlessAborted(wait(backoff(PAUSE_MS, round, PAUSE_MAX_MS)), signal).catch(swallow())

/**
 * Calls `make` so that the worker that it creates belongs to a new, empty iframe. After WebKit's
 * database process has exited, existing documents and their workers can no longer open a database,
 * but a new document can.
 */
export function inNewDocument(make: () => Worker): Worker {
  const frame = document.createElement('iframe')
  frame.hidden = true
  document.documentElement.append(frame)
  const own = globalThis.Worker
  // Temporarily replace the global `Worker` by the iframe's, because `make` cannot take the
  // constructor as a parameter. The application may have supplied `make`, and the library's own
  // `make` must contain a literal `new Worker` for bundlers to recognize.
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
