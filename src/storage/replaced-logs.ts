import { type EnsembleId, familyOf } from '../base/ids.ts'
import type { IdentityCandidate, LocalIdentity } from './choose.ts'
import type { ClaimOptions } from './claim.ts'
import { openDatabase } from './database.ts'
import { identityIn } from './indexeddb-txn-log.ts'
import { databaseName, type Identity } from './names.ts'
import { deleteLog } from './open-identity.ts'
import type { Ancestry } from './txn-log.ts'

/**
 * Deletes the logs that a change of the secret has replaced, once the log `opened` is durable. `local`
 * lists the logs from before it was opened, and `free` those that were read. The caller must hold the
 * `bootstrapLock`, so that no tab opens one of them meanwhile.
 *
 * A log stays while any tab runs its ensemble, or if it has an entry beyond the fork. So does the
 * parent of a fork by `recover`, which is in another family.
 */
export async function deleteReplacedLogs(
  opened: Identity,
  local: readonly LocalIdentity[],
  free: readonly IdentityCandidate[],
  options: ClaimOptions,
  databases: IDBFactory,
): Promise<void> {
  const isRelated = (ensemble: EnsembleId): boolean => familyOf(ensemble) === familyOf(opened.ensemble)
  const isRunning = (ensemble: EnsembleId): boolean =>
    ensemble === opened.ensemble ||
    local.some(({ identity, lock, isStillOpen }) => identity.ensemble === ensemble && (lock === null || isStillOpen))
  const idle = free.filter(({ local: { identity } }) => isRelated(identity.ensemble) && !isRunning(identity.ensemble))
  if (idle.length === 0) return
  const forks = new Map<Identity, Ancestry>()
  for (const identity of [opened, ...local.map((one) => one.identity)]) {
    if (!isRelated(identity.ensemble)) continue
    const record = await identityIn(databases, databaseName(options.name, identity))
    if (record?.forkedFrom !== undefined) forks.set(identity, record.forkedFrom)
  }
  for (const { local: one, last } of idle) {
    const { identity } = one
    const isContained = [...forks.values()].some(({ ensemble, zxid }) => ensemble === identity.ensemble && last <= zxid)
    // The record of a fork keeps this browser from opening the parent, so it must outlive that.
    const hidesParent = local.some((other) => other.identity.ensemble === forks.get(identity)?.ensemble)
    if (!isContained || hidesParent) continue
    // The ensemble's files stay in use, and pages find them by the names of its databases. So an
    // empty database takes the log's place first.
    const marker = await openDatabase(databases, `${databaseName(options.name, identity)}/replaced`)
    marker.close()
    await deleteLog(databases, options, identity)
  }
}
