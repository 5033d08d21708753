import 'fake-indexeddb/auto'
import { mkdtempSync, readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { deleteDB } from 'idb'
import { afterAll, afterEach, expect, it, vi } from 'vitest'
import { LIMITS } from '../../../src/base/limits.ts'
import { FolderStore } from '../../../src/files/folder-store.ts'
import { databaseStore } from '../../../src/files/indexeddb-store.ts'
import { type PairParts, type Place, pairedStore } from '../../../src/files/paired-store.ts'
import { pieceCount, pieceSpan } from '../../../src/files/pieces.ts'
import { reserveGuard, reservingDraft } from '../../../src/files/reserving-draft.ts'
import { type Draft, type FileStore, idsOf } from '../../../src/files/store.ts'
import { serverFolder } from '../../../src/node/gateway/file-folder.ts'
import { NAMED_AFTER_MS } from '../../../src/storage/journal-files.ts'
import { contentOf, digestsOf } from './content.ts'
import { fileStoreContract } from './store.contract.ts'

const PIECE = LIMITS.filePieceBytes
const top = mkdtempSync(join(tmpdir(), 'tabkeeper-paired-'))
afterAll(() => rm(top, { recursive: true }))
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
})

const ample = async (): Promise<number> => Number.POSITIVE_INFINITY
let browsers = 0

/** `worker` opens the browser's store in another worker, which writes to the given place. */
function newBrowser() {
  const name = `paired-${++browsers}`
  const database = () => databaseStore(name, ample)
  const folder = () => new FolderStore(serverFolder(join(top, name)))
  const onDisk = async (id: string) => new Blob([readFileSync(join(top, name, id))])
  const worker = (place: Place, parts?: Partial<PairParts>) =>
    pairedStore({ database: database(), folder: folder(), onDisk, placeOf: async () => place, ...parts })
  return { name, database: database(), folder: folder(), worker }
}

async function fill(draft: Draft, size: number): Promise<void> {
  const bytes = contentOf(size)
  try {
    for (let i = 0; i < pieceCount(size); i++) await draft.write(i, bytes.slice(...pieceSpan(size, i)))
    await draft.finish(await digestsOf(bytes))
  } finally {
    await draft.close()
  }
}

const write = async (store: FileStore, id: string, size = 10): Promise<void> => fill(await store.draft(id, size), size)

for (const place of ['database', 'folder', 'both'] as const)
  fileStoreContract(`a pair that writes to ${place}`, async () => {
    const { worker } = newBrowser()
    return { store: worker(place), again: () => worker(place) }
  })

it('a worker finds, counts and removes the files of every place', async () => {
  const { worker, database, folder } = newBrowser()
  const places = ['both', 'database', 'folder'] as const
  const ids = ['0', '1', '2']
  for (const [id, place] of places.entries()) await write(worker(place), `${id}`)
  const store = worker('database')
  expect((await idsOf(store)).toSorted()).toEqual(ids)
  expect(await store.list()).toHaveLength(3)
  for (const id of ids) {
    expect((await store.find(id))?.size).toBe(10)
    await store.remove(id)
  }
  expect([await database.list(), await folder.list()]).toEqual([[], []])
})

it.each(['its writer', 'another tab'])("%s removes a file's second copy once its name is durable", async (who) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const { worker, database } = newBrowser()
  await write(worker('both'), 'a')
  const store = worker('both')
  if (who === 'another tab') {
    vi.clearAllTimers()
    await idsOf(store)
  }
  await vi.advanceTimersByTimeAsync(NAMED_AFTER_MS - 1)
  expect(vi.getTimerCount()).toBe(who === 'its writer' ? 2 : 1)
  expect(await idsOf(database)).toEqual(['a'])
  await vi.advanceTimersByTimeAsync(1)
  vi.useRealTimers()
  await expect.poll(() => idsOf(database)).toEqual([])
  expect((await store.find('a'))?.size).toBe(10)
})

it("the database's copy stays if the one in the folder is incomplete", async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const { database, folder, worker } = newBrowser()
  await (await folder.draft('a', 10)).close()
  await write(database, 'a')
  const lookups = vi.spyOn(folder, 'find')
  const store = worker('both', { folder })
  await idsOf(store)
  await vi.advanceTimersByTimeAsync(NAMED_AFTER_MS)
  expect(await lookups.mock.results[0]?.value).toBeNull()
  expect((await store.find('a'))?.size).toBe(10)
})

it.each([0, 10, 8 * PIECE, 8 * PIECE + 1])('a file of %i bytes is whole after its name was lost', async (size) => {
  const { worker, folder } = newBrowser()
  await write(worker('both'), 'a', size)
  await folder.remove('a')
  const file = await worker('both').find('a')
  expect(file?.digests).toEqual(await digestsOf(contentOf(size)))
  const blob = (await file?.blob()) as Blob
  expect(Buffer.compare(await blob.bytes(), contentOf(size))).toBe(0)
})

it('the backup of a resumed file has the pieces of both attempts', async () => {
  const { worker, folder } = newBrowser()
  const bytes = contentOf(2 * PIECE)
  const first = await worker('both').draft('a', 2 * PIECE)
  await first.write(0, bytes.slice(0, PIECE))
  await first.close()
  const second = await worker('both').draft('a', 2 * PIECE)
  await second.write(1, bytes.slice(PIECE))
  await second.finish(await digestsOf(bytes))
  await folder.remove('a')
  const blob = (await (await worker('both').find('a'))?.blob()) as Blob
  expect(Buffer.compare(await blob.bytes(), bytes)).toBe(0)
})

it("the choice of a place knows the worker's backups until they or their files are removed", async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const placeOf = vi.fn<PairParts['placeOf']>(async () => 'both')
  const store = newBrowser().worker('both', { placeOf })
  await write(store, 'a', 10)
  await write(store, 'b', 20)
  await store.remove('a')
  await write(store, 'c', 40)
  await vi.advanceTimersByTimeAsync(NAMED_AFTER_MS)
  await write(store, 'd', 80)
  expect(placeOf.mock.calls.map(([, , backedUp]) => backedUp)).toEqual([0, 10, 20, 0])
})

it('a file that continues in the database frees the space that it had reserved in the folder', async () => {
  const { worker, folder } = newBrowser()
  await (await folder.draft('a', 10)).close()
  await write(worker('database'), 'a')
  expect(await folder.list()).toEqual([])
})

it('only a write creates the database, and an open store does not block its deletion', async () => {
  const { name, database } = newBrowser()
  const exists = async () => (await indexedDB.databases()).some((one) => one.name === name)
  await Promise.all([database.find('a'), database.list(), idsOf(database), database.remove('a')])
  expect(await exists()).toBe(false)
  await write(database, 'a')
  await deleteDB(name)
  expect([await database.list(), await exists()]).toEqual([[], false])
})

it.each([
  [8, 1],
  [9, 2],
])('a file of %i pieces takes %i strict transactions, and is whole', async (pieces, count) => {
  const { database } = newBrowser()
  const transactions = vi.spyOn(IDBDatabase.prototype, 'transaction')
  await write(database, 'a', pieces * PIECE)
  const writes = transactions.mock.calls.filter(([, mode]) => mode === 'readwrite')
  expect(writes.map(([, , options]) => options?.durability)).toEqual(Array(count).fill('strict'))
  const blob = (await (await database.find('a'))?.blob()) as Blob
  expect(Buffer.compare(await blob.bytes(), contentOf(pieces * PIECE))).toBe(0)
})

it('a file that is removed while it is read is not returned in part', async () => {
  const { database } = newBrowser()
  await write(database, 'a')
  const file = await database.find('a', 'lookup')
  await database.remove('a')
  await expect(file?.blob()).rejects.toMatchObject({ code: 'NoNode' })
  await expect(file?.read(0)).rejects.toMatchObject({ code: 'NoNode' })
})

it('a file whose space is taken meanwhile stops before the reserve, and is never completed', async () => {
  let free = 0
  const guard = reserveGuard(
    async () => free,
    () => 1000,
  )
  const store = databaseStore('guarded', ample, guard)
  const draft = await store.draft('a', 9 * PIECE)
  for (let i = 0; i < 8; i++) await draft.write(i, contentOf(PIECE))
  free = 8 * PIECE + 999
  await expect(draft.write(8, contentOf(PIECE))).rejects.toMatchObject({ code: 'QuotaExceeded' })
  free = Number.POSITIVE_INFINITY
  await expect(draft.finish(new Uint8Array(9 * 32))).rejects.toMatchObject({ code: 'QuotaExceeded' })
  await draft.close()
  expect(await store.list()).toEqual([])
})

it('the space that an open draft has yet to take is not promised to another one', async () => {
  const draft = reservingDraft(
    newBrowser().database,
    async () => 10_000_000,
    () => 0,
  )
  const first = await draft('a', 5_000_000)
  await expect(draft('b', 5_000_000)).rejects.toMatchObject({ code: 'QuotaExceeded' })
  await first.close()
  await expect(draft('b', 5_000_000)).resolves.toMatchObject({ isNew: true })
})

it("the space for a draft's backup is not promised to another file", async () => {
  const draft = reservingDraft(
    newBrowser().worker('both'),
    async () => 10_000_000,
    () => 0,
  )
  const first = await draft('a', 5_000_000)
  await expect(draft('b', 5_000_000)).rejects.toMatchObject({ code: 'QuotaExceeded' })
  await first.close()
})

it('a resumed draft needs room for its missing pieces besides the reserves', async () => {
  const { database } = newBrowser()
  const first = await database.draft('a', 3 * PIECE)
  await first.write(0, contentOf(PIECE))
  await first.close()
  // The logs may grow by 2 MB, and the caller leaves 1,000 bytes.
  let free = 2 * PIECE + 2_000_999
  const draft = reservingDraft(
    database,
    async () => free,
    () => 0,
  )
  await expect(draft('a', 3 * PIECE, 1000)).rejects.toMatchObject({ code: 'QuotaExceeded' })
  free++
  await expect(draft('a', 3 * PIECE, 1000)).resolves.toMatchObject({ isNew: false })
})

it('a file that another tab removes during its draft is not complete', async () => {
  const { database, worker } = newBrowser()
  const draft = await database.draft('a', 9 * PIECE)
  for (let i = 0; i < 9; i++) await draft.write(i, contentOf(PIECE))
  await worker('database').remove('a')
  await expect(draft.finish(new Uint8Array(9 * 32))).rejects.toMatchObject({ code: 'StorageFailed' })
  expect(await database.find('a', 'lookup')).toBeNull()
  await write(database, 'a', 9 * PIECE)
  expect((await database.find('a'))?.size).toBe(9 * PIECE)
})

it.each([0, 1])('a draft does not recreate a database of %i files that a sign-out has deleted', async (files) => {
  const { name, database } = newBrowser()
  if (files > 0) await write(database, 'earlier')
  const finished = await database.draft('a', 10)
  const closed = await database.draft('b', 10)
  await closed.write(0, contentOf(10))
  await deleteDB(name)
  await expect(fill(finished, 10)).rejects.toMatchObject({ code: 'StorageFailed' })
  await closed.close()
  expect(await indexedDB.databases()).not.toContainEqual(expect.objectContaining({ name }))
})

/** Makes the next `count` transactions never end, as when a stopped tab blocks the database. */
function blockTransactions(count: number): void {
  const { addEventListener } = IDBTransaction.prototype
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  vi.spyOn(IDBTransaction.prototype, 'addEventListener').mockImplementation(function (this: IDBTransaction, ...given) {
    // The package `idb` gives its listener this name. The simulated database has listeners too.
    if ((given[1] as () => void).name !== 'complete' || count-- <= 0) addEventListener.apply(this, given)
  })
}

it('a write whose transaction never ends is repeated', async () => {
  const { database } = newBrowser()
  const draft = await database.draft('a', 10)
  await draft.write(0, contentOf(10))
  blockTransactions(1)
  const finished = draft.finish(new Uint8Array(32))
  await vi.advanceTimersByTimeAsync(25_000)
  await finished
  expect((await database.find('a'))?.size).toBe(10)
})

it('a call fails with the reason if the database stays blocked, and later calls work', async () => {
  const { database } = newBrowser()
  await write(database, 'a')
  blockTransactions(3)
  const outcome = idsOf(database).catch((error: unknown) => error)
  await vi.advanceTimersByTimeAsync(75_000)
  expect(await outcome).toMatchObject({ code: 'StorageFailed', message: expect.stringContaining('another tab') })
  expect(await idsOf(database)).toEqual(['a'])
})

it('a file that took until its name is durable gets no backup', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const { worker, database } = newBrowser()
  const draft = await worker('both').draft('slow', 10)
  await vi.advanceTimersByTimeAsync(NAMED_AFTER_MS)
  await fill(draft, 10)
  expect(await idsOf(database)).toEqual([])
})

it.each([
  ['fails', () => Promise.reject(new Error('The disk is full.'))],
  ['is blocked', () => new Promise<void>(() => undefined)],
])('if its backup %s, a file is finished only when its name is durable', async (_, outcome) => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const { worker, database } = newBrowser()
  const asked = Promise.withResolvers<void>()
  vi.spyOn(database, 'backUp').mockImplementation(() => {
    asked.resolve()
    return outcome()
  })
  const finished = vi.fn()
  const writing = write(worker('both', { database }), 'a').then(finished)
  await asked.promise
  await vi.advanceTimersByTimeAsync(NAMED_AFTER_MS - 1)
  expect(finished).not.toHaveBeenCalled()
  expect(await worker('both').find('a', 'lookup')).toBeNull()
  await vi.advanceTimersByTimeAsync(1)
  await writing
})
