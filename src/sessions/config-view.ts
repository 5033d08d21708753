import { EMPTY, textOrEmpty, utf8 } from '../base/bytes.ts'
import type { Znode } from '../tree/znode.ts'

/**
 * Matches the text that replicas store in /zookeeper/config: a line for each voter and, during a
 * reconfiguration, for each former one; then the version. The tree's digest covers this text, so it
 * must be the same in every release.
 */
const KEPT = /^(?:(?:server|old)\.\d+=tab:participant\n)+version=([0-9a-f]+):([0-9a-f]+)$/
const VOTER = /^server\.\d+=/gm

/**
 * A placeholder for a voter's address, because no TCP client can connect to a page. ZooKeeper's
 * parser requires a host and two different ports. A numeric host saves the client a DNS query. No
 * client address follows, so that Curator keeps the servers that it was given.
 */
const NOWHERE = '0.0.0.0:1:2:participant'

/**
 * The znode /zookeeper/config for clients over TCP, in the format of ZooKeeper 3.8: Curator reads
 * it at every connect, and logs an error for any other format. `standalone`: the text is empty, as
 * on a ZooKeeper server without an ensemble. Text that a client has written there is shown as it
 * is.
 */
export function configForZooKeeper(node: Znode, standalone: boolean): Znode {
  const text = textOrEmpty(node.data)
  const kept = KEPT.exec(text)
  if (kept === null) return node
  const [, epoch = '', counter = ''] = kept
  const voters = (text.match(VOTER) ?? []).map((name) => `${name}${NOWHERE}\n`)
  // The stored version is a zxid as `epoch:counter`. ZooKeeper shows it as one hexadecimal number.
  const version = (epoch + counter.padStart(8, '0')).replace(/^0+(?=.)/, '')
  // Change a copy, not the tree's own znode.
  const shown = node.copyForEra(node.era)
  shown.data = standalone ? EMPTY : utf8(`${voters.join('')}version=${version}`)
  return shown
}
