// Chooses the browsers from which a file is fetched. The *holders* of a file store it permanently.
// Browsers that fetch a large file also relay it to each other, to spare the holders' uplinks.
import { isReplicaId } from '../base/ids.ts'
import { LIMITS } from '../base/limits.ts'
import type { ZnodeClient } from '../client/api.ts'
import { childrenOf, dataOrNull, deleteNode, ensureNode } from '../recipes/nodes.ts'
import { untilAnswered } from '../recipes/retry.ts'
import type { FilePeer } from './file-link.ts'
import { listHolders } from './holders.ts'
import { decodeRecord, recordPath } from './records.ts'

/** The parent of one ephemeral node for each browser that fetches a large file, or has done so. */
const FETCHERS = '/tk/fetchers'
/** How many other browsers each browser relays a file to. */
const FAN_OUT = 2
/** Only files of more than this many bytes are relayed. Smaller ones are not worth the znode. */
export const PASSED_ON_ABOVE: number = 2 * LIMITS.filePieceBytes

/**
 * Returns the holders of a file that are online: those that have registered with an ephemeral
 * znode, or to which this browser has a link (`linked`). The browser that added the file comes
 * last, because it needs its uplink to send the other files that it adds.
 */
export async function holdersOf(
  client: ZnodeClient,
  id: string,
  linked: readonly FilePeer[],
  signal: AbortSignal,
): Promise<readonly FilePeer[]> {
  const [node, announced] = await Promise.all([
    untilAnswered(client, (options) => dataOrNull(client, recordPath(id), options), signal),
    listHolders(client, signal),
  ])
  const present = [...announced, ...linked]
  const { holders = [] } = decodeRecord(node?.data ?? null) ?? {}
  return holders.toReversed().flatMap((name) => present.find(({ browser }) => browser === name) ?? [])
}

/**
 * Registers this browser as a fetcher of the file, and returns the peer to fetch from. The fetchers
 * form binary trees whose roots are the `holders`, and each fetches from its parent. The trees are
 * filled in the order of arrival, so a parent has always started earlier than its children.
 */
export async function joinTree(
  client: ZnodeClient,
  id: string,
  { browser, replica }: FilePeer,
  holders: readonly FilePeer[],
): Promise<FilePeer | undefined> {
  const join = () => client.create(`${FETCHERS}/${id}~${browser}~${replica}~`, null, { mode: 'ephemeralSequential' })
  // The first attempt fails if the parent node does not exist yet.
  await join().catch(() => ensureNode(client, FETCHERS).then(join))
  const fetchers = (await childrenOf(client, FETCHERS))
    .filter((name) => name.startsWith(`${id}~`))
    .map((name) => name.split('~'))
    .sort((a, b) => Number(a[3]) - Number(b[3]))
    .flatMap(([, browser = '', text]) => {
      const replica = Number(text)
      return isReplicaId(replica) ? [{ browser, replica }] : []
    })
  const place = fetchers.findIndex((one) => one.browser === browser)
  // The first FAN_OUT fetchers get the first entry of this list as their parent, the next FAN_OUT
  // get the second entry, and so on.
  return [...holders, ...fetchers][Math.floor(place / FAN_OUT)]
}

/** Deletes the nodes of the fetchers of files that were removed. */
export async function forgetFetchers(client: ZnodeClient, isRemoved: (id: string) => boolean): Promise<void> {
  const names = (await childrenOf(client, FETCHERS)).filter((name) => isRemoved(name.split('~')[0] as string))
  await Promise.all(names.map((name) => deleteNode(client, `${FETCHERS}/${name}`)))
}
