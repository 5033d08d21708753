// The server on a database as providers run it. The tests mostly wait, so each has its own database,
// and they run concurrently.
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { type TestContext, test } from 'vitest'
import { type SignalOptions, SignalServer } from '../../../src/node/index.ts'
import { PostgresStore } from '../../../src/node/stores/postgres-store.ts'
import { textOf } from '../../../src/server/store.ts'
import { Relay } from '../../browser/relay.ts'
import { Client, hex, SNAPSHOT } from './client.ts'
import { healthAt } from './hosts.ts'
import { Postgres } from './postgres.ts'
import { tabkeeper } from './process.ts'

const WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"

async function setUp(onTestFinished: TestContext['onTestFinished']) {
  const database = await Postgres.start()
  onTestFinished(() => database.end())
  const notices: string[] = []
  const serve = async (options: SignalOptions = {}) => {
    const server = await SignalServer.start({
      ...{ listen: { host: '127.0.0.1', port: 0 }, keep: database.urlOf(), firstStart: true },
      notice: (message) => notices.push(message),
      ...options,
    })
    onTestFinished(() => server.close())
    const url = `ws://127.0.0.1:${server.address.port}/`
    return { url, status: async () => (await healthAt(url)).status }
  }
  const open = async (url = database.urlOf()): Promise<PostgresStore> => {
    const store = await PostgresStore.open(url)
    onTestFinished(() => store.close())
    await store.createTable()
    return store
  }
  const { port } = new URL(database.urlOf())
  const relay = await Relay.to(Number(port))
  onTestFinished(() => relay.close())
  return { database, notices, serve, open, relay, relayed: database.urlOf().replace(port, new URL(relay.url).port) }
}

test.concurrent('an absent standby leaves one waiting backend, and the database ends the other writes', async ({
  expect,
  onTestFinished,
}) => {
  const { database, open } = await setUp(onTestFinished)
  const standby = await database.standby()
  const store = await open(await database.pooler())
  standby.signal('SIGSTOP')
  await expect(store.swap({ key: 'a', expected: null, value: '1' })).rejects.toMatchObject({ code: 'ETIMEDOUT' })
  await expect(store.swap({ key: 'b', expected: null, value: '1' })).rejects.toMatchObject({
    code: expect.stringMatching(/57014|55P03/),
  })
  expect(await database.query(`SELECT ${WAITING} OR wait_event_type = 'Lock'`)).toHaveLength(1)
  standby.signal('SIGCONT')
  expect(await store.swap({ key: 'b', expected: null, value: '1' })).toBe(true)
})

test.concurrent('a silent database makes a process release its pages, and does not keep it from ending', async ({
  expect,
  onTestFinished,
}) => {
  const { serve, relay, relayed } = await setUp(onTestFinished)
  await serve()
  const program = await tabkeeper(['signal', '--listen', '127.0.0.1:0', '--keep', relayed]).prints(/ws:\S+\n/)
  onTestFinished(async () => void (await program.stop()))
  const url = /ws:\S+/.exec(program.output)?.[0] as string
  await sleep(1000)
  const { up } = relay.bytes
  await sleep(3000)
  expect(relay.bytes.up - up, 'an idle process sends no query').toBeLessThan(50)
  const page = await Client.to(url, null)
  relay.mode = 'hold'
  expect(await page.next()).toMatchObject({ type: 'closed', reason: 'the database is unreachable' })
  await expect(Client.to(url, null)).rejects.toThrow('503')
  expect(await program.stop('SIGTERM')).toBe(0)
})

test.concurrent('no process acknowledges a cancelled commit, or its retry, before the standby has it', async ({
  expect,
  onTestFinished,
}) => {
  const { database, serve } = await setUp(onTestFinished)
  await database.set('client_min_messages', 'error')
  const standby = await database.standby()
  const servers = [await serve(), await serve({ keep: await database.pooler() })] as const
  const topic = hex()
  const requests = [
    { type: 'keep', topic, ensemble: topic },
    { type: 'founded', topic, ensemble: topic, claim: hex() },
    { type: 'retire', topic: hex(), next: `${hex()}/${hex()}` },
  ]
  const ask = (url: string) => Promise.all(requests.map(async (one) => (await Client.to(url, null)).ask(one)))
  const writer = await Client.log(servers[0].url, topic)
  await writer.append(SNAPSHOT)
  standby.signal('SIGSTOP')
  let cancels = true
  const cancelling = (async () => {
    for (; cancels; await sleep(100)) await database.query(`SELECT pg_cancel_backend(pid) ${WAITING}`)
  })()
  try {
    expect(await writer.append()).toEqual({ type: 'refused', reason: 'failed' })
    expect(await database.query("SELECT FROM tabkeeper WHERE key LIKE 'block/%'")).toHaveLength(2)
    for (const { url } of [servers[0], ...servers])
      expect(await ask(url)).toMatchObject([{ reason: 'failed' }, { type: 'refused' }, { outcome: 'failed' }])
  } finally {
    cancels = false
    await cancelling
  }
  standby.signal('SIGCONT')
  expect(await ask(servers[1].url)).toMatchObject([{ next: 2 }, { type: 'confirmed' }, { outcome: 'retired' }])
})

test.concurrent('through a pooler, no setting leaks, and a crash under load loses no confirmed write', async ({
  expect,
  onTestFinished,
}) => {
  const { database, serve, open, notices } = await setUp(onTestFinished)
  await database.set('synchronous_commit', 'off')
  await database.set('wal_writer_delay', '10s')
  const keep = await database.pooler()
  const { url, status } = await serve({ keep })
  expect([notices, await status()]).toEqual([[expect.stringContaining('--keep-direct')], 'ok'])
  const page = await Client.to(url, null)
  const stores = [await open(keep), await open(keep), await open(keep)] as const
  const confirmed = stores.map(() => 0)
  const writing = Promise.allSettled(
    stores.map(async (store, i) => {
      for (let n = 0; await store.swap({ key: `n${i}`, expected: n ? `${n}` : null, value: `${n + 1}` });)
        confirmed[i] = ++n
    }),
  )
  const application = new pg.Client(keep)
  await application.connect()
  while (Math.min(...confirmed) < 30)
    expect(
      (
        await application.query(
          "SELECT name FROM pg_settings WHERE source = 'session' AND name ~ 'commit|timeout|messages'",
        )
      ).rows,
    ).toEqual([])
  await application.end()
  await database.crash()
  await writing
  await expect.poll(status).toBe('failing')
  await database.start()
  await expect.poll(status).toBe('ok')
  const direct = await open()
  for (const [i, count] of confirmed.entries())
    expect(Number(textOf(await direct.get(`n${i}`)))).toBeGreaterThanOrEqual(count)
  expect(await page.ask({ type: 'ping' }), 'the only process keeps its pages').toEqual({ type: 'pong' })
})

test.concurrent('a full or read-only database is unhealthy, but its processes keep their pages', async ({
  expect,
  onTestFinished,
}) => {
  const { database, serve, notices } = await setUp(onTestFinished)
  await serve()
  const { url, status } = await serve()
  const page = await Client.to(url, null)
  const limitRows = (bytes: number) =>
    database.query(
      `ALTER TABLE tabkeeper DROP CONSTRAINT IF EXISTS room, ADD CONSTRAINT room CHECK (length(value) < ${bytes}) NOT VALID`,
    )
  await limitRows(0)
  await expect.poll(status).toBe('failing')
  expect(await page.ask({ type: 'found', topic: hex(), claim: hex() })).toMatchObject({ type: 'deny' })
  // Small rows still fit into the pages of a full table.
  await limitRows(1000)
  expect(await page.ask({ type: 'found', topic: hex(), claim: hex() })).toMatchObject({ type: 'grant' })
  await sleep(2500)
  expect([await status(), notices.join()]).toEqual(['failing', expect.not.stringContaining('works again')])
  await limitRows(1e6)
  await expect.poll(status).toBe('ok')
  await database.set('default_transaction_read_only', 'on')
  await expect.poll(() => notices.join()).toContain('writable primary')
  expect([await status(), await page.ask({ type: 'ping' })]).toEqual(['failing', { type: 'pong' }])
})

test.concurrent('the start names remedies, and waits for a socket or for the promotion of a standby', async ({
  expect,
  onTestFinished,
}) => {
  const { database, serve, notices } = await setUp(onTestFinished)
  const url = database.urlOf()
  await database.query('CREATE ROLE limited LOGIN; REVOKE CREATE ON SCHEMA public FROM PUBLIC')
  for (const [keep, remedy] of [
    [url.replace('tabkeeper', 'limited'), 'GRANT USAGE, CREATE'],
    [`${url}?sslmode=verify-full`, 'sslmode=disable'],
    [url.replace('a-password', 'a-password/#'), 'Percent-encode'],
  ] as const) {
    const message = await serve({ keep }).catch(String)
    expect([message, message]).toEqual([expect.stringContaining(remedy), expect.not.stringContaining('a-password')])
  }
  await expect(serve({ keep: `${url}?host=${import.meta.dirname}`, openTimeout: 2000 })).rejects.toThrow('ENOENT')
  expect(notices).toEqual([expect.stringMatching(/ENOENT.*tried again/)])
  await database.demote()
  const starting = serve({ openTimeout: 60_000 })
  await expect.poll(() => notices.join()).toContain('writable primary')
  await database.query('SELECT pg_promote()')
  expect(await (await starting).status()).toBe('ok')
})
