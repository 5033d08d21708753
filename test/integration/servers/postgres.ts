import { execFile } from 'node:child_process'
import { chownSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { freePort, Program } from './process.ts'

const DEBIAN = '/usr/lib/postgresql'
/** The id of the user `nobody`, as whom root runs the server, because that refuses to run as root. */
const NOBODY = 65_534

/** Debian has the server's programs outside the PATH. */
function programOf(name: string): string {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort((a, b) => Number(b) - Number(a)) : []
  return versions.map((version) => join(DEBIAN, version, 'bin', name)).find(existsSync) ?? name
}

/** A PostgreSQL server on the loopback interface, in a folder of its own. */
export class Postgres {
  readonly #folder = mkdtempSync(join(tmpdir(), 'tabkeeper-postgres-'))
  readonly #user = { cwd: this.#folder, ...(process.getuid?.() === 0 && { uid: NOBODY, gid: NOBODY }) }
  #port = 0
  #program: Program | null = null
  readonly #helpers: Program[] = []

  static async start(): Promise<Postgres> {
    const server = new Postgres()
    if (server.#user.uid !== undefined) chownSync(server.#folder, NOBODY, NOBODY)
    const args = ['-D', 'data', '-U', 'tabkeeper', '-A', 'trust', '-E', 'UTF8', '--no-locale', '--no-sync']
    await promisify(execFile)(programOf('initdb'), args, server.#user)
    server.#port = await freePort()
    await server.start()
    return server
  }

  get pid(): number {
    return this.#program?.pid ?? 0
  }

  urlOf(database = 'postgres'): string {
    return `postgres://tabkeeper:a-password@127.0.0.1:${this.#port}/${database}`
  }

  async query(text: string, database?: string): Promise<Record<string, unknown>[]> {
    const client = new pg.Client(this.urlOf(database))
    await client.connect()
    return (await client.query(text).finally(() => client.end())).rows
  }

  /** Returns the statements that create the database's tables and rows again. */
  async dump(): Promise<string> {
    const args = ['--inserts', '--no-owner', '-d', this.urlOf()]
    const { stdout } = await promisify(execFile)(programOf('pg_dump'), args, { maxBuffer: 2 ** 28 })
    // The lines with a backslash are commands for psql.
    return stdout.replace(/^(--|\\).*\n/gm, '')
  }

  async start(): Promise<void> {
    const args = ['-D', 'data', '-h', '127.0.0.1', '-p', String(this.#port), '-k', '']
    this.#program = new Program(programOf('postgres'), args, this.#user)
    await this.#program.prints(/ready to accept (read.only )?connections/)
  }

  /** Starts PgBouncer in transaction mode before the database, and resolves with its URL. */
  async pooler(): Promise<string> {
    const port = await freePort()
    const settings = [
      ...['[databases]', `* = host=127.0.0.1 port=${this.#port}`, '[pgbouncer]', 'pool_mode = transaction'],
      ...['listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir =', 'auth_type = trust'],
      // With round robin, consecutive transactions of a client get different backends.
      ...['auth_file = users', 'server_login_retry = 1', 'server_round_robin = 1'],
    ]
    writeFileSync(join(this.#folder, 'users'), '"tabkeeper" ""\n')
    writeFileSync(join(this.#folder, 'pooler.ini'), `${settings.join('\n')}\n`)
    const pooler = new Program(
      existsSync('/usr/sbin/pgbouncer') ? '/usr/sbin/pgbouncer' : 'pgbouncer',
      ['pooler.ini'],
      this.#user,
    )
    this.#helpers.push(pooler)
    await pooler.prints(/process up/)
    return this.urlOf().replace(`:${this.#port}/`, `:${port}/`)
  }

  /** Starts a synchronous standby that only stores the write-ahead log. */
  async standby(): Promise<Program> {
    const standby = new Program(
      programOf('pg_receivewal'),
      ['-D', '.', '--synchronous', '-v', '-d', this.urlOf()],
      this.#user,
    )
    this.#helpers.push(standby)
    await this.set('synchronous_standby_names', '*')
    return standby.prints(/starting log streaming/)
  }

  /** Restarts the server as a standby that waits for its promotion. */
  async demote(): Promise<void> {
    await this.crash()
    writeFileSync(join(this.#folder, 'data', 'standby.signal'), '')
    await this.start()
  }

  async set(name: string, value: string): Promise<void> {
    await this.query(`ALTER SYSTEM SET ${name} = '${value}'`)
    await this.query('SELECT pg_reload_conf()')
  }

  /** An immediate shutdown, after which the server needs crash recovery. */
  async crash(): Promise<void> {
    await this.#program?.stop('SIGQUIT')
  }

  async end(): Promise<void> {
    await Promise.all([this.crash(), ...this.#helpers.map((one) => one.stop())])
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 })
  }
}
