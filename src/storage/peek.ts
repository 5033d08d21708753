// Reads the logs of other tabs without claiming or changing them. Their owners may be running,
// frozen or gone.
import { wrap } from 'idb'
import { swallow } from '../base/debug.ts'
import type { EnsembleId } from '../base/ids.ts'
import type { Zxid } from '../base/zxid.ts'
import { type Lineage, readLineage } from '../zab/lineage.ts'
import { journalTail, withTail } from './journal.ts'
import type { JournalFiles } from './journal-files.ts'
import type { Identity } from './names.ts'
import { readLog } from './recover.ts'
import { CLAIMS_PER_SCHEMA, type Database, SCHEMA_VERSION, type StateRecord } from './schema.ts'
import type { DemandReadable, Recovered } from './txn-log.ts'

/** What a log has recorded about its end. */
export interface LogHead {
  readonly committed: Zxid
  readonly lineage: Lineage
  /** The ensemble that this log's ensemble was forked from, if this log began the fork. */
  readonly parent: EnsembleId | undefined
}

/**
 * Calls `read` with a connection to an existing database. Unlike `openDatabase`, it rejects instead
 * of creating a database that was deleted since it was listed.
 */
async function reading<T>(databases: IDBFactory, name: string, read: (db: Database) => Promise<T>): Promise<T> {
  const request = databases.open(name)
  request.onupgradeneeded = () => request.transaction?.abort()
  const db = (await wrap(request)) as unknown as Database
  db.onversionchange = () => db.close()
  try {
    if (db.version >= (SCHEMA_VERSION + 1) * CLAIMS_PER_SCHEMA) throw new Error(`${name} has a newer schema`)
    return await read(db)
  } finally {
    db.close()
  }
}

/**
 * Returns the journal's entries after `last`. They may be incomplete, because the owner can move
 * them meanwhile, and some browsers refuse to read a journal that is in use. That only hides the
 * writes of the last second.
 */
async function tailOf(log: Identity, { journal }: StateRecord, last: Zxid, journals: JournalFiles) {
  const file = journal ? await journals.read(log, { attempts: 1 }).catch(swallow(null)) : null
  return journalTail(file, journal, last)
}

/** Reads only the end of a log. Resolves with null if the log is still being created. */
export async function peekHead(databases: IDBFactory, name: string, journals: JournalFiles): Promise<LogHead | null> {
  const [identity, state, newest] = await reading(databases, name, (db) => {
    const tx = db.transaction(['identity', 'state', 'log'])
    return Promise.all([
      tx.objectStore('identity').get('identity'),
      tx.objectStore('state').get('state'),
      tx.objectStore('log').openCursor(null, 'prev'),
      tx.done,
    ])
  })
  if (identity === undefined || state === undefined) return null
  const stored = Math.max(state.base, newest?.value.last ?? 0) as Zxid
  const tail = await tailOf(identity, state, stored, journals)
  const recorded = Math.max(state.base, state.committed, newest?.value.committed ?? 0, tail.committed)
  return {
    committed: Math.min(recorded, tail.entries.at(-1)?.zxid ?? stored) as Zxid,
    lineage: readLineage(state.memory ?? [], state.currentEpoch),
    parent: identity.forkedFrom?.ensemble,
  }
}

/** Reads a whole log. Rejects if it is damaged, or has a newer format. */
export async function peekLog(
  databases: IDBFactory,
  name: string,
  journals: JournalFiles,
  demandReadable: DemandReadable,
): Promise<Recovered | null> {
  const found = await reading(databases, name, (db) => readLog(db, { demandReadable }))
  if (found === null) return null
  const { recovered, layout } = found
  return withTail(recovered, await tailOf(recovered, layout.state, layout.last, journals))
}
