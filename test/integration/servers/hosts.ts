import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { SignalHealth } from '../../../src/node/index.ts'
import { CLI } from '../../fixtures/prebuilt.ts'
import { type Balancer, startNginx } from './nginx.ts'
import { Postgres } from './postgres.ts'
import { freePort, type Program, tabkeeper } from './process.ts'
import { WorkerdHost } from './workerd.ts'

/** A deployment of the signaling server with one of its stores. It keeps its address and its data. */
export interface ServerHost {
  /** Where pages connect. */
  readonly url: string
  /** The address of each process. */
  readonly urls: readonly string[]
  /** What the running processes have printed. */
  readonly output: string
  /** Takes flags of `tabkeeper signal`. The first call needs `--first-start`. */
  start(...flags: string[]): Promise<void>
  signal(signal: NodeJS.Signals): void
  /** The size of all logs. */
  bytes(): Promise<number>
  /** Ends all processes of the signaling server as a power cut does. */
  kill(): Promise<void>
  end(): Promise<void>
}

/**
 * Returns a server's health. Each request has its own connection: a concurrent test can block this
 * process beyond the keep-alive timeout, and the server would then reset a reused one.
 */
export async function healthAt(url: string): Promise<SignalHealth> {
  const response = await fetch(new URL('/health', url.replace('ws:', 'http:')), { headers: { connection: 'close' } })
  return (await response.json()) as SignalHealth
}

/** Processes of `tabkeeper signal` with one `--keep`. */
export abstract class CommandHost implements ServerHost {
  protected readonly ports: number[] = []
  readonly programs: Program[] = []
  readonly #count: number
  /** The arguments with which Node runs the next process. */
  cli: readonly string[]
  #flags: readonly string[] = []
  abstract readonly keep: string

  constructor(count: number, cli = CLI) {
    this.#count = count
    this.cli = cli
  }

  get url(): string {
    return this.urls[0] as string
  }

  get urls(): readonly string[] {
    return this.ports.map((port) => `ws://127.0.0.1:${port}/`)
  }

  get output(): string {
    return this.programs.map(({ output }) => output).join('')
  }

  async start(...flags: string[]): Promise<void> {
    while (this.ports.length < this.#count) this.ports.push(await freePort())
    this.#flags = flags
    await Promise.all(this.ports.map((_, i) => this.startOne(i)))
  }

  async startOne(i: number): Promise<void> {
    const args = ['signal', '--listen', `127.0.0.1:${this.ports[i]}`, '--keep', this.keep, ...this.#flags]
    this.programs[i] = tabkeeper(args, {}, this.cli)
    await this.programs[i].prints(/introducing pages/)
  }

  signal(signal: NodeJS.Signals): void {
    for (const program of this.programs) program.signal(signal)
  }

  async bytes(): Promise<number> {
    return Math.max(...(await Promise.all(this.urls.map(healthAt))).map(({ kept }) => kept.bytes))
  }

  async kill(): Promise<void> {
    await Promise.all(this.programs.map((program) => program.stop()))
  }

  abstract end(): Promise<void>
}

export class LevelHost extends CommandHost {
  readonly keep = mkdtempSync(join(tmpdir(), 'tabkeeper-keep-'))

  constructor(cli?: readonly string[]) {
    super(1, cli)
  }

  async end(): Promise<void> {
    await this.kill()
    rmSync(this.keep, { recursive: true, force: true, maxRetries: 5 })
  }
}

/** Several processes on one database, behind nginx with round robin. */
export class PostgresHost extends CommandHost {
  protected readonly balance: 'hash' | 'round robin' = 'round robin'
  #database: Postgres | null = null
  #balancer: Balancer | null = null

  get database(): Postgres {
    return this.#database as Postgres
  }

  get keep(): string {
    return this.database.urlOf()
  }

  override get url(): string {
    return this.#balancer?.url ?? ''
  }

  /** Starts the database alone, unless it is running. */
  async startDatabase(): Promise<Postgres> {
    this.#database ??= await Postgres.start()
    return this.#database
  }

  override async start(...flags: string[]): Promise<void> {
    await this.startDatabase()
    await super.start(...flags, ...(await this.prepare()))
    this.#balancer ??= await this.balancer(this.balance)
  }

  /** Runs when the database is up, and resolves with further flags. */
  protected async prepare(): Promise<readonly string[]> {
    return []
  }

  balancer(balance: 'hash' | 'round robin'): Promise<Balancer> {
    return startNginx(this.ports, balance)
  }

  async end(): Promise<void> {
    await Promise.all([this.kill(), this.#balancer?.end()])
    await this.#database?.end()
  }
}

/** The guide's setup for a hosted database: a pooler, a direct URL for LISTEN, and a hashed route. */
export class PooledHost extends PostgresHost {
  protected override readonly balance = 'hash'
  #pooled = ''

  override get keep(): string {
    return this.#pooled
  }

  protected override async prepare(): Promise<readonly string[]> {
    this.#pooled ||= await this.database.pooler()
    return ['--keep-direct', this.database.urlOf()]
  }
}

export const HOSTS = {
  leveldb: (): ServerHost => new LevelHost(),
  postgres: (): ServerHost => new PostgresHost(3),
  pgbouncer: (): ServerHost => new PooledHost(2),
  cloudflare: (): ServerHost => new WorkerdHost(),
} as const
