const held = new Set<readonly [object]>()

/**
 * Keeps `target` from being garbage-collected until `act` has settled. Chromium never settles
 * `createSyncAccessHandle` if the file's handle is collected during the call.
 */
export async function keepReachable<T extends object, R>(target: T, act: (target: T) => Promise<R>): Promise<R> {
  const entry = [target] as const
  held.add(entry)
  try {
    return await act(target)
  } finally {
    held.delete(entry)
  }
}
