/**
 * Emits the notice `NoQuorum`, an event that tells the application why a replica finds no leader.
 *
 * The messages mention `recover`, the API call that starts a new ensemble from this browser's data,
 * and a *gateway*, which is a replica in a server process. `orders` collects commands for the code
 * that does all I/O; `mark` only counts an event for diagnostics.
 */
import type { ReplicaId } from '../base/ids.ts'
import { isResponsive } from './election.ts'
import type { Order } from './facts.ts'
import { type Config, formatOf, votersOf } from './membership.ts'
import { type Looking, mark, type Peer } from './peer.ts'
import { hasQuorum, quorumConfig } from './quorum.ts'

/**
 * How long a replica looks for a leader before it emits the notice, in milliseconds. This leaves
 * time for an election. It also leaves time for a page to restart the replicas of dead tabs from
 * their stored logs, so that they vote again.
 */
const REPORT_AFTER = 5000
/**
 * The shorter delay for a replica that has no links and has followed no leader since it started.
 */
const REPORT_ALONE_AFTER = 2500

/**
 * Runs on each tick while the replica looks for a leader. Emits the notice if no quorum is
 * reachable. The notice is emitted only once, until the replica has had a leader again.
 */
export function reportNoQuorum(peer: Peer, role: Looking, orders: Order[]): void {
  const after = peer.lastFollowed === null && peer.links.size === 0 ? REPORT_ALONE_AFTER : REPORT_AFTER
  // A `demoted` replica has lost durable state. A different notice reports that.
  if (peer.noQuorumReported || peer.demoted || peer.now - role.since < after) return
  const config = quorumConfig(peer)
  const isHere = (id: ReplicaId): boolean => id === peer.options.id || isResponsive(peer, id)
  if (config === null || hasQuorum(config, isHere)) return
  const away = votersOf(config).filter((id) => !isHere(id))
  peer.noQuorumReported = true
  mark(orders, 'tells-what-is-missing')
  // Name one missing replica: the only one, or else the one that this replica last followed.
  const waitsFor = away.find((id) => away.length === 1 || id === peer.lastFollowed?.id)
  orders.push({ kind: 'notice', code: 'NoQuorum', reason: describeMissing(peer, config, away), peer: waitsFor })
}

function describeMissing(peer: Peer, config: Config, away: readonly ReplicaId[]): string {
  // No leader of this version is known yet, so the voters have probably ended to be updated.
  if (formatOf(config) < peer.options.format)
    return `This release has not written yet, and waits for the vote of replica ${away.join(', ')}. Open or reload the page there, or update that program. If that device is lost, see the manual's page on disasters.`
  if (config.voters.length > 1 || (config.oldVoters !== null && config.oldVoters.length > 1))
    return `${away.length} of ${votersOf(config).length} voters are away (replicas ${away.join(', ')}): nothing can be written until a majority is here.`
  const { lastFollowed } = peer
  if (lastFollowed === null || !away.includes(lastFollowed.id))
    return `This page waits for replica ${away.join(', ')}: it was there when this page was last open, and may have continued with the only vote. Until it is back this page can read and not write; if it never comes back, \`recover\` continues without it.`
  if (lastFollowed.isGateway)
    return `The only vote is at a gateway (replica ${lastFollowed.id}), which has stopped or cannot be reached. Start it again, or continue without it with \`recover\`.`
  if (lastFollowed.browser === peer.options.browser)
    return 'The only vote is in another tab of this browser, which does not answer: it may be frozen. Show it, or close it.'
  const how =
    peer.goneVoters.get(lastFollowed.id) === 'closed'
      ? 'closed before it could pass the vote on'
      : 'went away without closing'
  return `The only vote is in another browser, which ${how}. Wait until replica ${lastFollowed.id} is back, or continue without it with \`recover\`; a gateway prevents this.`
}
