import { randomBytes } from 'node:crypto'
import { realpath } from 'node:fs/promises'
import { join } from 'node:path'
import { KeeperError } from '../../base/errors.ts'
import { PROBE_ROW } from '../../server/batching-store.ts'
import { MARKS, WHOLE } from '../../server/bootstrap.ts'
import type { HubStores } from '../../server/hub.ts'
import { MemoryStore } from '../../server/memory-store.ts'
import { ALL_KEYS, firstKey, type Store, type StoreEntry, textOf } from '../../server/store.ts'
import { namesIn, warnIfReadable } from '../folders/file-system.ts'
import { locateStore, reserveStore, type StoreKind } from '../folders/store-folder.ts'
import { KEPT_SUBFOLDER, LOGS, PLACE } from '../leveldb/own-files.ts'
import { storageFailed } from '../leveldb/store.ts'
import { explain } from './failures.ts'
import { FolderStore } from './folder-store.ts'
import { isPostgresUrl, type NodeStore } from './node-store.ts'
import { PostgresPeers } from './postgres-peers.ts'
import { nameOfDatabase, newWriter, PostgresStore } from './postgres-store.ts'

/** The locations of the stores: the signaling server's options of these names. */
export interface StorePlaces {
  readonly keep?: string | undefined
  readonly keepDirect?: string | undefined
  readonly data?: string | undefined
}

/**
 * How the log store is opened:
 * - `serve`: it must be initialized already. An empty store may mean that its disk is not mounted.
 * - `create`: it is initialized if it is empty.
 * - `inspect`: like `serve`, for an admin command that serves no pages.
 * - `fill`: it must be unused. `ServerStores.fill` then writes a backup into it and initializes it.
 */
export type OpenMode = 'serve' | 'create' | 'inspect' | 'fill'

/** The key that marks a log store as initialized. */
const MADE = 'made'
const ID = 'id'
/** A backup is written in transactions of about this many bytes. */
const FILL_BYTES = 4 * 1024 * 1024

/**
 * True if the key belongs in the `marks` store. It is then either the record that an ensemble
 * exists, or WHOLE, the flag that all existing ensembles have such a record.
 */
const isMark = (key: string): boolean => key === WHOLE || (key >= MARKS.gte && key < MARKS.lt)

const holdsLogs = async (folder: string): Promise<boolean> => (await locateStore(join(folder, 'logs'), LOGS)).exists

/** The folder of the option `keep`, which has the databases `logs` and `founded`. */
export const KEPT: StoreKind = {
  subfolder: KEPT_SUBFOLDER,
  marker: 'tabkeeper-kept.marker',
  async liesIn(folder, names) {
    // The marker alone counts only while nothing has appeared in the place of the first database.
    const isReserved = names.includes(KEPT.marker) && (await namesIn(join(folder, 'logs'))).length === 0
    return isReserved || holdsLogs(folder)
  },
}

/** All attempts to open a database use one lock, so that they leave at most one waiting commit. */
const WRITER = newWriter()

/**
 * Opens and owns the two stores of a signaling server. `logs` holds the encrypted logs of the
 * ensembles. `marks` records which ensembles exist, so that none is created twice.
 *
 * If `keep` is a folder, each store is a LevelDB database in a subfolder: `logs` and `founded`. The
 * option `data` puts the marks in another folder. If `keep` is a PostgreSQL URL, both stores share
 * one table.
 */
export class ServerStores implements HubStores {
  marks: Store = new MemoryStore()
  logs: NodeStore | null = null
  /** Where the stores of `keep` lie, which may be a subfolder of it. Null without such a folder. */
  folder: string | null = null
  /** The log store's random id, by which pages notice two different stores at one address. */
  id: string | null = null
  /** The broadcast to other processes that share the database. Null without PostgreSQL. */
  peers: PostgresPeers | null = null
  /** True if the log store's write-ahead log was damaged, so that earlier writes may be lost. */
  wasDamaged = false
  /** True if this call of `open` initialized the log store. */
  isNew = false
  readonly #opened: NodeStore[] = []

  /** Rejects with StorageFailed or Unsupported. */
  static async open(
    { keep, keepDirect, data }: StorePlaces,
    mode: OpenMode,
    notice: (message: string) => void,
  ): Promise<ServerStores> {
    const stores = new ServerStores()
    try {
      if (keep !== undefined) await stores.#openLogs(keep, mode, notice)
      if (stores.logs instanceof PostgresStore && stores.id !== null)
        stores.peers = new PostgresPeers(stores.logs.connections, stores.id, keepDirect, notice)
      if (stores.logs instanceof PostgresStore) stores.marks = stores.logs
      else if (data !== undefined) await warnIfReadable(await stores.#openMarks(data))
      else if (stores.folder !== null) await stores.#openMarks(join(stores.folder, 'founded'))
      if (stores.folder !== null) await warnIfReadable(await realpath(stores.folder))
    } catch (error) {
      await stores.close()
      if (error instanceof KeeperError) throw error
      const place = keep !== undefined && isPostgresUrl(keep) ? nameOfDatabase(keep) : (keep ?? data)
      throw storageFailed(`${place} cannot be opened: ${explain(error)}`, error)
    }
    for (const store of stores.#opened)
      store.onfailure = (error) =>
        notice(
          error === null
            ? `The store works again: ${store.name}.`
            : `StorageFailed: ${store.name} cannot be written, and is tried again: ${explain(error)}`,
        )
    return stores
  }

  /** True if the last write to each store has succeeded. */
  get isWritable(): boolean {
    return this.#opened.every(({ failure }) => failure === null)
  }

  /** Why the database cannot be reached, or null. */
  get outage(): unknown {
    return this.logs instanceof PostgresStore ? this.logs.connections.outage : null
  }

  get works(): boolean {
    return this.isWritable && this.outage === null && this.peers?.isConnected !== false
  }

  /** Updates `outage`. */
  async ping(): Promise<void> {
    if (this.logs instanceof PostgresStore) await this.logs.connections.check()
  }

  /** Probes the stores. This updates `works`, and lets a failed store recover. */
  async check(): Promise<void> {
    await Promise.all(this.#opened.map((store) => store.check()))
  }

  /** Yields the entries for a backup. Each log is read from a consistent snapshot. */
  async *dump(): AsyncGenerator<StoreEntry> {
    for (const store of this.#opened)
      for await (const entry of store.snapshot()) if (![MADE, ID, PLACE, PROBE_ROW].includes(entry[0])) yield entry
  }

  /**
   * Writes a backup into empty stores. The log store is marked as initialized last, so a server
   * refuses to start if this was interrupted.
   */
  async fill(entries: AsyncIterable<StoreEntry>): Promise<void> {
    const logs = this.logs as NodeStore
    // Undo `tabkeeper init`.
    await logs.swap({ key: MADE, expected: '1', value: null })
    await this.marks.swap({ key: WHOLE, expected: '1', value: null })
    const write = async (store: Store, changes: Map<string, Uint8Array>): Promise<void> => {
      // This compare-and-swap does not change the key MADE. It only serves to write `changes` in
      // one transaction.
      await store.swap({ key: MADE, expected: null, value: null, changes })
      changes.clear()
    }
    const [ofLogs, ofMarks] = [new Map<string, Uint8Array>(), new Map<string, Uint8Array>()]
    let bytes = 0
    // Store a PLACE that matches no folder, so that a server which starts from the backup detects
    // that it runs on a copy.
    if (logs instanceof FolderStore) ofLogs.set(PLACE, new Uint8Array(1))
    for await (const [key, value] of entries) {
      ;(isMark(key) ? ofMarks : ofLogs).set(key, value)
      bytes += key.length + value.length
      if (bytes < FILL_BYTES) continue
      await Promise.all([write(logs, ofLogs), write(this.marks, ofMarks)])
      bytes = 0
    }
    await Promise.all([write(logs, ofLogs), write(this.marks, ofMarks)])
    await logs.swap({ key: MADE, expected: null, value: '1' })
  }

  /** Closes the stores once all pending writes have settled. */
  async close(): Promise<void> {
    for (const store of this.#opened) store.onfailure = () => undefined
    this.peers?.close()
    await Promise.all(this.#opened.map((store) => store.close()))
  }

  async #openLogs(keep: string, mode: OpenMode, notice: (message: string) => void): Promise<void> {
    const mayCreate = mode === 'create' || mode === 'fill'
    const isEmpty = (how = 'is empty'): KeeperError =>
      storageFailed(
        `${isPostgresUrl(keep) ? nameOfDatabase(keep) : `the folder ${keep}`} ${how}. If this server has never kept anything, run \`tabkeeper init\` for it once, or start it with --first-start (firstStart: true). Otherwise its disk is missing`,
      )
    if (!isPostgresUrl(keep)) {
      // Check before opening, so that nothing is created on the mount point of a missing disk.
      const { path } = await locateStore(keep, KEPT)
      if (!mayCreate && !(await holdsLogs(path))) throw path === keep ? isEmpty() : isEmpty('holds no store')
      this.folder = await reserveStore(keep, KEPT)
    }
    const logs =
      this.folder === null
        ? await PostgresStore.open(keep, WRITER)
        : await FolderStore.open(join(this.folder, 'logs'), LOGS, (message) => {
            this.wasDamaged = true
            notice(message)
          })
    this.#opened.push(logs)
    this.logs = logs
    if (logs instanceof PostgresStore && !(await logs.hasTable())) {
      if (!mayCreate) throw isEmpty()
      await logs.createTable()
    }
    const first = await firstKey(logs, ALL_KEYS)
    if (first === null && !mayCreate) throw isEmpty()
    if (mode === 'fill') {
      // These are the keys of `tabkeeper init`. A server adds another one when it starts.
      for await (const [key] of logs.entries(ALL_KEYS))
        if (![MADE, ID, PLACE, WHOLE].includes(key))
          throw storageFailed(`${logs.name} is not empty: a backup needs a new place`)
      return
    }
    if (first === null) this.isNew = await logs.swap({ key: MADE, expected: null, value: '1' })
    else if ((await logs.get(MADE)) === undefined)
      throw storageFailed(`${logs.name} is no store of a signaling server, or an unfinished backup`)
    if (mode === 'inspect') this.id = textOf(await logs.get(ID))
    else await this.#identify(logs, notice)
  }

  /** Loads the store's id, or generates it for a new or copied store. */
  async #identify(logs: FolderStore | PostgresStore, notice: (message: string) => void): Promise<void> {
    const isCopy = logs instanceof FolderStore && (await logs.wasCopied())
    if (isCopy)
      notice(
        `The store was copied or restored: ${logs.name}. Make sure that no server runs on the original. A folder serves one process, and with two of them, two pages can hold one lock.`,
      )
    const expected = textOf(await logs.get(ID))
    if (expected === null || isCopy) await logs.swap({ key: ID, expected, value: randomBytes(8).toString('hex') })
    this.id = textOf(await logs.get(ID))
  }

  /** Resolves with the folder in which the marks lie. */
  async #openMarks(directory: string): Promise<string> {
    const marks = await FolderStore.open(directory)
    this.#opened.push(marks)
    this.marks = marks
    // Refuse a folder that has any key other than the marks, such as a gateway's data directory.
    for (const range of [
      { ...ALL_KEYS, lt: MARKS.gte },
      { ...ALL_KEYS, gte: MARKS.lt },
    ])
      for await (const [key] of marks.entries(range))
        if (key !== WHOLE) throw storageFailed(`${directory} is no directory of a signaling server: it holds ${key}`)
    return marks.path
  }
}
