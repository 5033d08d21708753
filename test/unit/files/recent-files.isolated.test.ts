import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { LIMITS } from '../../../src/base/limits.ts'
import { copyIntoStore } from '../../../src/files/copy-into-store.ts'
import { pieceCount } from '../../../src/files/pieces.ts'
import { RECENT_BYTES_MAX, RECENT_FOR, withRecentFiles } from '../../../src/files/recent-files.ts'
import { type FileStore, type FindPurpose, idsOf, noRoom } from '../../../src/files/store.ts'
import { cases, fc } from '../../fixtures/fast-check.ts'
import { contentOf, sha256 } from './content.ts'
import { memoryStore } from './memory-store.ts'
import { fileStoreContract } from './store.contract.ts'

const PIECE = LIMITS.filePieceBytes

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }))
afterEach(() => void vi.useRealTimers())

fileStoreContract('with recent files in memory', async () => {
  const disk = memoryStore()
  return { store: withRecentFiles(disk), again: () => withRecentFiles(disk) }
})

const noPause = async (): Promise<void> => undefined

const write = (store: FileStore, id: string, size: number, seed = 1): Promise<Uint8Array> =>
  copyIntoStore(
    id,
    new Blob([contentOf(size, seed)]),
    store,
    sha256,
    new AbortController().signal,
    () => undefined,
    noPause,
  )

const hashOf = async (bytes: Uint8Array<ArrayBuffer>): Promise<string> => (await sha256(bytes)).join()

/** Returns all that a caller can learn about a file, and then takes its buffer, as a page does. */
async function observe(store: FileStore, id: string, purpose?: FindPurpose): Promise<unknown> {
  const file = await store.find(id, purpose)
  if (file === null) return null
  const pieces: string[] = []
  for (let index = 0; index < pieceCount(file.size); index++) {
    const piece = await file.read(index)
    pieces.push(await hashOf(piece))
    piece.fill(0)
  }
  const blob = await file.blob()
  const bytes = await hashOf(file.bytes ?? new Uint8Array(await blob.arrayBuffer()))
  if (file.bytes) structuredClone(file.bytes, { transfer: [file.bytes.buffer] })
  const content = await hashOf(new Uint8Array(await blob.arrayBuffer()))
  return { size: file.size, digests: file.digests.join(), pieces, bytes, content }
}

function counted() {
  const disk = memoryStore()
  const finds = vi.spyOn(disk, 'find')
  return { disk, store: withRecentFiles(disk), readFromDisk: () => finds.mock.calls.map(([id]) => id) }
}

it('a store with recent files answers like the plain one, and stores the same', async () => {
  const step = fc.record({
    act: fc.constantFrom('write', 'write', 'read', 'read', 'lookup', 'remove', 'wait'),
    id: fc.constantFrom('a', 'b', 'c'),
    size: fc.constantFrom(0, 1, 1000, PIECE, PIECE + 1, 8 * PIECE, 8 * PIECE + 1),
    seed: fc.nat(255),
  })
  const property = fc.property(fc.array(step, { minLength: 6, maxLength: 14 }), async (steps) => {
    const plain = memoryStore(20 * PIECE)
    const disk = memoryStore(20 * PIECE)
    const stores = [plain, withRecentFiles(disk)]
    for (const { act, id, size, seed } of steps) {
      if (act === 'wait') vi.advanceTimersByTime(RECENT_FOR / 2)
      const [expected, actual] = await Promise.all(
        stores.map(async (store) => {
          if (act === 'write' || act === 'remove') await store.remove(id)
          if (act === 'write') return write(store, id, size, seed).catch(String)
          if (act === 'wait') return [await store.list(), await idsOf(store), await store.room()]
          return observe(store, id, act === 'lookup' ? act : undefined)
        }),
      )
      expect(actual).toEqual(expected)
    }
    for (const id of 'abc') expect(await observe(disk, id)).toEqual(await observe(plain, id))
  })
  await fc.assert(property, { numRuns: cases({ ci: 20, nightly: 200 }) })
})

it('the first reader of a new file gets it from memory, and the second from disk', async () => {
  const { store, readFromDisk } = counted()
  await write(store, 'a', PIECE + 1)
  const first = await observe(store, 'a')
  expect(readFromDisk()).toEqual([])
  expect(vi.getTimerCount()).toBe(0)
  expect(await observe(store, 'a')).toEqual(first)
  expect(readFromDisk()).toEqual(['a'])
})

it('a lookup asks the disk, from which another tab may have removed the file', async () => {
  const { disk, store } = counted()
  await write(store, 'a', 10)
  await disk.remove('a')
  expect(await store.find('a', 'lookup')).toBeNull()
})

it('the oldest files leave the memory when it is full, and the others after a while', async () => {
  const { store, readFromDisk } = counted()
  for (const id of 'abcde') await write(store, id, RECENT_BYTES_MAX / 4)
  for (const id of 'abc') await store.find(id)
  expect(readFromDisk()).toEqual(['a'])
  vi.advanceTimersByTime(RECENT_FOR)
  for (const id of 'de') await store.find(id)
  expect(readFromDisk()).toEqual(['a', 'd', 'e'])
})

it('a file is not found before it is on disk, nor if its last write has failed', async () => {
  const disk = memoryStore()
  const finish = async (): Promise<void> => {
    expect(await store.find('a')).toBeNull()
    throw noRoom(0)
  }
  const store = withRecentFiles({ ...disk, draft: async (id, size) => ({ ...(await disk.draft(id, size)), finish }) })
  await expect(write(store, 'a', 10)).rejects.toMatchObject({ code: 'QuotaExceeded' })
  expect(await store.find('a')).toBeNull()
})
