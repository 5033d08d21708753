import { describe, expect, it } from 'vitest'
import { LIMITS } from '../../../src/base/limits.ts'
import type { FileStore } from '../../../src/files/store.ts'
import { contentOf, digestsOf } from './content.ts'

const PIECE = LIMITS.filePieceBytes

/**
 * The tests that every FileStore must pass. `make` returns an empty store, and `again` the same one
 * as another worker sees it.
 */
export function fileStoreContract(
  name: string,
  make: () => Promise<{ readonly store: FileStore; again(): FileStore }>,
): void {
  describe(`the FileStore contract: ${name}`, () => {
    const write = async (store: FileStore, id: string, size: number, seed = 1): Promise<void> => {
      const bytes = contentOf(size, seed)
      const draft = await store.draft(id, size)
      for (let at = 0; at < size; at += PIECE) await draft.write(at / PIECE, bytes.slice(at, at + PIECE))
      await draft.finish(await digestsOf(bytes))
      await draft.close()
    }

    it.each([0, 1, PIECE, 2 * PIECE + 5])('returns a file of %i bytes, also to another worker', async (size) => {
      const { store, again } = await make()
      await write(store, 'a', size)
      const bytes = contentOf(size, 1)
      for (const one of [store, again()]) {
        const found = await one.find('a')
        expect(found?.size).toBe(size)
        expect(found?.digests).toEqual(await digestsOf(bytes))
        const content = new Uint8Array((await (await found?.blob())?.arrayBuffer()) ?? new ArrayBuffer(0))
        expect(Buffer.compare(content, bytes)).toBe(0)
        if (size > PIECE) expect(Buffer.compare((await found?.read(2)) ?? EMPTY, bytes.slice(2 * PIECE))).toBe(0)
      }
    })

    it('does not find a file before it is complete, and continues it later', async () => {
      const { store, again } = await make()
      expect(await store.find('a')).toBeNull()
      const size = 3 * PIECE
      const bytes = contentOf(size, 1)
      const draft = await store.draft('a', size)
      await draft.write(2, bytes.slice(2 * PIECE))
      await draft.close()
      expect(await store.find('a')).toBeNull()
      const next = await again().draft('a', size)
      expect(Buffer.compare(await next.read(2), bytes.slice(2 * PIECE))).toBe(0)
      await next.close()
    })

    it('lists the files that use space, and frees it', async () => {
      const { store } = await make()
      await write(store, 'a', 10)
      await write(store, 'b', PIECE)
      const listed = await store.list()
      expect(listed.map(({ id }) => id).sort()).toEqual(['a', 'b'])
      expect(listed.find(({ id }) => id === 'b')?.bytes).toBeGreaterThanOrEqual(PIECE)
      await store.remove('b')
      await store.remove('b')
      expect((await store.list()).map(({ id }) => id)).toEqual(['a'])
      expect(await store.find('b')).toBeNull()
    })

    it('lists the other files while some are removed', async () => {
      const { store, again } = await make()
      const going = Array.from({ length: 30 }, (_, i) => `b${i}`)
      for (const id of ['a', ...going]) await write(store, id, 10)
      const other = again()
      expect(await other.list()).toHaveLength(31)
      const lists = going.map((id) => {
        const listed = other.list()
        return Promise.all([listed, store.remove(id)])
      })
      for (const [listed] of await Promise.all(lists)) {
        expect(listed.map(({ id }) => id)).toContain('a')
        expect(listed.every(({ bytes }) => bytes >= 10)).toBe(true)
      }
    })
  })
}

const EMPTY = new Uint8Array(0)
