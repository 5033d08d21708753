/**
 * Lets a sole voter keep committing alone after a restart.
 *
 * A leader with the only vote prepares for its page being closed (leaving.ts). It logs a joint
 * configuration that moves the vote to a chosen replica, the *heir*, but withholds the final
 * record, its *goodbye*. While this change is *open*, the running leader ignores it and commits
 * alone. After a restart, the joint record in its log would make it wait for the heir.
 *
 * It may ignore the record again only if the heir cannot have taken over. To take over, the heir
 * needs either the goodbye or this replica's promise to follow it. A *note* on disk proves that
 * neither happened: the note is removed before a goodbye is sent, and it is valid for one accepted
 * epoch only, which any promise to another leader raises.
 */
import type { ReplicaId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { DurableProgress } from './durable-progress.ts'
import { configOf, configZxid, type History } from './history.ts'
import type { PeerStart } from './options.ts'
import type { OpenChange, Peer } from './peer.ts'

/**
 * Returns the note to store, or null if this replica may commit alone only until its process ends.
 * The note is stored among the progress records of other replicas, under this replica's own id, and
 * holds the zxid of the joint record. `acceptedEpoch` is this replica's accepted epoch after the
 * write.
 */
export const noteOfOpenChange = ({ openChange }: Peer, acceptedEpoch: number): DurableProgress | null =>
  openChange?.noted === true ? { acceptedEpoch, currentEpoch: 0, zxid: openChange.zxid } : null

/**
 * Restores the open change at startup from `memory`, the stored progress records. Returns null
 * unless the stored note matches both the newest configuration record and the accepted epoch.
 */
export function readOpenChange(
  self: ReplicaId,
  history: History,
  { memory, acceptedEpoch }: Pick<PeerStart, 'memory' | 'acceptedEpoch'>,
): OpenChange | null {
  const config = configOf(history)
  const zxid: Zxid = configZxid(history)
  const note = memory.find(({ id }) => id === self)
  if (config === null || config.oldVoters === null || note?.zxid !== zxid || note.acceptedEpoch !== acceptedEpoch)
    return null
  return { zxid, previousConfig: { ...config, voters: config.oldVoters, oldVoters: null }, noted: true, ends: false }
}
