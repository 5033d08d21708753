import type { WatchNotice } from '../../client/api.ts'
import type { RecipeContext } from '../../client/retrying/context.ts'
import { untilAnswered, untilConnected } from '../../client/retrying/retry.ts'
import type { StreamOptions } from '../../client/watches.ts'

/**
 * Calls `listener` with `resync` when a recursive watch is set, and then with each of its notices.
 * The calls are synchronous, so the listener knows of all changes before the reply to a later
 * request. Rejects if the watch is refused or the session ends, and settles when the signal aborts.
 */
export async function watchBelow(
  { client, readsOffline }: RecipeContext,
  path: string,
  listener: (notice: WatchNotice) => void,
  signal: AbortSignal,
): Promise<void> {
  // A request would wait for a new session only as long as the session timeout.
  if (client.state !== 'connected' && !readsOffline) await untilConnected(client, signal)
  const options: StreamOptions = { recursive: true, signal, listener }
  const stream = await untilAnswered(client, () => client.watch(path, options), signal)
  await stream.next()
}
