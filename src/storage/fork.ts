import { owned } from '../base/bytes.ts'
import { KeeperError } from '../base/errors.ts'
import type { EnsembleId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import type { Entry } from '../zab/entry.ts'
import { checksum } from './checksum.ts'
import { byNewestEntries, type IdentityCandidate, type LocalIdentity, type UnreadableLog } from './choose.ts'
import { UNOPENED } from './incarnation.ts'
import type { Identity } from './names.ts'
import { type Database, EMPTY_STATE } from './schema.ts'
import type { Ancestry, Recovered } from './txn-log.ts'

/** The initial log of a *fork*: a new ensemble that starts with the data of a parent ensemble. */
export interface FirstLog {
  /** Higher than every epoch in the parent's log. */
  readonly epoch: number
  /** The zxid of the parent's last entry that the fork includes. */
  readonly from: Zxid
  /** The snapshot's zxid, which is in `epoch`. */
  readonly base: Zxid
  /** The configuration record that lists the voters, at or below `base`. */
  readonly config: Entry
  readonly snapshot: Iterable<Uint8Array>
}

/** Builds the fork's initial log from everything that a replica of the parent holds. */
export type MakeFirstLog = (parent: Recovered, child: Identity) => FirstLog

/**
 * Chooses the log that a fork starts from: the log of `ensemble` in this browser with the newest
 * entries. `local` lists all logs in this browser, each with a `lock` that is null if another
 * worker has the log open. `free` lists the logs that this worker has locked and read, and `unread`
 * those that it could not read.
 *
 * Throws `NoNode` if there is no log, or all are empty. It also throws if a log that it cannot read
 * might have newer entries: `StillRunning` if another worker has that log open, and `UpdateNeeded`
 * if a newer version wrote it. Damaged logs are ignored.
 */
export function chooseParent(
  ensemble: EnsembleId,
  local: readonly LocalIdentity[],
  free: readonly IdentityCandidate[],
  unread: readonly UnreadableLog[],
): IdentityCandidate {
  if (local.some(({ identity, lock }) => identity.ensemble === ensemble && lock === null))
    throw new KeeperError('StillRunning', 'other pages of this browser run replicas of this ensemble: close them first')
  for (const { ensemble: of, error } of unread)
    if (of === ensemble && error instanceof KeeperError && error.code === 'UpdateNeeded') throw error
  const [best] = free
    .filter(({ local: one, config }) => one.identity.ensemble === ensemble && config !== null)
    .sort(byNewestEntries)
  if (best === undefined)
    throw new KeeperError(
      'NoNode',
      `this browser holds nothing of the ensemble ${ensemble}: there is nothing to recover`,
    )
  return best
}

/**
 * Writes a fork's first log into an empty database. The record with the ensemble and replica ids
 * (`identity`) is written last, because a database without it counts as unfinished and is deleted.
 * The call may be repeated after a failure.
 */
export async function writeFork(
  db: Database,
  { ensemble, replica }: Identity,
  { epoch, base, config, snapshot }: FirstLog & { readonly snapshot: readonly Uint8Array[] },
  forkedFrom: Ancestry,
): Promise<void> {
  // The serial distinguishes snapshots at the same zxid. This is the log's first one.
  const serial = 0
  let chunks = 0
  for (const bytes of snapshot) {
    const tx = db.transaction('snapshot', 'readwrite', { durability: 'strict' })
    await Promise.all([tx.store.put({ bytes: owned(bytes), sum: checksum(bytes) }, [base, serial, chunks++]), tx.done])
  }
  const tx = db.transaction(['identity', 'state'], 'readwrite', { durability: 'strict' })
  const state = {
    ...EMPTY_STATE,
    acceptedEpoch: epoch,
    currentEpoch: epoch,
    committed: base,
    base,
    baseConfig: config,
    snapshotSerial: serial,
    snapshotChunks: chunks,
    logFrom: base,
  }
  const identity = { ensemble, replica, incarnation: UNOPENED, created: Date.now(), forkedFrom }
  await Promise.all([
    tx.objectStore('state').put(state, 'state'),
    tx.objectStore('identity').put(identity, 'identity'),
    tx.done,
  ])
}
