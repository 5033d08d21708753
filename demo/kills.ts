import { type Keeper, KeeperError, textOf } from '../src/index.ts'

/** The node that names the replica to kill, so that the pages of all browsers hear of it. */
const KILL = '/demo/kill'
/** Milliseconds between two attempts to order a kill. */
const RETRY_AFTER = 500

/**
 * Asks all pages to kill a replica, and resolves once the order is stored. `keeperNow` returns the
 * keeper of the current session, or undefined between two sessions.
 */
export async function orderKill(keeperNow: () => Keeper | undefined, replica: number): Promise<void> {
  const order = `${replica} ${crypto.randomUUID().slice(0, 8)}`
  for (let isRetry = false; ; isRetry = true) {
    const keeper = keeperNow()
    try {
      if (keeper === undefined) throw new KeeperError('ConnectionLoss', 'this page has no session')
      // The killed leader may have taken the answer with it. A second order would kill it again.
      if (isRetry && (await storedOrder(keeper)) === order) return
      await Promise.all([keeper.create(KILL, null, { ifMissing: true }), keeper.setData(KILL, order)])
      return
    } catch (error) {
      const isInterrupted =
        error instanceof KeeperError && (error.code === 'ConnectionLoss' || keeper?.state !== 'connected')
      if (!isInterrupted) throw error
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_AFTER))
  }
}

async function storedOrder(keeper: Keeper): Promise<string | null> {
  await keeper.sync()
  if ((await keeper.exists(KILL)) === null) return null
  return textOf((await keeper.getData(KILL)).data)
}

/** Calls `kill` with each replica that a page of any browser has named, while the session lasts. */
export async function followKills(
  { keeper, signal }: { readonly keeper: Keeper; readonly signal: AbortSignal },
  kill: (replica: number) => void,
): Promise<void> {
  try {
    for await (const { type } of await keeper.watch(KILL, { signal })) {
      if (type !== 'NodeDataChanged') continue
      const { data } = await keeper.getData(KILL)
      kill(Number.parseInt(textOf(data), 10))
    }
  } catch (error) {
    if (!(error instanceof KeeperError)) throw error
  }
}
