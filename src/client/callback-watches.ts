// ZooKeeper's `addWatch` and `removeWatches`. Pages use the iterators of `watch()` instead, so
// these are functions that only the shell and the tests import.
import { abortedBySignal, ERROR_CODES, hasCode } from '../base/errors.ts'
import { ADD_WATCH_MODES, WATCHER_TYPES } from '../jute/opcodes.ts'
import { unlessAborted } from './abort.ts'
import { checkPath, checkSignal, refuse } from './arguments.ts'
import type { Client } from './client.ts'
import { failure } from './requests.ts'
import type { RemovedKind, WatchMode, WatchType } from './watch-registry.ts'
import type { WatchListener } from './watches.ts'

interface RemoveWatchesOptions {
  readonly type?: WatchType
  /**
   * Remove the watches of this listener only. The server keeps its watch, and the client ignores
   * the events.
   */
  readonly watch?: WatchListener
  /** Remove the watches from the client even if the server refuses or cannot be reached. */
  readonly local?: boolean
  readonly signal?: AbortSignal
}

/**
 * Sets a persistent watch with a callback. The watch ends with `removeWatches` or with the session;
 * `signal` aborts only this call. A function that is registered several times is called once for
 * each change.
 */
export async function addWatch(
  { watches }: Client,
  path: string,
  listener: WatchListener,
  options: { readonly mode?: WatchMode; readonly signal?: AbortSignal } = {},
): Promise<void> {
  const mode = options.mode ?? 'persistent'
  checkPath(path)
  if (typeof listener !== 'function') throw refuse('watch', 'must be a function')
  if (!Object.hasOwn(ADD_WATCH_MODES, mode)) throw refuse('mode', 'must be persistent or persistentRecursive')
  await watches.addPersistent(path, listener, mode, { signal: options.signal })
}

/**
 * Removes watches, and ends the streams of the path unless `type` or `watch` is given. Resolves
 * with the kinds of the removed watches, or rejects with NoWatcher if there were none.
 */
export async function removeWatches(
  { watches }: Client,
  path: string,
  options: RemoveWatchesOptions = {},
): Promise<readonly RemovedKind[]> {
  checkPath(path)
  const { type = 'any', watch, local = false, signal } = options
  if (type !== 'any' && type !== 'data' && type !== 'children') throw refuse('type', 'must be any, data or children')
  checkSignal(signal)
  if (signal?.aborted) throw abortedBySignal(signal, path)
  const { requests, chroot, registry, onServer } = watches.parts
  const at = chroot.absolute(path)
  // Removes the watches from this client's own tables.
  const forget = (): readonly RemovedKind[] => {
    if (!registry.has(at, type, watch)) throw failure(ERROR_CODES.NoWatcher, path)
    const kinds = registry.remove(at, type, watch)
    if (type === 'any' && watch === undefined) {
      onServer.removed(at)
      watches.endStreams((stream) => chroot.absolute(stream.path) === at, null)
    }
    return kinds
  }
  // The path also has a persistent watch. Removing its data or child watches at the server would
  // disable that half of the persistent watch too, so remove them only from this client.
  if (type !== 'any' && (onServer.has(at) || registry.hasPersistent(at))) return forget()
  try {
    // The signal does not abort this request: watches that the server removes must be removed
    // here, too.
    const removed = requests.ask(
      // With `watch`, the server's watch stays for other listeners, so only check that it exists.
      { kind: watch === undefined ? 'removeWatches' : 'checkWatches', path: at, type: WATCHER_TYPES[type] },
      {
        path,
        once: true,
        read: forget,
        refused: (err) => {
          if (!local) throw failure(err, path)
          return forget()
        },
      },
    )
    return await unlessAborted(removed, signal, () => abortedBySignal(signal, path))
  } catch (error) {
    if (local && hasCode(error, 'ConnectionLoss')) return forget()
    throw error
  }
}
