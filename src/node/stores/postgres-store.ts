import { randomInt } from 'node:crypto'
import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { BatchingStore, SQL_PROBE_BYTES } from '../../server/batching-store.ts'
import { ALL_KEYS, type KeyRange, type StoreEntry, type Swap } from '../../server/store.ts'
import { within } from '../../server/within.ts'
import { codeOf } from './failures.ts'
import type { NodeStore } from './node-store.ts'
import { CLOSE_WITHIN, type Driver, PostgresConnections, type Row } from './postgres-connections.ts'

/** An optional peer dependency. The name is a variable, so that no bundler follows the import. */
const PACKAGE = 'pg'

const VACUUM_WITHIN = 3_600_000
/** A key range is read in pages of `first` to `most` rows, sized to hold about `bytes` each. */
const PAGE = { first: 16, most: 1024, bytes: 1024 * 1024 } as const

const DEADLOCK = '40P01'
const NO_TABLE = '42P01'
/** The SQLSTATE codes that mean that another process created the table concurrently. */
const CREATED_MEANWHILE: readonly unknown[] = ['23505', '42P07', '42710']

const CREATE = 'CREATE TABLE IF NOT EXISTS tabkeeper (key text COLLATE "C" PRIMARY KEY, value bytea NOT NULL)'

/**
 * Runs a batch of compare-and-swaps, and returns the keys of those that succeeded (`won`). $1 to $3
 * are the keys, expected values and new values. $4 to $6 are additional writes, each of which
 * applies only if the swap of its `guard` key succeeded.
 *
 * It is a single statement, so it takes one transaction and one round trip, and a process that
 * stalls halfway holds no lock. An UPDATE or DELETE that has waited for a row lock checks its
 * condition again, which makes it a compare-and-swap.
 *
 * No timeout of PostgreSQL ends a commit's wait for a synchronous standby, nor does a disconnect.
 * Such a commit keeps the writer's lock $7, so the writer's next batches time out before they
 * commit, and leave no further backends behind.
 *
 * If that wait is cancelled, or the database restarts, all processes see rows that no standby has.
 * So a batch that changes nothing locks a row (`barrier`). The lock is written to the write-ahead
 * log, and the commit then waits until the standby has all that came before it.
 */
const SWAP = `
  WITH s AS (
    SELECT s.* FROM pg_advisory_xact_lock($7::bigint),
    unnest($1::text[], $2::bytea[], $3::bytea[]) AS s(key, expected, value)),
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
  removed AS (DELETE FROM tabkeeper WHERE key = ANY(ARRAY(SELECT key FROM changes WHERE value IS NULL))),
  barrier AS (
    SELECT FROM tabkeeper WHERE current_setting('synchronous_standby_names') <> '' AND NOT EXISTS (TABLE updated)
    ORDER BY key DESC LIMIT 1 FOR KEY SHARE)
  TABLE won UNION ALL SELECT NULL FROM barrier`

/** Generates the key of a writer's advisory lock. */
export const newWriter = (): number => randomInt(2 ** 48 - 1)

const bufferOf = (value: string | Uint8Array | null): Buffer | null =>
  typeof value === 'string' ? Buffer.from(value) : value && Buffer.from(value.buffer, value.byteOffset, value.length)

/**
 * The key-value store of a signaling server, in one PostgreSQL table. Any number of processes may
 * share it, because every write is a compare-and-swap.
 */
export class PostgresStore extends BatchingStore implements NodeStore {
  readonly name: string
  readonly connections: PostgresConnections
  protected override readonly probeBytes: number = SQL_PROBE_BYTES
  readonly #writer: number
  #purging: Promise<unknown> = Promise.resolve()

  private constructor(driver: Driver, url: string, writer: number) {
    super()
    this.name = nameOfDatabase(url)
    this.connections = new PostgresConnections(driver, url)
    this.#writer = writer
  }

  /** Loads the driver, but does not connect. Rejects with Unsupported if `pg` is not installed. */
  static async open(url: string, writer = newWriter()): Promise<PostgresStore> {
    const { default: driver } = await import(PACKAGE).catch((cause: unknown) => {
      throw new KeeperError('Unsupported', `PostgreSQL needs its driver: npm install ${PACKAGE}`, { cause })
    })
    return new PostgresStore(driver, url, writer)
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
    await this.connections.query(CREATE).catch((error: unknown) => {
      if (!CREATED_MEANWHILE.includes(codeOf(error))) throw error
    })
  }

  async get(key: string): Promise<Uint8Array | undefined> {
    return (await this.connections.query('SELECT value FROM tabkeeper WHERE key = $1', [key]))[0]?.value
  }

  entries(range: KeyRange): AsyncIterable<StoreEntry> {
    return pages(range, (text, values) => this.connections.query(text, values))
  }

  async *snapshot(): AsyncGenerator<StoreEntry> {
    const { connections } = this
    const client = await connections.borrow()
    try {
      const begin = 'BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY'
      await connections.run(client, "SET LOCAL idle_in_transaction_session_timeout = '5min'", [], begin)
      yield* pages(ALL_KEYS, (text, values) => connections.run(client, text, values))
    } finally {
      client.release(true)
    }
  }

  /**
   * Runs VACUUM, which removes deleted rows without blocking writers. It cannot be part of a
   * transaction, and so cannot have a local deadline. Instead it never waits for the table's lock.
   */
  purge(): Promise<void> {
    const purged = this.#purging.then(async () => {
      const client = await this.connections.borrow()
      await within(VACUUM_WITHIN, client.query('VACUUM (SKIP_LOCKED) tabkeeper')).finally(() => client.release(true))
    })
    this.#purging = purged.catch(swallow())
    return purged
  }

  async close(): Promise<void> {
    // A write that is cut off here has not been acknowledged.
    await within(CLOSE_WITHIN, this.drained()).catch(swallow())
    await this.connections.close()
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
      this.#writer,
    ]
    for (;;) {
      try {
        const won = new Set((await this.connections.query(SWAP, values)).map(({ key }) => key))
        return swaps.map(({ key }) => won.has(key))
      } catch (error) {
        // Retry after a deadlock: two processes locked two keys in opposite order, and this
        // transaction was rolled back.
        if (codeOf(error) !== DEADLOCK) throw error
      }
    }
  }
}

/** Returns a name for the database that is safe to log: without user, password and parameters. */
export function nameOfDatabase(url: string): string {
  // With an unescaped delimiter, a part of the password would be taken for the host.
  if (!URL.canParse(url) || /\/\/.*[/?#].*@/.test(url)) return 'the database'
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
  for (let limit: number = PAGE.first; ;) {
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
