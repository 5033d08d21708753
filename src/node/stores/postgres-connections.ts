// The connections of one process to PostgreSQL. A pooler may run each transaction on another
// backend, which other applications share, so every setting is local to its transaction.
import { Socket } from 'node:net'
import type { Client, ClientBase, ClientConfig, Pool, PoolClient, QueryResult } from 'pg'
import { swallow } from '../../base/debug.ts'
import { within } from '../../server/within.ts'

export type Driver = typeof import('pg').default

export interface Row {
  readonly key: string
  readonly value: Buffer
}

// Times are in milliseconds.
const CONNECT_WITHIN = 5000
const STATEMENT_WITHIN = 10_000
/** The database's own deadline comes first, so that it ends the statement and names the cause. */
const ANSWER_WITHIN = STATEMENT_WITHIN + 2000
const PING_WITHIN = 3000
export const CLOSE_WITHIN = 2000

/**
 * A process has at most six backends: these, one that listens, one for `check`, and one abandoned
 * commit that still waits for a standby (see SWAP in postgres-store.ts).
 */
const POOLED = 3

const settings = (synchronousCommit: string): string => `SELECT
  set_config('statement_timeout', '${STATEMENT_WITHIN}', true), set_config('lock_timeout', '${STATEMENT_WITHIN}', true),
  set_config('client_min_messages', 'warning', true), set_config('synchronous_commit', ${synchronousCommit}, true)`

/**
 * The signaling server's acknowledgement of a write counts towards a quorum, so PostgreSQL must not
 * report a commit before it is on disk. Any level other than `off` is the operator's choice.
 */
export const DURABLE = settings(`replace(current_setting('synchronous_commit'), 'off', 'on')`)
/** Notifications must wait neither for the disk nor for a standby. */
export const VOLATILE = settings(`'off'`)

/**
 * Spells out `sslmode=verify-full` where the URL means it, so that every version of the driver
 * verifies the certificate:
 * - For libpq, `sslrootcert=system` means a full verification against the usual authorities. The
 *   driver would look for a file of that name, and uses Node's authorities if it is given none.
 * - `pg` 8 verifies with `prefer`, `require` and `verify-ca`, and has announced that version 9 will
 *   not. With `uselibpqcompat=true`, the URL asks for libpq's weaker meanings.
 */
export function forDriver(url: string): string {
  const [, base, query = ''] = /^([^?]*)\?(.*)$/s.exec(url) ?? []
  const parameters = query.split('&')
  const isSystem = parameters.includes('sslrootcert=system')
  // If a parameter is repeated, the driver uses the last one.
  const mode = parameters.findLast((one) => one.startsWith('sslmode=')) ?? ''
  const isAlias = /=(prefer|require|verify-ca)$/.test(mode) && !parameters.includes('uselibpqcompat=true')
  if (!isSystem && !isAlias) return url
  const others = parameters.filter((one) => !(isSystem ? /^(sslrootcert|sslmode)=/ : /^sslmode=/).test(one))
  return `${base}?${[...others, 'sslmode=verify-full'].join('&')}`
}

export class PostgresConnections {
  readonly #driver: Driver
  readonly #config: ClientConfig
  readonly #pool: Pool
  readonly #sockets = new Set<Socket>()
  /** Why the last `check` could not reach the database, or null if it could. */
  outage: unknown = null

  constructor(driver: Driver, url: string) {
    this.#driver = driver
    this.#config = {
      connectionString: forDriver(url),
      connectionTimeoutMillis: CONNECT_WITHIN,
      keepAlive: true,
      keepAliveInitialDelayMillis: 60_000,
      fallback_application_name: 'tabkeeper',
      stream: () => {
        const socket = new Socket()
        this.#sockets.add(socket)
        return socket.once('close', () => this.#sockets.delete(socket))
      },
    }
    this.#pool = new driver.Pool({ ...this.#config, max: POOLED })
    // The pool replaces a connection that breaks, and a query that was using it reports the cause.
    this.#pool.on('error', swallow()).on('connect', (client) => client.on('error', swallow()))
  }

  /** Opens a connection outside the pool. The caller ends it. */
  async connect(url = this.#config.connectionString): Promise<Client> {
    if (this.#pool.ending) throw new Error('it is closed')
    const client = new this.#driver.Client({ ...this.#config, connectionString: url && forDriver(url) }).on(
      'error',
      swallow(),
    )
    try {
      await client.connect()
      return client
    } catch (error) {
      void client.end()
      throw error
    }
  }

  /** Takes a connection from the pool. The caller releases it. */
  borrow(): Promise<PoolClient> {
    return this.#pool.connect()
  }

  /** Runs one statement as a transaction, on a connection of the pool. */
  async query(text: string, values: unknown[] = [], setup = DURABLE): Promise<readonly Row[]> {
    const client = await this.borrow()
    try {
      const rows = await this.run(client, text, values, setup)
      client.release()
      return rows
    } catch (error) {
      // Discard the connection: it may be dead, or lead to a server that has become a standby.
      client.release(true)
      throw error
    }
  }

  /** Runs `setup` and a statement in one transaction. After a rejection, the caller ends `client`. */
  async run(client: ClientBase, text: string, values: unknown[], setup = DURABLE): Promise<readonly Row[]> {
    // If the wait for a standby is cancelled, PostgreSQL reports success, with only this warning.
    let isUnreplicated = false
    const onnotice = ({ routine }: { readonly routine: string | undefined }): void => {
      if (routine === 'SyncRepWaitForLSN') isUnreplicated = true
    }
    client.on('notice', onnotice)
    const sent = values.length === 0 ? client.query(`${setup}; ${text}`) : this.#pipeline(client, setup, text, values)
    const results = await within(ANSWER_WITHIN, sent).finally(() => client.off('notice', onnotice))
    if (isUnreplicated) throw new Error('a commit was cancelled before the synchronous standby had it')
    return [results].flat().at(-1)?.rows ?? []
  }

  /** Updates `outage`. A broken connection or a busy pool is none, so a new connection decides. */
  async check(): Promise<void> {
    try {
      await within(PING_WITHIN, this.query('SELECT')).catch(async () => {
        const client = await this.connect()
        await within(PING_WITHIN, client.query('SELECT')).finally(() => void client.end())
      })
      this.outage = null
    } catch (error) {
      this.outage = error
    }
  }

  /** Ends all connections, also if the database is silent. */
  async close(): Promise<void> {
    if (!this.#pool.ending) await within(CLOSE_WITHIN, this.#pool.end()).catch(swallow())
    for (const socket of this.#sockets) socket.destroy()
  }

  /**
   * Sends both statements before one Sync message, which makes them one transaction. Unlike BEGIN
   * and COMMIT, that takes one round trip, and a process that stalls holds no lock meanwhile.
   */
  #pipeline(client: ClientBase, setup: string, text: string, values: unknown[]): Promise<QueryResult<Row>> {
    return new Promise((resolve, reject) => {
      const query = new this.#driver.Query<Row>(text, values, (error, result) =>
        error ? reject(error) : resolve(result),
      )
      const submit = query.submit.bind(query)
      query.submit = (connection) => {
        connection.stream.cork()
        process.nextTick(() => connection.stream.uncork())
        connection.parse({ name: '', text: setup, types: [] }, true)
        connection.bind({}, true)
        connection.describe({ type: 'P' }, true)
        connection.execute({}, true)
        return submit(connection)
      }
      client.query(query)
    })
  }
}
