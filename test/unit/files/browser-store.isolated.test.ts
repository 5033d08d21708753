// The store of a page in Chromium, with a folder on disk in place of the origin private file system.
import 'fake-indexeddb/auto'
import { mkdtempSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, it, vi } from 'vitest'
import type { EnsembleId } from '../../../src/base/ids.ts'
import { browserFiles } from '../../../src/files/browser-store.ts'
import { COPIED_MAX } from '../../../src/files/store.ts'
import { serverFolder } from '../../../src/node/gateway/file-folder.ts'
import { contentOf } from './content.ts'

const top = mkdtempSync(join(tmpdir(), 'tabkeeper-browser-store-'))
afterAll(() => rm(top, { recursive: true }))
const folder = serverFolder(top)
let quota = 0
const free = async (): Promise<number> => (await folder.files()).reduce((left, { bytes }) => left - bytes, quota)

vi.mock('../../../src/base/engine.ts', () => ({ isChromium: () => true, isWebKit: () => false }))
vi.mock('../../../src/files/opfs-folder.ts', () => ({
  hasSyncAccess: () => true,
  privateFolder: async () => folder,
  quotaLeft: () => free(),
}))
vi.mock('../../../src/storage/room.ts', () => ({
  freeSpace: () => free(),
  hasRoom: async (bytes: number) => (await free()) >= bytes,
}))

const openStore = (mayBeStopped = false) =>
  browserFiles('0'.repeat(32) as EnsembleId, undefined, { logReserve: () => 1000, mayBeStopped }).store()

it('a large file keeps its place in the folder when it is resumed', async () => {
  const id = 'a'.repeat(32)
  const size = COPIED_MAX + 1
  const store = await openStore()
  quota = 3 * size + 1000
  await (await store.draft(id, size)).close()
  await (await store.draft(id, size)).close()
  expect(await folder.files()).toMatchObject([{ name: id }])
  // Without room for the backup and the logs' growth, the file is stored once.
  quota = 2 * size + 1_000_000
  await (await store.draft(id, size)).close()
  expect(await folder.files()).toEqual([])
})

it('small files go to the folder only on a phone, and only while there is plenty of space', async () => {
  quota = 11_000_000
  await (await (await openStore()).draft('desktop', 1_000_000)).close()
  const store = await openStore(true)
  const ids = ['a', 'b', 'c', 'd']
  for (const id of ids) await (await store.draft(id, 1_000_000)).close()
  expect((await folder.files()).map(({ name }) => name).toSorted()).toEqual(['a', 'b'])
  for (const id of ids) await store.remove(id)
})

it("a file whose space is taken meanwhile leaves the logs' growth and its caller's reserve", async () => {
  quota = 100_000_000
  const draft = await (await openStore()).draft('small', 10, 500)
  await draft.write(0, contentOf(10))
  quota = 10 + 2_000_000 + 1000 + 499
  await expect(draft.finish(new Uint8Array(32))).rejects.toMatchObject({ code: 'QuotaExceeded' })
})

it.each([
  ["the logs' growth", 0],
  ["its caller's reserve", 16_000_000],
])('a phone backs a file up only if the backup leaves %s', async (_, reserve) => {
  const size = 1_000_000
  const inFolder = async (free: number): Promise<number> => {
    quota = free
    const store = await openStore(true)
    await (await store.draft('f0', size, reserve)).close()
    const files = await folder.files()
    await store.remove('f0')
    return files.length
  }
  // A refused backup would make `finish` wait for a minute.
  const needed = 2 * size + reserve + 2_000_000 + 1000
  expect([await inFolder(needed - 1), await inFolder(needed)]).toEqual([0, 1])
})

it('a phone counts the backups that its open drafts have yet to write', async () => {
  quota = 21_100_000
  const store = await openStore(true)
  const ids = ['f1', 'f2']
  const drafts = await Promise.all(ids.map((id) => store.draft(id, 1_000_000, 16_000_000)))
  expect(await folder.files()).toMatchObject([{ name: 'f1' }])
  for (const draft of drafts) await draft.close()
  for (const id of ids) await store.remove(id)
})
