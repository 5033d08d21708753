// Fences off the previous owner of a log, which may still run although its Web Lock is free. There
// are two methods, and an owner of either kind stops an owner of the other (docs/decisions,
// "Fencing by a mark"):
//
// - By *version*: the new owner upgrades the database, which closes all other connections.
// - By *mark*: the new owner replaces a key, which the previous one checks in each transaction. This
//   is slower, but works in WebKit, where a reload can block upgrades (see base/transactions.ts).

import { oneAtATime, type Schedule, transact } from '../base/transactions.ts'
import type { Zxid } from '../base/zxid.ts'
import { claimDatabase } from './database.ts'
import type { JournalFiles } from './journal-files.ts'
import type { Identity } from './names.ts'
import { raiseIncarnation } from './recover.ts'
import { type ChunkKey, type Database, MARK_RECORD, type Store } from './schema.ts'

/** The rules for the transactions of a log's owner. */
export interface Fence {
  /** The stores that each transaction must include. */
  readonly stores: readonly Store[]
  /** Decides when a transaction may begin. */
  readonly schedule: Schedule
  /**
   * Is called before the first request. If the log has another owner, it aborts and calls `lost`.
   */
  begin(tx: IDBTransaction, lost: () => void): void
  /** Is called after a request that deletes all but one snapshot. */
  swept(snapshots: IDBObjectStore): void
  /** Is called after the last request. */
  end(tx: IDBTransaction): void
}

interface Takeover {
  readonly databases: IDBFactory
  readonly journals: JournalFiles
  readonly identity: Identity
  /** A hash of the ensemble's secret, which is stored if this is the log's first opening. */
  readonly secretTag: string | null
  /** True if the ensemble may have members in other browsers. */
  readonly isShared?: boolean
}

/**
 * Takes over a log, and raises its incarnation. Once it resolves, no earlier owner can write to the
 * database or the journal. The returned connection replaces `db`.
 */
export type Fencing = (db: Database, takeover: Takeover) => Promise<{ readonly db: Database; readonly fence: Fence }>

const VERSION_FENCE: Fence = {
  stores: [],
  schedule: (act) => act(),
  begin: () => undefined,
  swept: () => undefined,
  // Without this call, the browser commits only after the last request's response.
  end: (tx) => tx.commit(),
}

export const fenceByVersion: Fencing = (opened, takeover) =>
  upgraded(takeover.databases, opened, (db) => raiseIncarnation(db, takeover).then(() => VERSION_FENCE))

export const fenceByMark: Fencing = async (opened, takeover) => {
  const { databases, journals, identity } = takeover
  const mark = async (db: Database): Promise<Fence> => {
    const keyOf = (incarnation: number): ChunkKey => markKey(db, incarnation)
    return markFence(keyOf(await raiseIncarnation(db, takeover, keyOf)))
  }
  if (await ownersCheckMarks(opened)) {
    const fence = await mark(opened)
    // The previous owner can no longer activate a journal, because that takes a transaction. But it
    // could append to an active one that it still has open, and only an upgrade stops that.
    const state = await transact(
      () => opened.transaction('state'),
      ({ store }) => store.get('state'),
    )
    if (!state?.journal || (await journals.untilClosed(identity))) return { db: opened, fence }
  }
  return upgraded(databases, opened, mark)
}

async function upgraded(
  databases: IDBFactory,
  opened: Database,
  claim: (db: Database) => Promise<Fence>,
): ReturnType<Fencing> {
  const db = await claimDatabase(databases, opened)
  try {
    return { db, fence: await claim(db) }
  } catch (error) {
    db.close()
    throw error
  }
}

/**
 * A mark is a key in the store `snapshot`, where the claims of all releases delete it as part of an
 * unfinished snapshot. In `identity`, a suspended writer would block the reads of every new tab.
 */
const markKey = ({ version }: Database, incarnation: number): ChunkKey => [-1 as Zxid, version, incarnation]

/**
 * True if no owner that relies on the version can be connected. Such an owner has upgraded the
 * database, and has left no mark under the new version.
 */
async function ownersCheckMarks(db: Database): Promise<boolean> {
  if (db.version === 1) return true
  const marks = IDBKeyRange.bound(markKey(db, 0), markKey(db, Number.POSITIVE_INFINITY))
  return transact(
    () => db.transaction('snapshot'),
    async ({ store }) => (await store.count(marks)) > 0,
  )
}

const markFence = (key: ChunkKey): Fence => ({
  stores: ['snapshot'],
  schedule: oneAtATime(),
  begin(tx, lost) {
    const found = tx.objectStore('snapshot').count(key)
    found.onsuccess = () => {
      if (found.result > 0) return
      tx.abort()
      lost()
    }
  },
  swept: (snapshots) => void snapshots.put(MARK_RECORD, key),
  // A transaction could not be aborted after `commit`.
  end: () => undefined,
})
