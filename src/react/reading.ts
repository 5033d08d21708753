import { type ErrorCode, type Keeper, KeeperError, type WatchEventType } from '../index.ts'

/**
 * Is it a KeeperError with one of these codes? (This module may import nothing but the library's
 * public names.)
 */
export const hasCode = (error: unknown, ...codes: readonly ErrorCode[]): error is KeeperError =>
  error instanceof KeeperError && codes.includes(error.code)

/**
 * Runs a step. If it fails because the connection or the session was lost, repeats it as soon as
 * the keeper is connected again. `once`: do not repeat a write that may have been applied. Without
 * it, the step must be idempotent, or create only what ends with its session.
 */
export async function acrossSessions<T>(
  keeper: Keeper,
  signal: AbortSignal,
  step: () => Promise<T>,
  { once = false }: { readonly once?: boolean } = {},
): Promise<T> {
  for (;;) {
    try {
      return await step()
    } catch (error) {
      const mayRepeat = hasCode(error, 'SessionExpired', 'ConnectionLoss') && (!once || error.outcome === 'not-applied')
      if (!mayRepeat || !(await untilConnected(keeper, signal))) throw error
    }
  }
}

/** Resolves with false if the signal has aborted, or the keeper has ended for good. */
function untilConnected(keeper: Keeper, signal: AbortSignal): Promise<boolean> {
  const over = new AbortController()
  return new Promise<boolean>((resolve) => {
    const look = (): void => {
      const { state } = keeper
      if (state === 'connected') resolve(true)
      else if (state === 'closed' || signal.aborted) resolve(false)
      // If the keeper asks for another session, its state changes again at once.
      else if (state === 'lost') setTimeout(() => keeper.state === 'lost' && resolve(false))
    }
    keeper.addEventListener('state', look, { signal: over.signal })
    signal.addEventListener('abort', look, { signal: over.signal })
    look()
  }).finally(() => over.abort())
}

/**
 * Calls `read` now, and again after each change of the node, until the signal aborts. `read` must
 * resolve with the zxid of the newest change that it has seen; it is not called again for that one.
 * `ignore`: a type of change that does not matter to it.
 */
export async function followNode(
  keeper: Keeper,
  path: string,
  read: () => Promise<number>,
  { ignore, signal }: { readonly ignore: WatchEventType; readonly signal: AbortSignal },
): Promise<void> {
  const readAgain = (): Promise<number> => acrossSessions(keeper, signal, read)
  // Read first without a watch: while there is no connection, this page's own copy can be read, but
  // not watched.
  await readAgain()
  const notices = await acrossSessions(keeper, signal, () => keeper.watch(path, { signal }))
  let newest = await readAgain()
  for await (const { type, zxid } of notices) {
    if (type === 'lost' || type === ignore) continue
    const isKnown = type.startsWith('Node') && zxid !== 0 && zxid <= newest
    if (!isKnown) newest = await readAgain()
  }
}
