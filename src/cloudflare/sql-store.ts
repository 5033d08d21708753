import { BatchingStore, isWrite, SQL_PROBE_BYTES, writesOf } from '../server/batching-store.ts'
import { type KeyRange, type StoreEntry, type Swap, textOf } from '../server/store.ts'
import type { ObjectStorage, SqlValue } from './platform.ts'

/** Page sizes for range reads, in rows. Each row read is billed, so the first page is small. */
const PAGE = { first: 4, most: 64 } as const

/**
 * The key-value store of a signaling server, in the SQLite database of a Durable Object. Every
 * write is a swap (a compare-and-swap), and `BatchingStore` groups the swaps for `commit`.
 *
 * Each ensemble name has its own object. The table is created by the first write, so that a
 * connection to an unused name leaves nothing behind.
 */
export class SqlStore extends BatchingStore {
  readonly #storage: ObjectStorage
  readonly #onwrite: (isFirst: boolean) => Promise<void>
  protected override readonly probeBytes: number = SQL_PROBE_BYTES
  #hasTable = true

  /** `onwrite` is called after each write. `isFirst` is true if the database was empty. */
  constructor(storage: ObjectStorage, onwrite: (isFirst: boolean) => Promise<void>) {
    super()
    this.#storage = storage
    this.#onwrite = onwrite
    this.#hasTable = this.#rows("SELECT 1 FROM sqlite_master WHERE name = 'tabkeeper'").length > 0
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    return this.#get(key)
  }

  async *entries({ gte, lt, reverse }: KeyRange): AsyncGenerator<StoreEntry> {
    let last: string | null = null
    for (let limit: number = PAGE.first; ; limit = Math.min(PAGE.most, 2 * limit)) {
      const above: string = last === null || reverse ? '>=' : '>'
      const rows = this.#rows(
        `SELECT key, value FROM tabkeeper WHERE key ${above} ? AND key < ? ORDER BY key ${reverse ? 'DESC' : ''} LIMIT ?`,
        ...(reverse ? [gte, last ?? lt] : [last ?? gte, lt]),
        limit,
      ) as [string, ArrayBuffer][]
      for (const [key, value] of rows) yield [key, new Uint8Array(value)]
      if (rows.length < limit) return
      last = rows.at(-1)?.[0] ?? null
    }
  }

  /**
   * Deletes the database if it is empty. If it is not, there is no space to reclaim, because SQLite
   * reuses free pages.
   */
  async purge(): Promise<void> {
    if (!this.#hasTable || this.#rows('SELECT 1 FROM tabkeeper LIMIT 1').length > 0) return
    this.#hasTable = false
    await this.#storage.deleteAll()
  }

  protected async commit(swaps: readonly Swap[]): Promise<readonly boolean[]> {
    const outcomes = swaps.map(({ key, expected }) => textOf(this.#get(key)) === expected)
    const writes = swaps.filter((swap, i) => outcomes[i] && isWrite(swap)).flatMap(writesOf)
    if (writes.length === 0) return outcomes
    const { sql } = this.#storage
    this.#storage.transactionSync(() => {
      if (!this.#hasTable) sql.exec('CREATE TABLE tabkeeper (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID')
      for (const [key, value] of writes) {
        if (value === null) sql.exec('DELETE FROM tabkeeper WHERE key = ?', key)
        else sql.exec('INSERT OR REPLACE INTO tabkeeper VALUES (?, ?)', key, value.slice().buffer)
      }
    })
    const isFirst = !this.#hasTable
    this.#hasTable = true
    await this.#onwrite(isFirst)
    await this.#storage.sync()
    return outcomes
  }

  #get(key: string): Uint8Array | undefined {
    const value = this.#rows('SELECT value FROM tabkeeper WHERE key = ?', key)[0]?.[0]
    return value === undefined ? undefined : new Uint8Array(value as ArrayBuffer)
  }

  #rows(query: string, ...values: SqlValue[]): SqlValue[][] {
    return this.#hasTable ? [...this.#storage.sql.exec(query, ...values).raw()] : []
  }
}
