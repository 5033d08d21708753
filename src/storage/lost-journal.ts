// Decides how a log continues whose journal was deleted, as when an application empties the origin
// private file system. The log may lack acknowledged entries, so its replica is normally demoted.
// But a demoted replica needs a quorum of others to readmit it, and there may never be one.
import { swallow } from '../base/debug.ts'
import type { ReplicaId } from '../base/ids.ts'
import { decodeConfig, isVoter, votersOf } from '../zab/membership.ts'
import { hasQuorum } from '../zab/quorum.ts'
import { answered } from './answered.ts'
import type { LogBeside } from './database.ts'
import type { JournalFiles } from './journal-files.ts'
import type { Recovered } from './txn-log.ts'

/**
 * Returns the log as its replica continues with it, or null if the replica must be demoted.
 * `stored` lists the ensemble's logs in this browser. With `isShared`, it may have logs elsewhere.
 */
export async function withoutJournal(
  log: Recovered,
  stored: readonly LogBeside[],
  journals: JournalFiles,
  isShared: boolean,
): Promise<Recovered | null> {
  // A journal holds only txns, so the log still has its newest configuration.
  const record = log.entries.findLast(({ kind }) => kind === 'config') ?? log.baseConfig
  if (record === null) return null
  const config = decodeConfig(record.bytes)
  // No quorum has counted on the entries that follow a configuration without this replica.
  if (!isVoter(config, log.replica)) return record.zxid <= log.committed ? { ...log, lostJournal: true } : null
  const intact = new Set<ReplicaId>()
  for (const replica of votersOf(config)) {
    // A log that uses no journal, as on a phone, has lost nothing. One that a stopped tab blocks
    // counts as intact too, because demotion is the safe choice.
    const beside = stored.find((one) => one.replica === replica)
    const usesJournal = beside && (await answered(beside.usesJournal()).catch(swallow(false)))
    // Some browsers refuse to read a journal that is in use.
    if (!usesJournal || (await journals.read({ ensemble: log.ensemble, replica }).catch(swallow())) !== null)
      intact.add(replica)
  }
  if (hasQuorum(config, (id) => intact.has(id))) return null
  return { ...log, lostJournal: true, copied: isShared || stored.length > 1 }
}
