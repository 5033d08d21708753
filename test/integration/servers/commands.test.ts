import { randomBytes } from 'node:crypto'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { APPEND } from '../../../src/base/server-log-protocol.ts'
import { routeOf } from '../../../src/node/index.ts'
import { Client, hex, SNAPSHOT } from './client.ts'
import { type CommandHost, LevelHost, PostgresHost } from './hosts.ts'
import { command } from './process.ts'

const folder = mkdtempSync(join(tmpdir(), 'tabkeeper-commands-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const listed = async (...args: string[]): Promise<unknown[]> =>
  (await command('list', ...args)).output.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]))

describe.each<[string, CommandHost]>([
  ['LevelDB', new LevelHost()],
  ['PostgreSQL', new PostgresHost(2)],
])('while a server runs on %s', (_, host) => {
  beforeAll(() => host.start('--first-start'))
  afterAll(() => host.end())

  test('its logs can be listed and deleted, also one that a page is writing', async () => {
    const [ann, bob, secret] = [hex(), hex(), randomBytes(5000)]
    const [route, other] = await Promise.all([routeOf('ann'), routeOf('bob')])
    const page = await Client.to(host.url, route)
    await page.ask({ type: 'founded', topic: ann, ensemble: ann })
    const writer = await Client.log(host.url, route, ann)
    await writer.append(SNAPSHOT, secret)
    await (await Client.log(host.url, other, bob)).append(SNAPSHOT)
    expect(await listed(host.keep, '--ensemble', 'ann')).toEqual([
      { id: ann, route, owner: null, bytes: 5016, written: expect.stringMatching(/^2\d{3}-/) },
    ])
    const writing = (async () => {
      while ((await writer.append()).type === 'stored') await new Promise((resolve) => setTimeout(resolve, 10))
    })()
    expect(await command('delete', host.keep)).toMatchObject({ code: 2 })
    expect(await command('delete', host.keep, '--ensemble', 'ann')).toMatchObject({ code: 0 })
    await writing
    expect(await command('delete', host.keep, '--ensemble', 'ann')).toMatchObject({ code: 1 })
    expect(await listed(host.keep)).toMatchObject([{ id: bob }])
    expect(await page.ask({ type: 'found', topic: ann, claim: hex() })).toMatchObject({ type: 'grant' })
    const files = host instanceof LevelHost ? readdirSync(join(host.keep, 'logs')) : []
    for (const name of files)
      expect(readFileSync(join(host.keep, 'logs', name)).includes(secret.subarray(0, 64))).toBe(false)
    if (host instanceof PostgresHost)
      expect(await host.database.query(`SELECT key FROM tabkeeper WHERE key LIKE 'block/${ann}%'`)).toEqual([])
  })

  test('a backup under load has whole logs, and a server starts from it', async () => {
    const topic = hex()
    await (await Client.to(host.url, topic)).ask({ type: 'founded', topic, ensemble: topic })
    const writer = await Client.log(host.url, topic)
    const contents = [randomBytes(60_000)]
    await writer.append(SNAPSHOT, contents[0])
    let writes = true
    const writing = (async () => {
      while (writes)
        await writer.append(APPEND, contents[contents.push(randomBytes(contents.length < 100 ? 60_000 : 50)) - 1])
    })()
    await expect.poll(() => contents.length).toBeGreaterThan(100)
    const restored = new LevelHost()
    const made = await command('backup', host.keep, restored.keep)
    writes = false
    await writing
    try {
      expect(made).toMatchObject({ code: 0 })
      expect((await command('backup', host.keep, restored.keep)).output).toContain('is not empty')
      await restored.start()
      const reader = await Client.log(restored.url, topic)
      const blocks = await reader.read()
      expect([blocks.length > 100, blocks.length]).toEqual([true, reader.kept['next']])
      expect(Buffer.concat(blocks).equals(Buffer.concat(contents.slice(0, blocks.length)))).toBe(true)
      const page = await Client.to(restored.url, topic)
      expect(await page.ask({ type: 'found', topic, claim: hex() })).toMatchObject({ reason: 'founded' })
      expect(restored.output).toContain('copied or restored')
      if (!(host instanceof PostgresHost)) return
      // This is also how a server moves from a folder to a database.
      await host.database.query('CREATE DATABASE moved')
      expect(await command('backup', restored.keep, host.database.urlOf('moved'))).toMatchObject({ code: 0 })
      expect(await listed(host.database.urlOf('moved'))).toEqual(await listed(restored.keep))
    } finally {
      await restored.end()
    }
  })

  test('a store that was not initialized is refused, and `init` is idempotent', async () => {
    if (host instanceof PostgresHost) await host.database.query('CREATE DATABASE new')
    const keep = host instanceof PostgresHost ? host.database.urlOf('new') : join(folder, 'new')
    const refused = await command('signal', '--listen', '127.0.0.1:0', '--keep', keep)
    expect(refused).toMatchObject({ code: 1, output: expect.stringContaining('tabkeeper init') })
    expect([refused.output.includes('a-password'), existsSync(keep)]).toEqual([false, false])
    expect(await command('init', keep)).toEqual({ code: 0, output: 'initialized\n' })
    expect(await command('init', keep)).toMatchObject({ code: 0, output: expect.stringContaining('already') })
    expect(await listed(keep)).toEqual([])
    expect(await command('backup', host.keep, keep)).toMatchObject({ code: 0 })
    expect(await listed(keep)).toHaveLength(2)
  })

  if (!(host instanceof LevelHost)) return
  test('commands on a copy of its folder leave it alone', async () => {
    const [topic, copy] = [hex(), join(folder, 'copy')]
    await (await Client.log(host.url, topic)).append(SNAPSHOT)
    cpSync(host.keep, copy, { recursive: true })
    expect(await command('delete', copy, '--id', topic)).toMatchObject({ code: 0 })
    expect(await listed(host.keep, '--id', topic)).toHaveLength(1)
  })
})
