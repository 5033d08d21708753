// Opens, creates and deletes the log of an *identity*: an ensemble id plus a replica id, which has
// one IndexedDB database and one Web Lock. Its *journal* is a separate file with the newest
// entries.

import { replicaLock } from '../base/liveness-locks.ts'
import { answerProbes } from './answer-probes.ts'
import type { LocalIdentity } from './choose.ts'
import type { Claim, ClaimOptions } from './claim.ts'
import { deleteDatabase, openDatabase, storageFailed } from './database.ts'
import { fenceByMark } from './fencing.ts'
import { type JournalOptions, type OpenedLog, openIndexedDbLog } from './indexeddb-txn-log.ts'
import { OPFS } from './journal-files.ts'
import { type HeldLock, type Locks, tryIdentity } from './locks.ts'
import { databaseName, type Identity } from './names.ts'
import { type Offer, offerLog } from './revocable.ts'
import { despiteMeasurement } from './room.ts'
import type { Database } from './schema.ts'
import { TAKEN_OVER } from './txn-log.ts'

/**
 * An open log and what it held (`recovered`). `release` closes the log and frees the lock;
 * `discard` also deletes the log.
 */
export type OpenedIdentity = Pick<Claim, 'log' | 'recovered' | 'lock' | 'mayReopen' | 'release' | 'discard'>

/** Opens the log of a replica whose lock the caller holds. Releases the lock if that fails. */
export async function openIdentity(
  identity: Identity,
  lock: HeldLock,
  options: Pick<ClaimOptions, 'name' | 'secretTag' | 'onRead' | 'locks' | keyof JournalOptions> &
    Pick<LocalIdentity, 'isStillOpen'>,
  databases: IDBFactory,
): Promise<OpenedIdentity> {
  const name = databaseName(options.name, identity)
  // An evicted owner that is stopped would block an upgrade.
  const terms = options.isStillOpen ? { ...options, fencing: fenceByMark } : options
  const open = () => openIndexedDbLog(databases, name, options.secretTag, terms)
  const opened = await despiteMeasurement(open).catch((error: unknown) => {
    lock.release()
    throw error
  })
  if (opened === null) {
    lock.release()
    throw storageFailed(`database ${name} holds no identity`)
  }
  const { log, recovered, mayReopen } = opened
  const offer = options.isRevocable ? await offerOpenLog(options.locks ?? navigator.locks, opened, lock) : null
  const release = async (): Promise<void> => {
    await log.close()
    lock.release()
    offer?.release()
  }
  const discard = async (): Promise<void> => {
    await log.close()
    offer?.release()
    // A tab that has taken the log over may have written to it.
    if (offer === null || (await offer.isOwner())) await deleteLog(databases, options, identity)
    lock.release()
  }
  return { log, recovered, lock: offer?.name ?? replicaLock(identity), mayReopen, release, discard }
}

/**
 * Lets other tabs take the log over if this worker falls silent, and reports that to its replica.
 */
async function offerOpenLog(locks: Locks, { log, recovered }: OpenedLog, claim: HeldLock): Promise<Offer | null> {
  const offer = await offerLog(locks, recovered, claim)
  if (offer === null) return null
  const stopAnswering = answerProbes(offer.name)
  log.isOwner = offer.isOwner
  void claim.stolen?.then(() => log.onlost?.(storageFailed(TAKEN_OVER)))
  return {
    ...offer,
    release() {
      stopAnswering()
      offer.release()
    },
  }
}

/**
 * Deletes the log, then its journal. Rejects if the log cannot be deleted. A journal that cannot be
 * deleted is left behind.
 */
export async function deleteLog(
  databases: IDBFactory,
  { name, journals = OPFS }: Pick<ClaimOptions, 'name' | 'journals'>,
  identity: Identity,
): Promise<void> {
  await deleteDatabase(databases, databaseName(name, identity))
  await journals.remove(identity)
}

/**
 * Takes the lock of a new replica, calls `write` to initialize its database, and opens the log.
 * `write` must be idempotent, because it is repeated if it finds no space.
 */
export async function createIdentity(
  identity: Identity,
  options: ClaimOptions,
  locks: Locks,
  databases: IDBFactory,
  write: (db: Database) => Promise<void>,
): Promise<OpenedIdentity> {
  const lock = await tryIdentity(locks, identity)
  if (lock === null) throw storageFailed(`replica id ${identity.replica} is taken`)
  try {
    await despiteMeasurement(async () => {
      const db = await openDatabase(databases, databaseName(options.name, identity))
      await write(db).finally(() => db.close())
    })
  } catch (error) {
    lock.release()
    throw error
  }
  return openIdentity(identity, lock, options, databases)
}
