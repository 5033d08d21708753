// Where a store lies in its folder, and what happens to the other files there.
import fs, {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join, relative } from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { FolderStore } from '../../../src/files/folder-store.ts'
import { locateStore, reserveStore } from '../../../src/node/folders/store-folder.ts'
import { serverFolder } from '../../../src/node/gateway/file-folder.ts'
import { Gateway, SignalServer } from '../../../src/node/index.ts'
import { REPLICA } from '../../../src/node/leveldb/own-files.ts'
import { LevelStore } from '../../../src/node/leveldb/store.ts'
import { remoteAdmin } from '../../../src/node/signal/admin-port.ts'
import { KEPT, ServerStores } from '../../../src/node/stores/server-stores.ts'
import { captureWarnings } from '../../fixtures/warnings.ts'
import { contentsOf, foreignFolder, LIKE_A_TASKS_FILE, writeForeign } from './foreign-files.ts'
import { closedLater, device, folder } from './node-devices.ts'

const listen = { host: '127.0.0.1', port: 0 }
const quiet = (): void => undefined

/** Opens the database in a folder, and returns where it lies, relative to that folder. */
async function openedAt(top: string): Promise<string> {
  const store = await LevelStore.open(top)
  await store.close()
  return relative(top, store.directory)
}

describe('the place of a store', () => {
  test('is a missing folder, or an empty and private one, itself, also after other files have appeared there', async () => {
    for (const top of [folder(), join(folder(), 'a', 'b')]) {
      expect(await openedAt(top)).toBe('')
      writeForeign(top, ['notes.txt', 'tabkeeper-replica/notes.txt'])
      expect(await openedAt(top)).toBe('')
    }
  })

  test('is the subfolder if there are other entries, and stays there when they are gone', async () => {
    const top = folder()
    writeForeign(top, ['.keep'])
    expect(await openedAt(top)).toBe('tabkeeper-replica')
    rmSync(join(top, '.keep'))
    expect(await openedAt(top)).toBe('tabkeeper-replica')
  })

  test('is the subfolder if both it and the folder hold a store', async () => {
    const top = folder()
    await openedAt(top)
    await openedAt(join(top, 'tabkeeper-replica'))
    expect(await openedAt(top)).toBe('tabkeeper-replica')
  })

  test("is never another program's folder or file that has the subfolder's name", async () => {
    const [top, other] = [folder(), folder()]
    writeForeign(top, ['tabkeeper-replica/LOG'])
    expect(await openedAt(top)).toBe(join('tabkeeper-replica', 'tabkeeper-replica'))
    writeForeign(other, ['tabkeeper-replica'])
    await expect(openedAt(other)).rejects.toMatchObject({ code: 'StorageFailed' })
    expect(readFileSync(join(other, 'tabkeeper-replica'), 'utf8')).toContain('only copy')
  })

  test.each([0, 1, 2, 3, 4])('stays the same after a crash that has left %i of the first files', async (count) => {
    const warnings = captureWarnings()
    for (const expected of ['', 'tabkeeper-replica']) {
      const top = folder()
      if (expected !== '') writeForeign(top, ['notes.txt'])
      const path = await reserveStore(top, REPLICA)
      for (const name of ['LOG', 'LOCK', 'MANIFEST-000001', '000001.dbtmp'].slice(0, count))
        writeFileSync(join(path, name), '')
      expect(await openedAt(top)).toBe(expected)
    }
    expect(warnings).not.toHaveBeenCalled()
  })

  test('is given up if creation has crashed, and another program has filled the folder since', async () => {
    const top = folder()
    await reserveStore(top, REPLICA)
    writeFileSync(join(top, KEPT.marker), '')
    expect(await locateStore(top, KEPT)).toEqual({ path: top, exists: true })
    writeForeign(top, ['20261231.log', 'logs/20261231.log'])
    const before = contentsOf(top)
    expect(await openedAt(top)).toBe('tabkeeper-replica')
    await (await ServerStores.open({ keep: top }, 'create', quiet)).close()
    expect(contentsOf(top)).toEqual(before)
  })

  test('is the same for programs that start together, so that only one gets the lock', async () => {
    for (let round = 0; round < 20; round++) {
      const top = folder()
      if (round % 2 === 1) writeForeign(top, ['notes.txt'])
      const start = async (_: unknown, i: number): Promise<{ close(): Promise<void> }> => {
        for (let turn = 0; turn < i * round; turn++) await new Promise(setImmediate)
        return round % 4 < 2 ? LevelStore.open(top) : ServerStores.open({ keep: top }, 'create', quiet)
      }
      const outcomes = await Promise.allSettled(Array.from({ length: 4 }, start))
      const opened = outcomes.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []))
      await Promise.all(opened.map((one) => one.close()))
      expect(opened).toHaveLength(1)
    }
  })

  test('is not created by a server that expects it to exist', async () => {
    const top = await foreignFolder('databases')
    await expect(SignalServer.start({ listen, keep: top })).rejects.toThrow(/holds no store.*tabkeeper init/)
    expect(existsSync(join(top, KEPT.subfolder))).toBe(false)
  })
})

test.each(['the gateway', 'the signaling server'])('programs share a folder in which %s was first', async (first) => {
  const warnings = captureWarnings()
  const top = folder()
  const starts = [
    () => Gateway.start({ listen, data: top }),
    () => SignalServer.start({ listen, keep: top, firstStart: true, notice: quiet }),
  ]
  if (first !== 'the gateway') starts.reverse()
  const places = () =>
    Promise.all([REPLICA, KEPT].map(async (kind) => relative(top, (await locateStore(top, kind)).path)))
  for (const _ of ['start', 'restart']) {
    const running = []
    for (const start of starts) running.push(await start())
    await Promise.all(running.map((one) => one.close()))
    expect(await places()).toEqual(first === 'the gateway' ? ['', KEPT.subfolder] : [REPLICA.subfolder, ''])
    starts.reverse()
  }
  expect(warnings).not.toHaveBeenCalled()
})

describe('a store that lies directly in a folder', () => {
  test("warns of files with LevelDB's names, and keeps their content", async () => {
    const warnings = captureWarnings()
    const data = folder()
    await (await Gateway.start({ listen, data })).close()
    const names = ['1.log', '20261231.log', '20261231.ldb', 'LOG.old', 'MANIFEST-1']
    writeForeign(data, [...names, 'notes.txt'])
    for (const _ of [1, 2]) await (await Gateway.start({ listen, data })).close()
    expect(warnings).toHaveBeenCalledOnce()
    for (const name of names) {
      expect(warnings.mock.lastCall?.[0]).toContain(`"${name}"`)
      const saved = readdirSync(data).filter((one) => one.startsWith(`${name}.saved-`))
      expect(saved.map((one) => readFileSync(join(data, one), 'utf8'))).toEqual([`the only copy of ${name}`])
    }
  })

  test("does not write its log to the name of the application's next dated log", async () => {
    captureWarnings()
    const data = folder()
    await (await Gateway.start({ listen, data })).close()
    for (const name of ['20270101.log', '20270102.log', '20270103.log']) {
      expect(readdirSync(data)).not.toContain(name)
      writeForeign(data, [name])
      await (await Gateway.start({ listen, data })).close()
    }
    expect(readdirSync(data).filter((name) => name.includes('.saved-'))).toHaveLength(3)
  })

  test('takes the unfinished files of a crash for its own', async () => {
    const warnings = captureWarnings()
    const top = folder()
    await openedAt(top)
    writeFileSync(join(top, '000008.ldb'), 'half a table')
    writeFileSync(join(top, '000009.log'), new Uint8Array(100))
    await openedAt(top)
    expect(warnings).not.toHaveBeenCalled()
  })

  test('warns of foreign files among those of tasks, and collects only its own', async () => {
    const warnings = captureWarnings()
    const data = folder()
    await (await device({}, { data })).close()
    writeForeign(data, [LIKE_A_TASKS_FILE, 'files/holiday.mp4', 'files/abc/def'])
    const files = join(data, 'files')
    const before = contentsOf(files)
    const store = new FolderStore(serverFolder(files))
    await (await store.draft('aa', 0)).finish(new Uint8Array(0))
    await (await store.draft('bb', 10)).close()
    writeFileSync(join(files, 'cc.tabkeeper-draft'), '')
    expect([...(await store.ids())].sort()).toEqual(['aa', 'bb', 'cc'])
    await store.remove(LIKE_A_TASKS_FILE.slice('files/'.length))

    const queue = (await device({}, { data })).queue('q')
    await (await queue.add('none', new Blob(['starts the collection']))).cancel()
    await expect.poll(() => readdirSync(files).filter((name) => /^(aa|bb|cc)(\.|$)/.test(name))).toEqual([])
    expect(contentsOf(files)).toMatchObject(before)
    expect(warnings.mock.calls.flat()).toEqual([expect.stringMatching(/"holiday.mp4".*left alone/)])
  })

  test('leaves a foreign admin.json alone, and its commands still reach the server', async () => {
    const warnings = captureWarnings()
    const keep = folder()
    await (await SignalServer.start({ listen, keep, firstStart: true })).close()
    writeForeign(keep, ['admin.json'])
    const server = closedLater(await SignalServer.start({ listen, keep }))
    await expect.poll(() => remoteAdmin(keep)).not.toBeNull()
    await server.close()
    expect(readdirSync(keep).filter((name) => name.endsWith('.json'))).toEqual(['admin.json'])
    expect(readFileSync(join(keep, 'admin.json'), 'utf8')).toContain('only copy')
    expect(warnings.mock.calls.flat()).toEqual([expect.stringContaining('"admin.json"')])
  })
})

describe.skipIf(process.platform === 'win32')('modes', () => {
  const OPENERS = {
    'a keeper': (data: string) => device({}, { data }),
    'a gateway': (data: string) => Gateway.start({ listen, data }),
    keep: (keep: string) => SignalServer.start({ listen, keep, firstStart: true, notice: quiet }),
    data: (data: string) => SignalServer.start({ listen, data }),
  }

  test.each(Object.entries(OPENERS))(
    '%s creates a private store in any folder, and warns once if an existing one is readable',
    async (_, start) => {
      const warnings = captureWarnings()
      const [top, shared, readable] = [folder(), folder(), folder()]
      mkdirSync(join(shared, 'other'), { mode: 0o700 })
      for (const path of [shared, readable]) chmodSync(path, 0o755)
      for (const path of [join(top, 'a', 'b'), shared, readable, readable]) await (await start(path)).close()
      for (const path of [top, shared, readable])
        for (const name of readdirSync(path, { recursive: true, encoding: 'utf8' })) {
          const found = statSync(join(path, name))
          if (found.isDirectory()) expect([name, found.mode & 0o777]).toEqual([name, 0o700])
        }
      expect(statSync(readable).mode & 0o777).toBe(0o755)
      expect(readdirSync(readable, { withFileTypes: true }).map((entry) => entry.isDirectory())).toEqual([true])
      expect(warnings).not.toHaveBeenCalled()

      const existing = join(top, 'a', 'b')
      chmodSync(existing, 0o755)
      for (const _ of [1, 2]) await (await start(existing)).close()
      expect(readdirSync(existing)).not.toContain(readdirSync(readable)[0])
      expect(warnings.mock.calls.flat()).toEqual([expect.stringContaining(`can read the folder ${existing}: `)])
    },
  )

  test('a new file is complete only after its folder and the new parents are synced', async () => {
    const top = folder()
    const synced: number[] = []
    const { fsync } = fs
    const spy = vi.spyOn(fs, 'fsync').mockImplementation((fd, done) =>
      fsync(fd, (error) => {
        synced.push(fs.fstatSync(fd).ino)
        done(error)
      }),
    )
    onTestFinished(() => spy.mockRestore())
    const folders = [top, join(top, 'a'), join(top, 'a', 'files')]
    await (await new FolderStore(serverFolder(folders[2] as string)).draft('aa', 0)).finish(new Uint8Array(0))
    expect(synced.sort()).toEqual(folders.map((path) => statSync(path).ino).sort())
  })
})
