import { type IDBPDatabase, wrap } from 'idb'
import { KeeperError } from '../base/errors.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import { retryAborted, transact } from '../base/transactions.ts'
import { liveDatabases } from './forgotten.ts'
import { BROWSER_DATABASE, databaseName, identityOf } from './names.ts'
import { CLAIMS_PER_SCHEMA, type Database, SCHEMA_VERSION } from './schema.ts'

/**
 * How long to wait, in milliseconds, when an open or delete request is blocked by a connection that
 * ignores `versionchange`.
 */
const BLOCKED_MS = 5000
/** How long to wait for any response from the browser, in milliseconds. */
const SILENT_MS = 30_000

const LOCKED = `it is locked, because another page has kept it open for ${BLOCKED_MS} ms; close it. In Safari that can be this tab before a reload: close the tab, and open a new one`

export const storageFailed = (message: string, cause?: unknown): KeeperError =>
  cause instanceof KeeperError ? cause : new KeeperError('StorageFailed', message, { cause })

/** True if the browser denies this page storage, or Web Locks, which it treats as storage. */
export const isForbidden = (error: unknown): boolean =>
  (error as Partial<DOMException> | null)?.name === 'SecurityError' ||
  (error instanceof KeeperError && isForbidden(error.cause))

export const storageForbidden = (cause: unknown): KeeperError =>
  new KeeperError(
    'StorageFailed',
    "This browser forbids the page to store anything. It blocks cookies and site data for this site: allow them. Or the page is in a frame of another site: open it in a tab of its own. With role: 'client' it needs no storage.",
    { cause },
  )

/**
 * Resolves with the request's result. Rejects with StorageFailed if the request fails, or is
 * blocked or unanswered for too long. `late` receives a result that arrives after such a timeout.
 */
function settled<T>(request: IDBOpenDBRequest, name: string, late: (value: T) => void): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    let isOver = false
    const end = (): void => {
      isOver = true
      clearTimeout(silent)
      clearTimeout(blocked)
    }
    const giveUp = (why: string): void => {
      end()
      reject(storageFailed(`database ${name}: ${why}`))
    }
    const silent = setTimeout(() => giveUp(`the browser has not answered for ${SILENT_MS} ms`), SILENT_MS)
    let blocked: ReturnType<typeof setTimeout> | undefined
    request.onblocked = () => {
      blocked ??= setTimeout(() => giveUp(LOCKED), BLOCKED_MS)
    }
    request.onsuccess = () => {
      if (isOver) return late(request.result as T)
      end()
      resolve(request.result as T)
    }
    let upgrade: IDBTransaction | null = null
    request.addEventListener('upgradeneeded', () => {
      upgrade = request.transaction
    })
    request.onerror = () => {
      if (isOver) return
      end()
      // If an upgrade is aborted, only its transaction knows why, for example for lack of space.
      const error = upgrade?.error ?? request.error
      reject(storageFailed(`database ${name}: ${error ?? 'cannot be opened'}`, error))
    }
  })
}

/**
 * Opens a replica's database, and creates it if necessary. The connection closes as soon as another
 * one requests a new version. Rejects with `StorageFailed`, or with `UpdateNeeded` if the database
 * has a newer schema.
 */
export async function openDatabase(databases: IDBFactory, name: string): Promise<Database> {
  const database = await retryAborted(() => {
    const request = databases.open(name)
    request.onupgradeneeded = () => {
      for (const store of ['identity', 'state', 'log', 'snapshot']) request.result.createObjectStore(store)
    }
    return connection(request, name)
  })
  // The IndexedDB version number is `schema * CLAIMS_PER_SCHEMA`, plus the number of times that the
  // database has been claimed under that schema (see `claimDatabase`).
  const schema = Math.floor(database.version / CLAIMS_PER_SCHEMA)
  if (schema > SCHEMA_VERSION) {
    database.close()
    const known = `this page knows schema ${SCHEMA_VERSION}`
    throw new KeeperError('UpdateNeeded', `database ${name} has schema ${schema}, ${known}: reload it`)
  }
  return database
}

/**
 * Fences off the previous owner by reopening `db` under its next version. Connections of different
 * versions cannot be open at the same time. So once this resolves, the previous owner has closed
 * the database, its transactions have ended, and it never writes again; writes need not check who
 * owns the log. Rejects with `StorageFailed` if another connection does not close.
 */
export async function claimDatabase(databases: IDBFactory, db: Database): Promise<Database> {
  const { name, version } = db
  db.close()
  return await connection(databases.open(name, Math.max(version, SCHEMA_VERSION * CLAIMS_PER_SCHEMA) + 1), name)
}

/**
 * Waits for an open request. The connection closes itself when another one requests a new version.
 */
async function connection(request: IDBOpenDBRequest, name: string): Promise<Database> {
  const database = await settled<IDBDatabase>(request, name, (late) => late.close())
  database.onversionchange = () => database.close()
  return wrap(database) as unknown as Database
}

export async function deleteDatabase(databases: IDBFactory, name: string): Promise<void> {
  await settled<unknown>(databases.deleteDatabase(name), name, () => {})
}

/** Opens a database that has only one version. `create` adds its stores on first use. */
export async function openOrCreate(
  databases: IDBFactory,
  name: string,
  create: (database: IDBDatabase) => unknown,
): Promise<IDBPDatabase> {
  const database = await retryAborted(() => {
    const request = databases.open(name, 1)
    request.onupgradeneeded = () => create(request.result)
    return settled<IDBDatabase>(request, name, (late) => late.close())
  })
  return wrap(database)
}

/** Opens the database with the store `browser`, and generates the profile's id on first use. */
export const openBrowserDatabase = (databases: IDBFactory, name: string = BROWSER_DATABASE): Promise<IDBPDatabase> =>
  openOrCreate(databases, name, (created) => created.createObjectStore('browser').put(crypto.randomUUID(), 'id'))

/** Returns the random id of this browser profile, whose replicas are one failure domain. */
export async function browserId(databases: IDBFactory, name: string): Promise<string> {
  const database = await openBrowserDatabase(databases, name)
  try {
    const id: unknown = await transact(
      () => database.transaction('browser'),
      ({ store }) => store.get('id'),
    )
    if (typeof id !== 'string') throw storageFailed(`database ${name} holds no id`)
    return id
  } finally {
    database.close()
  }
}

/**
 * Returns the replicas of this ensemble that have a database in this browser, whether they are
 * running or not, unless it is forgotten. Opens none of the databases.
 */
export async function storedReplicas(
  name: string,
  ensemble: EnsembleId,
  databases: Pick<IDBFactory, 'databases'> = indexedDB,
): Promise<readonly ReplicaId[]> {
  const identities = (await liveDatabases(databases)).map((one) => identityOf(name, one))
  return identities.flatMap((identity) => (identity?.ensemble === ensemble ? [identity.replica] : []))
}

/** A log in this browser, which another worker may own. */
export interface LogBeside {
  readonly replica: ReplicaId
  /** Resolves with true if the log says that some of its entries may be in a journal. */
  usesJournal(): Promise<boolean>
}

/** Lists the logs of the ensemble to which this database belongs. */
export async function logsBeside(databases: IDBFactory, database: string): Promise<readonly LogBeside[]> {
  const [, encoded = '', id = ''] = database.split('/')
  const name = decodeURIComponent(encoded)
  const ensemble = id as EnsembleId
  return (await storedReplicas(name, ensemble, databases)).map((replica) => ({
    replica,
    async usesJournal() {
      const db = await openDatabase(databases, databaseName(name, { ensemble, replica }))
      const state = await transact(
        () => db.transaction('state'),
        ({ store }) => store.get('state'),
      ).finally(() => db.close())
      return Boolean(state?.journal)
    },
  }))
}
