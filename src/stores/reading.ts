import { type ErrorCode, type Keeper, KeeperError, type WatchEventType } from '../index.ts'

/**
 * True for a KeeperError with one of these codes. (The library has the same helper, but this module
 * may import only public names.)
 */
export const hasCode = (error: unknown, ...codes: readonly ErrorCode[]): error is KeeperError =>
  error instanceof KeeperError && codes.includes(error.code)

/**
 * Runs a step, and retries it after a lost connection or session once the keeper is connected
 * again. With `once`, it is retried only if the error shows that its write was not applied. Without
 * `once`, the step must be idempotent, or create only nodes that end with their session.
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

/**
 * Resolves with true when the keeper is connected, or with false if the signal aborts or the keeper
 * has ended permanently.
 */
function untilConnected(keeper: Keeper, signal: AbortSignal): Promise<boolean> {
  const over = new AbortController()
  return new Promise<boolean>((resolve) => {
    const look = (): void => {
      const { state } = keeper
      if (state === 'connected') resolve(true)
      else if (state === 'closed' || signal.aborted) resolve(false)
      // A keeper that opens a new session leaves the state `lost` immediately. So if it is still
      // `lost` after a timer, it has ended permanently.
      else if (state === 'lost') setTimeout(() => keeper.state === 'lost' && resolve(false))
    }
    keeper.addEventListener('state', look, { signal: over.signal })
    signal.addEventListener('abort', look, { signal: over.signal })
    look()
  }).finally(() => over.abort())
}

/**
 * Calls `read` now and after each change of the node, until the signal aborts. `read` must resolve
 * with the zxid of the newest change that it has seen, so that events up to that zxid can be
 * skipped. Events of the type `ignore` are skipped too.
 */
export async function followNode(
  keeper: Keeper,
  path: string,
  read: () => Promise<number>,
  { ignore, signal }: { readonly ignore: WatchEventType; readonly signal: AbortSignal },
): Promise<void> {
  const readAgain = (): Promise<number> => acrossSessions(keeper, signal, read)
  // Read once before setting the watch. Without a connection, the watch has to wait, but this
  // page's replica can still answer the read.
  await readAgain()
  const notices = await acrossSessions(keeper, signal, () => keeper.watch(path, { signal }))
  let newest = await readAgain()
  for await (const { type, zxid } of notices) {
    // `lost` only reports a broken connection. Another notice follows when the connection is back,
    // and causes a read. A zxid of 0 means that the server sent none.
    if (type === 'lost' || type === ignore) continue
    const isKnown = type.startsWith('Node') && zxid !== 0 && zxid <= newest
    if (!isKnown) newest = await readAgain()
  }
}
