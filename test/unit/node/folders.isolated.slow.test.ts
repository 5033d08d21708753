// Every command and option that takes a folder: in folders of other programs, which `foreignFolder`
// compares after each test, and in those of earlier releases.
import { randomBytes } from 'node:crypto'
import { cpSync, existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ClassicLevel } from 'classic-level'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { runCommand } from '../../../src/node/commands.ts'
import { Gateway, type SignalOptions, SignalServer } from '../../../src/node/index.ts'
import { restoreFolder } from '../../fixtures/recorded-folders.ts'
import { recordedSince } from '../../fixtures/recordings.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { Client, hex, SNAPSHOT } from '../../integration/servers/client.ts'
import { BLOCKS, blockOf, TOPICS } from '../../integration/servers/stored-logs.ts'
import { connected, overTcp } from '../../integration/zookeeper/clients.ts'
import { Command, type CommandOptions } from './command.ts'
import { foreignFolder, writeForeign } from './foreign-files.ts'
import { closedLater, device, folder, group, HANDLERS, PATIENCE } from './node-devices.ts'
import { openedInPlace, setClockTo } from './recorded.ts'
import { SECRET } from './stored-jobs.ts'

const listen = { host: '127.0.0.1', port: 0 }
const LISTEN = ['--listen', '127.0.0.1:0']
const PORT = / at (?:ws:\/\/)?127\.0\.0\.1:(\d+)/

function start(args: readonly string[], options?: CommandOptions): Command {
  const command = new Command(args, options)
  onTestFinished(() => kill(command))
  return command
}

async function kill(command: Command): Promise<void> {
  command.kill('SIGKILL')
  await command.exit
}

/** Runs a command that ends by itself in this process, and returns what it prints. */
async function run(...args: string[]): Promise<string> {
  const [out, err] = [process.stdout, process.stderr].map((stream) => vi.spyOn(stream, 'write').mockReturnValue(true))
  try {
    expect(await runCommand(args)).toBe(0)
    return out?.mock.calls.map(([text]) => text).join('') ?? ''
  } finally {
    for (const spy of [out, err]) spy?.mockRestore()
  }
}

async function serve(options: SignalOptions): Promise<{ url: string; close(): Promise<void> }> {
  const server = closedLater(await SignalServer.start({ listen, notice: () => undefined, ...options }))
  return { url: `ws://127.0.0.1:${server.address.port}`, close: () => server.close() }
}

/** Reports a new ensemble to a signaling server, and returns its topic. */
async function found(url: string): Promise<string> {
  const topic = hex()
  await (await Client.to(url, topic)).ask({ type: 'founded', topic, ensemble: topic })
  return topic
}

async function expectFounded(url: string, topic: string): Promise<void> {
  const answer = await (await Client.to(url, topic)).ask({ type: 'found', topic, claim: hex() })
  expect(answer).toMatchObject({ reason: 'founded' })
}

async function writeLog(url: string): Promise<{ topic: string; block: Buffer }> {
  const [topic, block] = [await found(url), randomBytes(50_000)]
  expect(await (await Client.log(url, topic)).append(SNAPSHOT, block)).toMatchObject({ type: 'stored' })
  return { topic, block }
}

async function expectLog(options: SignalOptions, { topic, block }: { topic: string; block: Buffer }): Promise<void> {
  const server = await serve(options)
  expect(Buffer.concat(await (await Client.log(server.url, topic)).read()).equals(block)).toBe(true)
  await expectFounded(server.url, topic)
  await server.close()
}

async function writeNode(gateway: Command): Promise<void> {
  await run('shell', '-s', `127.0.0.1:${await gateway.waitFor(PORT)}`, 'create', '/kept', 'x'.repeat(50_000))
}

async function expectNode(data: string): Promise<void> {
  const gateway = closedLater(await Gateway.start({ listen, data }))
  const client = await connected(overTcp(gateway.address.port))
  expect((await client.getData('/kept')).data).toHaveLength(50_000)
  await client.close()
  await gateway.close()
}

describe("another program's folder stays unchanged", () => {
  test.each(['files', 'databases'] as const)(
    'with %s: init, signal, list, backup, restore and delete',
    async (kind) => {
      const warnings = captureWarnings()
      const [keep, backup, restored] = [await foreignFolder(kind), await foreignFolder(kind), await foreignFolder(kind)]
      // The records of ensembles share the folder with the logs.
      const data = ['--data', keep]
      expect([await run('init', keep), await run('init', keep)]).toEqual([
        'initialized\n',
        expect.stringContaining('already'),
      ])
      const command = start(['signal', ...LISTEN, '--keep', keep, ...data])
      const log = await writeLog(`ws://127.0.0.1:${await command.waitFor(PORT)}`)
      await vi.waitFor(async () => expect(await run('list', keep)).toContain(log.topic), PATIENCE)
      await kill(command)

      const server = await serve({ keep, data: keep })
      await expectFounded(server.url, log.topic)
      await vi.waitFor(() => run('backup', keep, backup), PATIENCE)
      await server.close()
      await expect(run('backup', keep, backup, ...data)).rejects.toThrow('is not empty')
      await run('backup', backup, restored)
      await expectLog({ keep: restored }, log)
      await run('delete', keep, '--id', log.topic, ...data)
      expect(await run('list', keep, ...data)).toBe('')
      await expectLog({ keep: backup }, log)
      expect(warnings).not.toHaveBeenCalled()
    },
  )

  test.each(['files', 'databases'] as const)('with %s: a gateway, beside a signaling server', async (kind) => {
    const data = await foreignFolder(kind)
    const server = await serve({ data, firstStart: true })
    const topic = await found(server.url)
    const command = start(['gateway', ...LISTEN, '--data', data])
    await writeNode(command)
    await Promise.all([kill(command), server.close()])
    await expectNode(data)
    await expectFounded((await serve({ data })).url, topic)
  })

  test('with tasks that have files: a keeper, tabkeeper work and a gateway, until the files are collected', async () => {
    const [ofKeeper, ofWorker, ofGateway] = [
      await foreignFolder('files'),
      await foreignFolder('databases'),
      await foreignFolder('files'),
    ]
    const filesIn = (data: string): string[] => {
      const path = join(data, 'tabkeeper-replica', 'files')
      return existsSync(path) ? readdirSync(path) : []
    }
    const shared = await group()
    const first = await device({ ...shared, create: 'always' }, { data: ofKeeper })
    const ensemble = { name: 'home', secret: shared.secret, signal: shared.signaling }
    closedLater(await Gateway.start({ listen, data: ofGateway, ensemble }))
    const env = { TABKEEPER_LINK: await first.invitation(), NODE_OPTIONS: '--import tsx' }
    const work = () =>
      start(['work', fileURLToPath(HANDLERS), '--slots', '1', '--queue', 'q', '--data', ofWorker], { env })
    // The second copy of the input goes to the gateway, because no other device has joined yet.
    const task = await first.queue('q').add('copy', new Blob([randomBytes(100_000)]))
    await expect.poll(() => filesIn(ofGateway)).not.toEqual([])
    const worker = work()
    await task.result()
    for (const data of [ofKeeper, ofWorker]) await expect.poll(() => filesIn(data)).not.toEqual([])
    worker.kill('SIGTERM')
    await worker.exit
    await first.close()

    const second = await device(shared, { data: ofKeeper })
    await second.queue('q').delete()
    work()
    for (const data of [ofKeeper, ofWorker, ofGateway]) await expect.poll(() => filesIn(data), PATIENCE).toEqual([])
  }, 240_000)
})

/** Reopens and compacts a database, so that its keys move from the write-ahead log to a table. */
async function compact(path: string): Promise<void> {
  const db = new ClassicLevel(path)
  await db.open()
  await db.compactRange('!', '~')
  await db.close()
}

const WHOLE_LOG = { topic: TOPICS.whole, block: Buffer.concat(BLOCKS) }

/** Writes the files of a recording into a new folder, and sets the clock to its time. */
function recorded(release: string, scene: string, top = folder()): string {
  setClockTo(restoreFolder(release, scene, top))
  return top
}

async function expectRecordedNodes({ address }: Gateway): Promise<void> {
  const client = await connected(overTcp(address.port))
  await client.sync('/')
  expect((await client.getData('/kept')).data).toHaveLength(50_000)
  expect((await client.getChildren('/kept')).children).toHaveLength(50)
  await client.setData('/kept/n49', 'still writable')
  await client.close()
}

async function expectRecordedGateway(data: string): Promise<void> {
  const gateway = closedLater(await Gateway.start({ listen, data }))
  await expectRecordedNodes(gateway)
  await gateway.close()
}

describe('a recorded folder opens whole, where it is', () => {
  /** Runs `check` on a copy of the folder as it is, and on the folder after a compaction. */
  async function inBothStates(top: string, databases: string[], check: (path: string) => Promise<void>): Promise<void> {
    const warnings = captureWarnings()
    const copy = folder()
    writeForeign(top, ['notes.txt'])
    cpSync(top, copy, { recursive: true })
    for (const name of databases) await compact(join(top, name))
    // Since 0.7, a new store has a marker, and may be in a subfolder. Opening must add neither.
    const ownEntries = (path: string): string[] =>
      readdirSync(path, { recursive: true, encoding: 'utf8' }).filter((name) =>
        /(tabkeeper-|\.saved-)[^/]*$/.test(name),
      )
    for (const path of [copy, top]) {
      const before = ownEntries(path)
      await check(path)
      expect(ownEntries(path)).toEqual(before)
    }
    expect(warnings).not.toHaveBeenCalled()
  }

  test.each(recordedSince('0.1'))('of a gateway of %s', async (release) => {
    await inBothStates(recorded(release, 'gateway'), [''], expectRecordedGateway)
  })

  test.each(recordedSince('0.1'))('of two gateways of %s that form an ensemble', async (release) => {
    const top = await openedInPlace(recorded(release, 'two-gateways'))
    const ensemble = { name: 'home', secret: SECRET, signal: [(await serve({})).url] }
    const starts = ['first', 'second'].map((name) => Gateway.start({ listen, data: join(top, name), ensemble }))
    for (const gateway of await Promise.all(starts.map((start) => start.then(closedLater))))
      await expectRecordedNodes(gateway)
  })

  test.each(recordedSince('0.2'))('of signal --data of %s', async (release) => {
    await inBothStates(recorded(release, 'signal-data'), [''], async (data) =>
      expectFounded((await serve({ data })).url, TOPICS.whole),
    )
  })

  test.each(recordedSince('0.3'))('of signal --keep of %s', async (release) => {
    await inBothStates(recorded(release, 'signal-keep'), ['logs', 'founded'], (keep) => expectLog({ keep }, WHOLE_LOG))
  })

  test.each(recordedSince('0.3'))('with a log of %s whose ensemble has no name', async (release) => {
    const { url } = await serve({ keep: recorded(release, 'signal-keep') })
    expect(await (await Client.log(url, hex(), TOPICS.unnamed)).read()).toEqual([blockOf(0)])
  })

  // Later servers know where a record ends, and discard an incomplete one.
  test('with a log of 0.3 that ends in half a record, which only a page can recognize', async () => {
    const { url } = await serve({ keep: recorded('0.3', 'signal-keep') })
    expect(await (await Client.log(url, TOPICS.cut)).read()).toEqual(BLOCKS.slice(0, 3))
  })

  // Windows allows no carriage return in a name.
  test.skipIf(process.platform === 'win32')('of 0.4, which took a mistyped name for that of a folder', async () => {
    const keep = recorded('0.4', 'signal-keep', join(folder(), 'kept\r'))
    const notice = vi.fn()
    await expectLog({ keep, notice }, WHOLE_LOG)
    expect(notice).toHaveBeenCalledWith(expect.stringContaining('looks mistyped'))
  })

  test.each(recordedSince('0.4'))('of a backup of %s', async (release) => {
    await inBothStates(recorded(release, 'signal-backup'), ['logs', 'founded'], (keep) =>
      expectLog({ keep }, WHOLE_LOG),
    )
  })

  test.each(recordedSince('0.3'))('that a gateway and a signaling server of %s share', async (release) => {
    await inBothStates(
      recorded(release, 'signal-and-gateway'),
      ['', 'logs'],
      async (path) => void (await Promise.all([expectRecordedGateway(path), expectLog({ keep: path }, WHOLE_LOG)])),
    )
  })
})
