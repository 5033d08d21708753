import type { ReplicaId } from '../base/ids.ts'
import { configOf, configZxid } from './history.ts'
import type { Config } from './membership.ts'
import type { Peer } from './peer.ts'

/** The smallest number that is more than half of `count`. */
export const majority = (count: number): number => Math.floor(count / 2) + 1

function hasMajority(voters: readonly ReplicaId[], has: (id: ReplicaId) => boolean): boolean {
  let count = 0
  for (const id of voters) if (has(id)) count++
  return count >= majority(voters.length)
}

/**
 * Returns the configuration by which this replica forms quorums: the newest one in its log. The
 * exception is a sole voter that has prepared the transfer of its vote but left it unfinished
 * (`openChange`; leaving.ts). It uses the previous configuration until a newer one is in its log or
 * it follows another replica.
 */
export const quorumConfig = ({ history, openChange }: Readonly<Peer>): Config | null =>
  openChange !== null && openChange.zxid === configZxid(history) ? openChange.previousConfig : configOf(history)

/**
 * True if the voters for which `has` is true form a quorum. While the configuration is joint, that
 * takes a majority of the old and of the new voters. Observers never count (ZOOKEEPER-2959).
 */
export const hasQuorum = (config: Config, has: (id: ReplicaId) => boolean): boolean =>
  hasMajority(config.voters, has) && (config.oldVoters === null || hasMajority(config.oldVoters, has))

/** Returns the highest value that a majority of these voters has reached. */
function reachedByMajority<T extends number>(voters: readonly ReplicaId[], by: (id: ReplicaId) => T): T {
  const sorted = voters.map(by).sort((a, b) => b - a)
  return sorted[majority(voters.length) - 1] as T
}

/**
 * The highest value that a whole quorum has reached. `by` gives the value of each voter: the zxid
 * up to which it has the log on disk, or the time when it was last heard.
 */
export function quorumReached<T extends number>(config: Config, by: (id: ReplicaId) => T): T {
  const byVoters = reachedByMajority(config.voters, by)
  return config.oldVoters === null ? byVoters : (Math.min(byVoters, reachedByMajority(config.oldVoters, by)) as T)
}
