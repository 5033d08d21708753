import { configOfWitness, readEnd } from '../../../src/replica/server-log/records.ts'
import { configOf, configZxid } from '../../../src/zab/history.ts'
import { decodeConfig, votersOf } from '../../../src/zab/membership.ts'
import { votesAtServer } from '../../../src/zab/witness.ts'
import type { Node } from '../node.ts'
import type { LogServer } from './log-server.ts'
import type { PageAtServer } from './page.ts'
import type { KeptState } from './stored-records.ts'

/** Has the page a committed record that gives a witness the only vote? */
export const votesThere = ({ replica, history }: Node): boolean =>
  votesAtServer(configOf(history)) && configZxid(history) <= (replica?.peer.committed ?? 0)

/** Does the page follow or lead an established leader? */
export const isServed = ({ replica }: Node): boolean => {
  const role = replica?.peer.role
  return role !== undefined && role.kind !== 'looking' && role.phase === 'broadcast'
}

/** Who votes, by the log of a witness? */
export function votersAt({ records }: KeptState): string {
  const end = records.at(-1)?.end
  const witness = end === undefined ? undefined : readEnd(end).witness
  const config = witness === undefined ? null : configOfWitness(witness)
  if (config === null) return 'no voters'
  const { voters, oldVoters } = decodeConfig(config.bytes)
  return `voters ${voters}${oldVoters === null ? '' : ` joint ${oldVoters}`}`
}

/** Has this server the only vote, by its own log? */
export function votesAlone({ end }: LogServer): boolean {
  const witness = end === null ? undefined : readEnd(end).witness
  const config = witness === undefined ? null : configOfWitness(witness)
  return config !== null && votersOf(decodeConfig(config.bytes)).every((id) => id === witness?.replica)
}

export function stateOf(node: Node, page: PageAtServer | undefined): string {
  const { history, replica, options, frozen } = node
  const config = history.configs.at(-1)?.config
  const voters = `voters ${config?.voters}${config?.oldVoters == null ? '' : ` joint ${config.oldVoters}`}`
  const role = replica?.peer.role
  const doing =
    role === undefined
      ? 'down'
      : `${frozen ? 'frozen, ' : ''}${role.kind}${role.kind === 'looking' ? '' : ` ${role.phase}`}`
  const witness = page?.witness.peer
  const there =
    witness == null
      ? ''
      : `, witness ${witness.role.kind} ${witness.acceptedEpoch}/${witness.currentEpoch} ${witness.durable.zxid}`
  return `${node.id} ${doing}; epochs ${options.disk.acceptedEpoch}/${options.disk.currentEpoch}, last ${history.entries.at(-1)?.zxid ?? history.base}, ${voters}${there}`
}
