import { KeeperError, textOf } from '../src/index.ts'
import type { MemberSession } from './own-member.ts'

/** The node that names the replica to kill, so that the pages of all browsers hear of it. */
const KILL = '/demo/kill'

/**
 * Asks all pages to kill a replica. Rejects with `ConnectionLoss` if the killed leader takes the
 * answer with it.
 */
export async function orderKill({ keeper }: MemberSession, replica: number): Promise<void> {
  await Promise.all([keeper.create(KILL, null, { ifMissing: true }), keeper.setData(KILL, String(replica))])
}

/** Calls `kill` with each replica that a page of any browser has named, while the session lasts. */
export async function followKills({ keeper, signal }: MemberSession, kill: (replica: number) => void): Promise<void> {
  try {
    for await (const { type } of await keeper.watch(KILL, { signal })) {
      if (type !== 'NodeDataChanged') continue
      const { data } = await keeper.getData(KILL)
      kill(Number(textOf(data)))
    }
  } catch (error) {
    if (!(error instanceof KeeperError)) throw error
  }
}
