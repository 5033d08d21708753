import { formatZxid, type Zxid } from '../base/zxid.ts'
import type { ReplicaServer, ServerOrder } from '../sessions/orders.ts'
import type { Recovered } from '../storage/txn-log.ts'
import type { Entry } from '../zab/entry.ts'
import { decodeConfig } from '../zab/membership.ts'

/**
 * Applies committed entries in order: transactions to the tree, and configurations to
 * /zookeeper/config. Returns the state machine's commands ("orders"), such as replies to send.
 */
export function deliverEntries(
  server: ReplicaServer,
  entries: readonly Entry[],
  applied: (zxid: Zxid) => void = () => undefined,
): ServerOrder[] {
  const orders: ServerOrder[] = []
  const last = entries.at(-1)
  for (const entry of entries) {
    const { zxid, kind, bytes } = entry
    // The last argument of `apply` is true if more entries follow. The state machine may then hold
    // its commands back, to send the replies together.
    const more =
      kind === 'txn' ? server.apply(zxid, bytes, entry !== last) : server.applyConfig(zxid, configText(entry))
    if (more.length > 0) for (const order of more) orders.push(order)
    applied(zxid)
  }
  return orders
}

/**
 * Applies the entries that the log knew to be committed when it was opened, and returns them. It is
 * a separate function so that no closure of the replica keeps the entries in memory.
 */
export function deliverRecovered(server: ReplicaServer, { entries, committed }: Recovered): readonly Entry[] {
  const known = entries.filter(({ zxid }) => zxid <= committed)
  deliverEntries(server, known)
  return known
}

/**
 * Returns the content of /zookeeper/config: a line per voter, during a reconfiguration a line per
 * old voter, and then the version. ZooKeeper clients see it in their own format (see
 * sessions/config-view.ts). Replicas compare hashes of their trees, so every release must produce
 * exactly this text. The result is empty for an entry that only sets the log's format, and the node
 * then stays unchanged.
 */
function configText(entry: Entry): string {
  if (entry.kind !== 'config') return ''
  const { voters, oldVoters } = decodeConfig(entry.bytes)
  const lines = voters.map((id) => `server.${id}=tab:participant`)
  for (const id of oldVoters ?? []) lines.push(`old.${id}=tab:participant`)
  return `${lines.join('\n')}\nversion=${formatZxid(entry.zxid)}`
}
