import type { ClientBase, ClientConfig, Pool } from 'pg'
import { KeeperError } from '../../base/errors.ts'
import { BatchingStore } from '../../server/batching-store.ts'
import { ALL_KEYS, type KeyRange, type StoreEntry, type Swap } from '../../server/store.ts'
import type { NodeStore } from './node-store.ts'
import { PostgresPeers } from './postgres-peers.ts'

/** An optional peer dependency. The name is a variable, so that no bundler follows the import. */
const PACKAGE = 'pg'
type Driver = typeof import('pg').default

const CONNECT_WITHIN = 5000
const ANSWER_WITHIN = 15_000
const CONNECTIONS = 4
/** A key range is read in pages of `first` to `most` rows, sized to hold about `bytes` each. */
const PAGE = { first: 16, most: 1024, bytes: 1024 * 1024 } as const

const DEADLOCK = '40P01'
const NO_TABLE = '42P01'
/** The SQLSTATE codes that mean that another process created the table concurrently. */
const CREATED_MEANWHILE: readonly unknown[] = ['23505', '42P07', '42710']

const CREATE = 'CREATE TABLE IF NOT EXISTS tabkeeper (key text COLLATE "C" PRIMARY KEY, value bytea NOT NULL)'
/**
 * Turns `synchronous_commit` on if it is off. The signaling server stores ensembles' logs here, and
 * its acknowledgement of a write counts towards a quorum. So PostgreSQL must not report a commit
 * before it is on disk.
 */
const DURABLE = `SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off'`

/**
 * Runs a batch of compare-and-swaps, and returns the keys of those that succeeded (`won`). $1 to $3
 * are the keys, expected values and new values. $4 to $6 are additional writes, each of which
 * applies only if the swap of its `guard` key succeeded.
 *
 * It is a single statement, so it takes one transaction and one round trip, and a process that
 * stalls halfway holds no lock. An UPDATE or DELETE that has waited for a row lock checks its
 * condition again, which makes it a compare-and-swap.
 */
const SWAP = `
  WITH s AS (SELECT * FROM unnest($1::text[], $2::bytea[], $3::bytea[]) AS s(key, expected, value)),
  updated AS (
    UPDATE tabkeeper t SET value = s.value FROM s
    WHERE t.key = ANY($1) AND t.key = s.key AND t.value = s.expected AND s.value <> s.expected RETURNING t.key),
  deleted AS (
    DELETE FROM tabkeeper t USING s
    WHERE t.key = ANY($1) AND t.key = s.key AND t.value = s.expected AND s.value IS NULL RETURNING t.key),
  inserted AS (
    INSERT INTO tabkeeper SELECT key, value FROM s WHERE expected IS NULL AND value IS NOT NULL
    ON CONFLICT DO NOTHING RETURNING key),
  verified AS (
    SELECT key FROM s WHERE value IS NOT DISTINCT FROM expected
    AND expected IS NOT DISTINCT FROM (SELECT t.value FROM tabkeeper t WHERE t.key = s.key)),
  won AS (TABLE updated UNION ALL TABLE deleted UNION ALL TABLE inserted UNION ALL TABLE verified),
  changes AS (
    SELECT key, value FROM unnest($4::text[], $5::text[], $6::bytea[]) AS c(guard, key, value)
    WHERE guard IN (TABLE won)),
  put AS (
    INSERT INTO tabkeeper SELECT * FROM changes WHERE value IS NOT NULL
    ON CONFLICT (key) DO UPDATE SET value = excluded.value),
  removed AS (DELETE FROM tabkeeper WHERE key = ANY(ARRAY(SELECT key FROM changes WHERE value IS NULL)))
  TABLE won`

const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code
const bufferOf = (value: string | Uint8Array | null): Buffer | null =>
  typeof value === 'string' ? Buffer.from(value) : value && Buffer.from(value.buffer, value.byteOffset, value.length)

interface Row {
  readonly key: string
  readonly value: Buffer
}

/**
 * The key-value store of a signaling server, in one PostgreSQL table. Any number of processes may
 * share it, because every write is a compare-and-swap.
 */
export class PostgresStore extends BatchingStore implements NodeStore {
  readonly name: string
  readonly #driver: Driver
  readonly #config: ClientConfig
  readonly #pool: Pool
  /** The connections on which `DURABLE` has run. */
  readonly #prepared = new WeakSet<ClientBase>()

  private constructor(driver: Driver, url: string) {
    super()
    this.name = nameOfDatabase(url)
    this.#driver = driver
    this.#config = {
      connectionString: url,
      connectionTimeoutMillis: CONNECT_WITHIN,
      query_timeout: ANSWER_WITHIN,
      keepAlive: true,
      fallback_application_name: 'tabkeeper',
    }
    this.#pool = new driver.Pool({ ...this.#config, max: CONNECTIONS })
    // Ignore these errors. The pool replaces a connection that breaks, and a query that was using
    // it reports the cause.
    this.#pool.on('error', () => undefined).on('connect', (client) => client.on('error', () => undefined))
  }

  /** Loads the driver, but does not connect. Rejects with Unsupported if `pg` is not installed. */
  static async open(url: string): Promise<PostgresStore> {
    const { default: driver } = await import(PACKAGE).catch((cause: unknown) => {
      throw new KeeperError('Unsupported', `PostgreSQL needs its driver: npm install ${PACKAGE}`, { cause })
    })
    return new PostgresStore(driver, url)
  }

  async hasTable(): Promise<boolean> {
    try {
      await this.get('')
      return true
    } catch (error) {
      if (codeOf(error) === NO_TABLE) return false
      throw error
    }
  }

  async createTable(): Promise<void> {
    await this.#query(CREATE).catch((error: unknown) => {
      if (!CREATED_MEANWHILE.includes(codeOf(error))) throw error
    })
  }

  /**
   * Opens messaging with the other signaling server processes that share this store. `id` is the
   * store's id.
   */
  peers(id: string, directUrl: string | undefined, notice: (message: string) => void): Promise<PostgresPeers> {
    return PostgresPeers.open(
      () => new this.#driver.Client({ ...this.#config, connectionString: directUrl ?? this.#config.connectionString }),
      `tabkeeper_${id}`,
      notice,
    )
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    return (await this.#query('SELECT value FROM tabkeeper WHERE key = $1', [key]))[0]?.value
  }

  entries(range: KeyRange): AsyncIterable<StoreEntry> {
    return pages(range, (text, values) => this.#query(text, values))
  }

  async *snapshot(): AsyncGenerator<StoreEntry> {
    const client = await this.#pool.connect()
    try {
      await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY')
      yield* pages(ALL_KEYS, async (text, values) => (await client.query<Row>(text, values)).rows)
    } finally {
      client.release(true)
    }
  }

  /**
   * Runs VACUUM, which removes deleted rows without blocking writers. It gets its own connection,
   * because it may need a much longer timeout than other queries.
   */
  async purge(): Promise<void> {
    const client = new this.#driver.Client({ ...this.#config, query_timeout: 3_600_000 })
    client.on('error', () => undefined)
    await client.connect()
    await client.query('VACUUM tabkeeper').finally(() => client.end())
  }

  async close(): Promise<void> {
    await this.drained()
    if (!this.#pool.ending) await this.#pool.end()
  }

  protected async commit(swaps: readonly Swap[]): Promise<readonly boolean[]> {
    const changes = swaps.flatMap(({ key, changes = [] }) => [...changes].map((change) => [key, ...change] as const))
    const values = [
      swaps.map(({ key }) => key),
      swaps.map(({ expected }) => bufferOf(expected)),
      swaps.map(({ value }) => bufferOf(value)),
      changes.map(([guard]) => guard),
      changes.map(([, key]) => key),
      changes.map(([, , value]) => bufferOf(value)),
    ]
    for (;;) {
      try {
        const won = new Set((await this.#query(SWAP, values)).map(({ key }) => key))
        return swaps.map(({ key }) => won.has(key))
      } catch (error) {
        // Retry after a deadlock: two processes locked two keys in opposite order, and this
        // transaction was rolled back.
        if (codeOf(error) !== DEADLOCK) throw error
      }
    }
  }

  async #query(text: string, values: unknown[] = []): Promise<readonly Row[]> {
    const client = await this.#pool.connect()
    try {
      if (!this.#prepared.has(client)) await client.query(DURABLE)
      this.#prepared.add(client)
      const { rows } = await client.query<Row>(text, values)
      client.release()
      return rows
    } catch (error) {
      // Discard the connection: it may be dead, or lead to a server that has become a standby.
      client.release(true)
      throw error
    }
  }
}

/** Returns a name for the database that is safe to log: without user, password and parameters. */
export function nameOfDatabase(url: string): string {
  if (!URL.canParse(url)) return 'the database'
  const { host, pathname } = new URL(url)
  return `the database ${host}${pathname}`
}

/**
 * Yields a key range with one query per page. Each page continues from the last key of the previous
 * one, and its row limit adapts to the size of the values.
 */
async function* pages(
  { gte, lt, reverse }: KeyRange,
  query: (text: string, values: unknown[]) => Promise<readonly Row[]>,
): AsyncGenerator<StoreEntry> {
  let last: string | null = null
  for (let limit: number = PAGE.first; ; ) {
    const above: string = last === null || reverse ? '>=' : '>'
    const rows: readonly Row[] = await query(
      `SELECT key, value FROM tabkeeper WHERE key ${above} $1 AND key < $2 ORDER BY key ${reverse ? 'DESC' : ''} LIMIT $3`,
      reverse ? [gte, last ?? lt, limit] : [last ?? gte, lt, limit],
    )
    for (const { key, value } of rows) yield [key, value]
    if (rows.length < limit) return
    last = (rows.at(-1) as Row).key
    const bytes = rows.reduce((sum, { value }) => sum + value.length, 1)
    limit = Math.max(PAGE.first, Math.min(PAGE.most, 4 * limit, Math.ceil((limit * PAGE.bytes) / bytes)))
  }
}
