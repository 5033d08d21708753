import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { KeeperError } from '../../base/errors.ts'
import { MARKS, WHOLE } from '../../server/bootstrap.ts'
import type { HubStores } from '../../server/hub.ts'
import { MemoryStore } from '../../server/memory-store.ts'
import { ALL_KEYS, firstKey, type Store, type StoreEntry, textOf } from '../../server/store.ts'
import { reasonOf, storageFailed } from '../leveldb/store.ts'
import { dialFailure } from '../net/address.ts'
import { FolderStore } from './folder-store.ts'
import { isPostgresUrl, type NodeStore } from './node-store.ts'
import type { PostgresPeers } from './postgres-peers.ts'
import { nameOfDatabase, PostgresStore } from './postgres-store.ts'

/** The options `keep` and `data`. */
export interface StorePlaces {
  readonly keep?: string | undefined
  readonly data?: string | undefined
}

/**
 * `serve`: a store that was never initialized is refused, because its disk may be missing. `create`:
 * it is initialized. `inspect`: as `serve`, for a command that serves no pages. `fill`: it must be
 * empty, and is initialized by `fill`.
 */
export type OpenMode = 'serve' | 'create' | 'inspect' | 'fill'

/** This key exists in a log store that is initialized. */
const MADE = 'made'
const ID = 'id'
/** See restore-detection.ts. */
const PLACE = 'place'
const FILL_BYTES = 4 * 1024 * 1024

const isMark = (key: string): boolean => key === WHOLE || (key >= MARKS.gte && key < MARKS.lt)

/** Will another attempt to open the store probably succeed? */
export function isTransient(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    const code = String((cause as { readonly code?: unknown }).code)
    if (/^(LEVEL_LOCKED|ECONN.*|ETIMEDOUT|EAI_AGAIN|E.*UNREACH|57P0.|53300|08...)$/.test(code)) return true
    if (/open in this process|^Connection terminated|timeout/.test(cause.message)) return true
  }
  return false
}

/**
 * The stores of one server. A `keep` folder has two LevelDB databases: `logs`, and `founded` unless
 * `data` names another place for that. PostgreSQL has both in one table.
 */
export class ServerStores implements HubStores {
  marks: Store = new MemoryStore()
  logs: NodeStore | null = null
  id: string | null = null
  peers: PostgresPeers | null = null
  wasDamaged = false
  /** The log store was initialized by this call of `open`. */
  isNew = false
  readonly #opened: NodeStore[] = []

  /** Rejects with StorageFailed or Unsupported. */
  static async open(
    { keep, data }: StorePlaces,
    mode: OpenMode,
    notice: (message: string) => void,
  ): Promise<ServerStores> {
    const stores = new ServerStores()
    try {
      if (keep !== undefined) await stores.#openLogs(keep, mode, notice)
      if (stores.logs instanceof PostgresStore) stores.marks = stores.logs
      else if (data !== undefined || keep !== undefined)
        await stores.#openMarks(data ?? join(keep as string, 'founded'))
    } catch (error) {
      await stores.close()
      if (error instanceof KeeperError) throw error
      const place = keep !== undefined && isPostgresUrl(keep) ? nameOfDatabase(keep) : (keep ?? data)
      throw storageFailed(`${place} cannot be opened: ${reasonOf(error) || dialFailure(error)}`, error)
    }
    for (const store of stores.#opened)
      store.onfailure = (error) =>
        notice(
          error === null
            ? `The store works again: ${store.name}.`
            : `StorageFailed: ${store.name} cannot be written, and is tried again: ${reasonOf(error) || dialFailure(error)}`,
        )
    return stores
  }

  get works(): boolean {
    return this.#opened.every(({ failure }) => failure === null) && this.peers?.isConnected !== false
  }

  /** Updates `works`, and lets a store that has failed recover. */
  async check(): Promise<void> {
    await Promise.all(this.#opened.map((store) => store.check()))
  }

  /** What a backup contains. Each log is as it was at one moment. */
  async *dump(): AsyncGenerator<StoreEntry> {
    for (const store of this.#opened)
      for await (const entry of store.snapshot()) if (![MADE, ID, PLACE].includes(entry[0])) yield entry
  }

  /** Writes a backup into empty stores. One that is interrupted cannot be served. */
  async fill(entries: AsyncIterable<StoreEntry>): Promise<void> {
    const logs = this.logs as NodeStore
    const write = async (store: Store, changes: Map<string, Uint8Array>): Promise<void> => {
      await store.swap({ key: MADE, expected: null, value: null, changes })
      changes.clear()
    }
    const [ofLogs, ofMarks] = [new Map<string, Uint8Array>(), new Map<string, Uint8Array>()]
    let bytes = 0
    // A server that starts from this folder reports that it is a copy.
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

  /** Closes the stores after all writes. */
  async close(): Promise<void> {
    for (const store of this.#opened) store.onfailure = () => undefined
    await Promise.all([this.peers?.close(), ...this.#opened.map((store) => store.close())])
  }

  async #openLogs(keep: string, mode: OpenMode, notice: (message: string) => void): Promise<void> {
    const mayCreate = mode === 'create' || mode === 'fill'
    const isEmpty = (): KeeperError =>
      storageFailed(
        `${isPostgresUrl(keep) ? nameOfDatabase(keep) : `the folder ${keep}`} is empty. If this server has never kept anything, run \`tabkeeper init\` for it once, or start it with --first-start (firstStart: true). Otherwise its disk is missing`,
      )
    // Nothing is created on the mount point of a missing disk.
    if (!mayCreate && !isPostgresUrl(keep) && !existsSync(join(keep, 'logs'))) throw isEmpty()
    const logs = isPostgresUrl(keep)
      ? await PostgresStore.open(keep)
      : await FolderStore.open(join(keep, 'logs'), (message) => {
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
      if (first !== null) throw storageFailed(`${logs.name} is not empty: a backup needs a new place`)
      return
    }
    if (first === null) this.isNew = await logs.swap({ key: MADE, expected: null, value: '1' })
    else if ((await logs.get(MADE)) === undefined)
      throw storageFailed(`${logs.name} is no store of a signaling server, or an unfinished backup`)
    if (mode !== 'inspect') await this.#identify(logs, notice)
  }

  async #identify(logs: FolderStore | PostgresStore, notice: (message: string) => void): Promise<void> {
    const isCopy = logs instanceof FolderStore && (await logs.wasCopied())
    if (isCopy)
      notice(
        `The store was copied or restored: ${logs.name}. Make sure that no server runs on the original. A folder serves one process, and with two of them, two pages can hold one lock.`,
      )
    const expected = textOf(await logs.get(ID))
    if (expected === null || isCopy) await logs.swap({ key: ID, expected, value: randomBytes(8).toString('hex') })
    this.id = textOf(await logs.get(ID))
    if (logs instanceof PostgresStore) this.peers = await logs.peers(this.id as string, notice)
  }

  async #openMarks(directory: string): Promise<void> {
    const marks = await FolderStore.open(directory)
    this.#opened.push(marks)
    this.marks = marks
    for (const range of [
      { ...ALL_KEYS, lt: MARKS.gte },
      { ...ALL_KEYS, gte: MARKS.lt },
    ])
      for await (const [key] of marks.entries(range))
        if (key !== WHOLE) throw storageFailed(`${directory} is no directory of a signaling server: it holds ${key}`)
  }
}
