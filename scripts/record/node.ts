// Records what the package in lib/ stores outside a browser: `node scripts/record/node.ts 0.10`.
// It needs what `npm run test:servers` needs. test/unit/node/{folders,released-member}* and
// test/integration/servers/released.test.ts open the recordings.
import { equal, ok } from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Keeper, KeeperOpenOptions } from '../../src/index.ts'
import { buildPackage, builtPackage } from '../../test/fixtures/prebuilt.ts'
import { recordFolder } from '../../test/fixtures/recorded-folders.ts'
import { storeWith06 } from '../../test/fixtures/stored-by-0.6.ts'
import { storeWith08 } from '../../test/fixtures/stored-by-0.8.ts'
import { storeWith010 } from '../../test/fixtures/stored-by-0.10.ts'
import { PostgresHost } from '../../test/integration/servers/hosts.ts'
import { type Program, tabkeeper } from '../../test/integration/servers/process.ts'
import { storeFounded, storeLogs, storeUnnamed } from '../../test/integration/servers/stored-logs.ts'
import { WorkerdHost } from '../../test/integration/servers/workerd.ts'
import { connected, overTcp } from '../../test/integration/zookeeper/clients.ts'
import { SECRET, storeJobs } from '../../test/unit/node/stored-jobs.ts'

const [release = ''] = process.argv.slice(2)
if (!/^\d+\.\d+$/.test(release)) throw new Error('Name the release, such as 0.10.')
await buildPackage()
// A failed task stores its error's stack, which would name the folders of this machine.
Error.stackTraceLimit = 0

const ADDRESS = / at (?:ws:\/\/)?127\.0\.0\.1:(\d+)/

interface Server {
  readonly program: Program
  readonly port: number
  readonly url: string
}

async function serve(...args: string[]): Promise<Server> {
  const program = await tabkeeper([...args, '--listen', '127.0.0.1:0']).prints(ADDRESS)
  const port = Number(ADDRESS.exec(program.output)?.[1])
  return { program, port, url: `ws://127.0.0.1:${port}/` }
}

async function storeNodes({ port }: Server): Promise<void> {
  const client = await connected(overTcp(port), { plain: true })
  await client.create('/kept', 'x'.repeat(50_000))
  for (let n = 0; n < 50; n++) await client.create(`/kept/n${n}`, `n${n}`)
  await client.close()
}

async function member(data: string, options: Partial<KeeperOpenOptions> = {}): Promise<Keeper> {
  const { Keeper, nodeHost } = await builtPackage()
  return Keeper.open({ ensemble: 'home', host: await nodeHost({ data, webRtc: false }), ...options })
}

/** Each scene gets an empty folder, and a function that records a folder as it is then. */
type Scene = (top: string, record: (folder: string, seen?: unknown) => void) => Promise<void>

const SCENES: Readonly<Record<string, Scene>> = {
  async gateway(top, record) {
    const gateway = await serve('gateway', '--data', top)
    await storeNodes(gateway)
    await gateway.program.stop('SIGKILL')
    record(top)
  },

  async 'two-gateways'(top, record) {
    const signal = await serve('signal')
    const group = [
      '--ensemble',
      'home',
      '--signal',
      signal.url,
      '--secret-bytes',
      Buffer.from(SECRET).toString('base64'),
    ]
    const first = await serve('gateway', '--data', join(top, 'first'), ...group, '--create', 'always')
    const second = await serve('gateway', '--data', join(top, 'second'), ...group)
    await storeNodes(second)
    await Promise.all([first, second, signal].map(({ program }) => program.stop('SIGKILL')))
    record(top)
  },

  async 'signal-data'(top, record) {
    const signal = await serve('signal', '--data', top, '--first-start')
    await storeFounded(signal.url)
    await signal.program.stop('SIGTERM')
    record(top)
  },

  async 'signal-keep'(top, record) {
    const signal = await serve('signal', '--keep', top, '--first-start')
    await storeUnnamed(signal.url)
    const summary = await storeLogs(signal.url)
    await signal.program.stop('SIGKILL')
    record(top, summary)
  },

  async 'signal-backup'(top, record) {
    const signal = await serve('signal', '--keep', join(top, 'keep'), '--first-start')
    await storeLogs(signal.url)
    await signal.program.stop('SIGTERM')
    equal(await tabkeeper(['backup', join(top, 'keep'), join(top, 'backup')]).ended, 0)
    record(join(top, 'backup'))
  },

  async 'signal-and-gateway'(top, record) {
    const signal = await serve('signal', '--keep', top, '--first-start')
    await storeLogs(signal.url)
    const gateway = await serve('gateway', '--data', top)
    await storeNodes(gateway)
    await Promise.all([signal.program.stop('SIGTERM'), gateway.program.stop('SIGKILL')])
    record(top)
  },

  async 'signal-postgres'(top, record) {
    const host = new PostgresHost(1)
    try {
      await host.start('--first-start')
      const summary = await storeLogs(host.url)
      await host.kill()
      writeFileSync(join(top, 'dump.sql'), await host.database.dump())
      record(top, summary)
    } finally {
      await host.end()
    }
  },

  async 'signal-durable-objects'(_, record) {
    const host = new WorkerdHost()
    try {
      await host.start()
      const summary = await storeLogs(host.url)
      await host.kill()
      record(host.objects, summary)
    } finally {
      await host.end()
    }
  },

  async 'member-spilled'(top, record) {
    const keeper = await member(top)
    ok((await storeWith06(keeper)).files > 0)
    await keeper.close()
    record(top)
  },

  async 'member-meta'(top, record) {
    const keeper = await member(top)
    await storeWith08(keeper)
    await keeper.close()
    record(top)
  },

  async 'member-calls'(top, record) {
    const keeper = await member(top)
    await storeWith010(keeper)
    await keeper.close()
    record(top)
  },

  // The member is recorded while it runs, which is how a crash leaves its folder.
  async 'member-jobs'(top, record) {
    const signal = await serve('signal', '--keep', join(top, 'server'), '--first-start')
    const keeper = await member(join(top, 'member'), { signaling: [signal.url], secret: SECRET })
    const links = await storeJobs(keeper)
    await signal.program.stop('SIGKILL')
    record(top, links)
  },
}

for (const [name, scene] of Object.entries(SCENES)) {
  const top = mkdtempSync(join(tmpdir(), 'tabkeeper-record-'))
  try {
    await scene(top, (folder, seen) => recordFolder(release, name, folder, seen))
  } finally {
    rmSync(top, { recursive: true, force: true, maxRetries: 5 })
  }
  console.log(`recorded ${release} ${name}`)
}
// The last member still runs its tasks.
process.exit()
