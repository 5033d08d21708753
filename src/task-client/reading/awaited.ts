// Tracks which tasks and jobs the application in this page is waiting for, by their records' paths.

import type { ZnodeClient } from '../../client/api.ts'
import { scopeOf } from '../../client/scope.ts'

interface Awaited {
  /** How many waits of the application each record has. The library's own waits do not count. */
  readonly awaited: Map<string, number>
  /** Called with the path of a record that has entered or left `awaited`. */
  readonly listeners: Set<(path: string) => void>
}

const newAwaited = (): Awaited => ({ awaited: new Map(), listeners: new Set() })

const awaitedBy = (client: ZnodeClient): Awaited => scopeOf(client).part(newAwaited)

/** True if the application in this page is currently waiting for the task's result. */
export const isAwaited = (client: ZnodeClient, path: string): boolean => awaitedBy(client).awaited.has(path) === true

/** Returns the paths of the records for which `isAwaited` is true. */
export const awaitedPaths = (client: ZnodeClient): readonly string[] => [...awaitedBy(client).awaited.keys()]

/** Calls `listener` whenever `isAwaited` changes for a record, until the signal aborts. */
export function onAwaited(client: ZnodeClient, listener: (path: string) => void, signal: AbortSignal): void {
  const { listeners } = awaitedBy(client)
  if (!signal.aborted) listeners.add(listener)
  signal.addEventListener('abort', () => listeners.delete(listener))
}

/** Makes `isAwaited` true for a record until the result is disposed of. */
export function markAwaited(client: ZnodeClient, path: string): Disposable {
  const { awaited, listeners } = awaitedBy(client)
  const count = (change: 1 | -1): void => {
    const before = awaited.get(path) ?? 0
    if (before + change > 0) awaited.set(path, before + change)
    else awaited.delete(path)
    if (before === 0 || !awaited.has(path)) for (const listener of listeners) listener(path)
  }
  count(1)
  return { [Symbol.dispose]: () => count(-1) }
}
