import 'fake-indexeddb/auto'
import fs, { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { forceCloseDatabase } from 'fake-indexeddb'
import { deleteDB, openDB } from 'idb'
import { afterAll, expect, it, onTestFinished, vi } from 'vitest'
import { LIMITS } from '../../../src/base/limits.ts'
import { FolderStore } from '../../../src/files/folder-store.ts'
import { databaseStore } from '../../../src/files/indexeddb-store.ts'
import { noRoom } from '../../../src/files/store.ts'
import { serverFolder } from '../../../src/node/gateway/file-folder.ts'
import { contentOf, digestsOf } from './content.ts'
import { fileStoreContract } from './store.contract.ts'

const top = mkdtempSync(join(tmpdir(), 'tabkeeper-files-'))
afterAll(() => rm(top, { recursive: true }))
let folders = 0
const emptyFolder = (): string => join(top, `f${++folders}`)

fileStoreContract('a folder of a server', async () => {
  const path = emptyFolder()
  return { store: new FolderStore(serverFolder(path)), again: () => new FolderStore(serverFolder(path)) }
})

let databases = 0
fileStoreContract('IndexedDB', async () => {
  const name = `files ${++databases}`
  const room = async () => Number.POSITIVE_INFINITY
  return { store: databaseStore(name, room), again: () => databaseStore(name, room) }
})

it('a database that could not be opened, or that the browser has closed, is opened again', async () => {
  const openings = vi.spyOn(indexedDB, 'open')
  const later = await openDB('again', 2)
  const store = databaseStore('again', async () => Number.POSITIVE_INFINITY)
  await expect(store.list()).rejects.toThrow()
  later.close()
  await deleteDB('again')
  await (await store.draft('a', 0)).finish(new Uint8Array(0))
  await store.remove('a')
  expect(await store.list()).toEqual([])
  forceCloseDatabase(openings.mock.results.at(-1)?.value.result)
  await expect.poll(() => store.list().catch(String)).toEqual([])
})

it('closing a database waits for its running transaction, and refuses the queued ones', async () => {
  const store = databaseStore('closing', async () => Number.POSITIVE_INFINITY)
  await (await store.draft('a', 0)).finish(new Uint8Array(0))
  const events: string[] = []
  const begun = Promise.withResolvers<void>()
  const { transaction, close } = IDBDatabase.prototype
  onTestFinished(() => void Object.assign(IDBDatabase.prototype, { transaction, close }))
  IDBDatabase.prototype.transaction = function (...args) {
    const tx = transaction.apply(this, args)
    tx.addEventListener('complete', () => events.push('complete'))
    begun.resolve()
    return tx
  }
  IDBDatabase.prototype.close = function () {
    events.push('close')
    close.call(this)
  }
  const lists = Promise.allSettled([store.list(), store.list()])
  await begun.promise
  await store.close()
  expect(events).toEqual(['complete', 'close'])
  expect(await lists).toMatchObject([{ value: [{ id: 'a' }] }, { reason: { code: 'Closed' } }])
})

it.each(['a folder', 'IndexedDB'])(
  'a store in %s refuses at once a file without room, and leaves nothing of it',
  async (where) => {
    const room = async () => 3_000_000
    const store =
      where === 'IndexedDB' ? databaseStore('full', room) : new FolderStore({ ...serverFolder(emptyFolder()), room })
    await expect(store.draft('a', 10 * LIMITS.filePieceBytes)).rejects.toMatchObject({
      code: 'QuotaExceeded',
      message: 'This browser has no room for the file: 2.2 MB are missing.',
    })
    expect(await store.list()).toEqual([])
  },
)

it('a quota that has no room even for an empty file is reported as QuotaExceeded', async () => {
  const open = () => Promise.reject(new DOMException('full', 'QuotaExceededError'))
  const store = new FolderStore({ ...serverFolder(emptyFolder()), open })
  await expect(store.draft('a', 10)).rejects.toMatchObject({ code: 'QuotaExceeded' })
})

it('an incomplete file needs room only for its missing pieces', async () => {
  let free = 20 * LIMITS.filePieceBytes
  const folder = serverFolder(emptyFolder())
  const store = new FolderStore({ ...folder, room: async () => free })
  const size = 10 * LIMITS.filePieceBytes
  const bytes = contentOf(size)
  const draft = await store.draft('a', size)
  await draft.write(0, bytes.slice(0, LIMITS.filePieceBytes))
  await draft.close()
  free = LIMITS.filePieceBytes
  const next = await store.draft('a', size)
  await next.finish(await digestsOf(bytes))
  expect((await store.find('a'))?.size).toBe(size)
})

it('a file that is closed during its flush keeps its descriptor until the flush has ended', async () => {
  const { fdatasync } = fs
  const slowDisk = vi.spyOn(fs, 'fdatasync').mockImplementation((fd, done) => {
    void sleep(100).then(() => fdatasync(fd, done))
  })
  onTestFinished(() => slowDisk.mockRestore())
  const file = await serverFolder(emptyFolder()).open('a')
  await expect(Promise.all([file.flush(), file.close()])).resolves.toHaveLength(2)
  expect(slowDisk).toHaveBeenCalledOnce()
})

it('a file that was truncated, or whose last bytes were changed, is not found', async () => {
  const folder = serverFolder(emptyFolder())
  const store = new FolderStore(folder)
  const bytes = contentOf(100)
  const draft = await store.draft('a', 100)
  await draft.write(0, bytes)
  await draft.finish(await digestsOf(bytes))
  const file = await folder.open('a')
  const length = await file.getSize()
  await file.truncate(length - 1)
  expect(await store.find('a')).toBeNull()
  // As long as before, with another last byte.
  await file.write(new Uint8Array(1), { at: length - 1 })
  expect(await store.find('a')).toBeNull()
  await file.close()
})

it.each([
  [0, '.'],
  [-5, '.'],
  [1, ': 1 byte is missing.'],
  [2, ': 2 bytes are missing.'],
])('reports how much space is missing only if that is known: %d', (missing, end) => {
  expect(noRoom(missing)).toMatchObject({
    message: `This browser has no room for the file${end}`,
    cause: { missing: Math.max(0, missing) },
  })
})
