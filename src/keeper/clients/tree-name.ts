// The servers behind the option `server` have one tree, so keepers with different ensemble names
// would share their data and run each other's tasks. The first keeper therefore stores its name as
// the data of the znode /tk, and keepers with another name are refused.
//
// A gateway that is a member of an ensemble knows the name already. It shows it as the data of
// /zookeeper, and then /tk does not count.
import { textOrEmpty } from '../../base/bytes.ts'
import { hasCode } from '../../base/errors.ts'
import type { ZnodeClient } from '../../client/api.ts'
import { refuse } from '../../client/arguments.ts'
import { dataOrNull } from '../../client/retrying/nodes.ts'
import { untilAnswered } from '../../client/retrying/retry.ts'

const ROOT = '/tk'

/** The options of `Keeper.open` that concern the name of a server's tree. */
export interface TreeTerms {
  readonly ensemble: string
  readonly sharesTree?: boolean | undefined
}

/** Rejects with `BadArguments` if the tree has another name, unless the keeper shares the tree. */
export async function claimTree(client: ZnodeClient, terms: TreeTerms, signal: AbortSignal): Promise<void> {
  const { ensemble, sharesTree = false } = terms
  const ofGateway = await untilAnswered(client, () => gatewayName(client, signal), signal)
  const owner = ofGateway ?? (await untilAnswered(client, () => firstName(client, ensemble, signal), signal))
  if (owner === null || owner === ensemble || sharesTree) return
  const own = JSON.stringify(ensemble)
  const correction =
    ofGateway === null
      ? `If the first name is wrong, open once with sharesTree: true, and call keeper.setData('${ROOT}', ${own})`
      : "The tree has its name from the gateway's --ensemble"
  throw refuse(
    'ensemble',
    `is ${own}, but the tree of this server belongs to ${JSON.stringify(owner)}, and each would run the other's tasks. ` +
      `Use another server, or pass sharesTree: true to share all data. ${correction}`,
  )
}

/** Resolves with the name of the gateway's ensemble, or with null if the server shows none. */
async function gatewayName(client: ZnodeClient, signal: AbortSignal): Promise<string | null> {
  for (;;) {
    try {
      const node = await dataOrNull(client, '/zookeeper', { signal })
      return textOrEmpty(node?.data ?? null) || null
    } catch (error) {
      if (hasCode(error, 'NoAuth')) return null
      if (!hasCode(error, 'ThrottledOp')) throw error
    }
  }
}

/**
 * Resolves with the tree's name, which becomes `name` if it has none. Resolves with null if an ACL
 * or a quota prevents that, because a client that may only read must still be able to open.
 */
async function firstName(client: ZnodeClient, name: string, signal: AbortSignal): Promise<string | null> {
  for (;;) {
    try {
      const node = await dataOrNull(client, ROOT, { signal })
      const stored = textOrEmpty(node?.data ?? null)
      if (stored !== '') return stored
      if (node === null) await client.create(ROOT, name, { signal })
      else await client.setData(ROOT, name, { version: node.stat.version, signal })
      return name
    } catch (error) {
      if (hasCode(error, 'NoAuth', 'QuotaExceeded')) return null
      // After a conflict or an overload, the znode is read again.
      if (!hasCode(error, 'NodeExists', 'BadVersion', 'NoNode', 'ThrottledOp')) throw error
    }
  }
}
