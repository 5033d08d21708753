// Decides which ensemble a keeper's folder holds, by the rules for a browser's storage.
import { fromUtf8, utf8 } from '../../base/bytes.ts'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { type SessionId, sessionFromHex } from '../../base/ids.ts'
import { refuse } from '../../client/arguments.ts'
import type { TabListener } from '../../keeper/backend.ts'
import { type Candidate, EnsembleFinder, type Start } from '../../keeper/joining/ensemble-finder.ts'
import type { CheckedOptions } from '../../keeper/options.ts'
import type { SignalingSetup } from '../../member/signaling-setup.ts'
import { isUnused } from '../../replica/service/unused-ensemble.ts'
import { secretTag } from '../../storage/secret-tag.ts'
import { newIdentity } from '../gateway/node-replica.ts'
import { createLog, holdsReplica, knowsSecret } from '../leveldb/recover.ts'
import type { LevelStore } from '../leveldb/store.ts'
import { claimReadableLog, type OpenLog } from '../leveldb/txn-log.ts'

/** The key of the keeper's latest session. */
const SESSION = 'session'

type Claimed = readonly [Candidate[0] & OpenLog, Candidate[1]]

/**
 * Opens the folder's log. For an empty folder, it first finds or creates the ensemble. Rejects as
 * `Keeper.open` does.
 */
export async function enterFolder(
  store: LevelStore,
  setup: SignalingSetup,
  options: CheckedOptions,
  notice: TabListener['notice'],
): Promise<OpenLog> {
  // The key depends on both the name and the secret.
  const tag = await secretTag(setup.key?.link ?? new Uint8Array(utf8(setup.name)))
  if (!(await knowsSecret(store, tag))) {
    const message = `${store.directory} holds an ensemble with another name or secret: use those, or an empty folder.`
    throw new KeeperError('WrongSecret', message)
  }
  const start: Start<Claimed> = async ({ create, join }) => {
    const isEmpty = !(await holdsReplica(store))
    const founded = isEmpty && join === undefined
    if (founded && create === 'never')
      throw new KeeperError('NoNode', `${store.directory} holds no ensemble, and \`create\` is 'never'.`)
    if (isEmpty) {
      const { entries, ...identity } = newIdentity(join ?? null)
      await createLog(store, identity, entries, tag)
    }
    const { log, recovered } = await claimReadableLog(store)
    const { ensemble } = recovered
    if (join !== undefined && join !== ensemble)
      throw refuse('data', `(${store.directory}) holds another ensemble than the link names: use an empty folder`)
    const discard = async (): Promise<void> => {
      await log.close()
      // One batch deletes everything, so that a crash cannot leave half a log.
      const keys = await store.db.keys().all()
      await store.db.batch(
        keys.map((key) => ({ type: 'del', key })),
        { sync: true },
      )
    }
    const terminate = (): void => void log.close().catch(swallow())
    return [
      { log, recovered, terminate, replica: { discard } },
      { ensemble, founded, wasNeverWritten: isUnused(recovered) },
    ]
  }
  const { create, join } = options
  const mustSearch = join === undefined && create !== 'always' && setup.acrossBrowsers
  const [claimed] = await (mustSearch
    ? new EnsembleFinder(setup, options, start, notice).enter()
    : start({ create, ...(join && { join }) }))
  return claimed
}

/**
 * Records the keeper's session, so that the next process can end it after a crash. This needs no
 * fsync: without the record, the session expires.
 */
export const noteSession = (store: LevelStore, id: string): Promise<void> =>
  store.inTurn(() => store.db.put(SESSION, utf8(id)))

/** Returns the latest session of the keeper that had this folder before, if there was one. */
export async function formerSession(store: LevelStore): Promise<SessionId | null> {
  const id = await store.db.get(SESSION)
  return id === undefined ? null : sessionFromHex(fromUtf8(id))
}
