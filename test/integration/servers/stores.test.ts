import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { FolderStore } from '../../../src/node/stores/folder-store.ts'
import { PostgresStore } from '../../../src/node/stores/postgres-store.ts'
import { MemoryStore } from '../../../src/server/memory-store.ts'
import type { Store } from '../../../src/server/store.ts'
import { hex } from './client.ts'
import { Postgres } from './postgres.ts'
import { STORE_CONTRACT } from './store-contract.ts'
import { WorkerdHost } from './workerd.ts'

interface Subject {
  readonly check: (rule: string) => Promise<string>
  readonly end: () => Promise<unknown>
}

const here = (a: Store, b: Store, end: Subject['end']): Subject => ({
  check: async (rule) => (await STORE_CONTRACT[rule]?.(a, b, hex()).then(() => 'holds')) ?? '',
  end,
})

async function inPostgres(urlOf: (database: Postgres) => Promise<string>): Promise<Subject> {
  const database = await Postgres.start()
  const url = await urlOf(database)
  const [a, b] = await Promise.all([PostgresStore.open(url), PostgresStore.open(url)])
  await Promise.all([a.createTable(), b.createTable()])
  return here(a, b, () => Promise.all([a.close(), b.close()]).then(() => database.end()))
}

const SUBJECTS: Readonly<Record<string, () => Promise<Subject>>> = {
  async memory() {
    const store = new MemoryStore()
    return here(store, store, async () => undefined)
  },
  async LevelDB() {
    const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-store-'))
    const store = await FolderStore.open(folder)
    return here(store, store, () => store.close().then(() => rmSync(folder, { recursive: true })))
  },
  PostgreSQL: () => inPostgres(async (database) => database.urlOf()),
  'PostgreSQL with a synchronous standby, behind PgBouncer': () =>
    inPostgres((database) => database.standby().then(() => database.pooler())),
  async 'a Durable Object'() {
    const host = new WorkerdHost('test/integration/servers/contract-worker.ts')
    await host.start()
    const urlOf = (rule: string): string =>
      `${host.url.replace('ws', 'http')}?${new URLSearchParams({ rule, key: hex() })}`
    return { check: async (rule) => (await fetch(urlOf(rule))).text(), end: () => host.end() }
  },
}

describe.each(Object.entries(SUBJECTS))('the store in %s', (_, start) => {
  let subject: Subject
  beforeAll(async () => {
    subject = await start()
  })
  afterAll(() => subject.end())

  test.each(Object.keys(STORE_CONTRACT))('%s', async (rule) => {
    expect(await subject.check(rule)).toBe('holds')
  })
})
