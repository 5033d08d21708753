import 'fake-indexeddb/auto'
import { afterEach, expect, it, vi } from 'vitest'
import { makeZxid } from '../../../src/base/zxid.ts'
import type { Entry } from '../../../src/zab/entry.ts'
import { browser } from './browser.ts'
import { MemoryLocks } from './locks.ts'

const CHUNKS = [Uint8Array.of(1), Uint8Array.of(2)]

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllGlobals()
})

/** Forks a log in Chromium, which refuses the snapshot's chunk `refused` so many times. */
async function fork(refused: number, times: number) {
  const here = browser()
  const parent = await here.claim()
  await parent.release()
  vi.stubGlobal('navigator', { userAgent: 'Chrome/140', locks: new MemoryLocks() })
  const { put } = IDBObjectStore.prototype
  let left = times
  vi.spyOn(IDBObjectStore.prototype, 'put').mockImplementation(function (this: IDBObjectStore, value, key) {
    if (this.name === 'snapshot' && (key as number[])[2] === refused && left-- > 0)
      throw new DOMException('The disk is full.', 'QuotaExceededError')
    return put.call(this, value, key)
  })
  return here.claim({
    ensemble: parent.recovered.ensemble,
    fork: ({ entries }) => ({
      epoch: 2,
      from: makeZxid(0, 2),
      base: makeZxid(2, 2),
      config: entries[0] as Entry,
      // Like a tree's chunks, these can be iterated only once.
      snapshot: CHUNKS.values(),
    }),
  })
}

it.each([0, 1])('a fork has its whole snapshot although chunk %i first found no space', async (refused) => {
  expect((await fork(refused, 1)).recovered.snapshot).toEqual(CHUNKS)
})

it.each([0, 1])('a fork fails if chunk %i never finds space', async (refused) => {
  await expect(fork(refused, Number.POSITIVE_INFINITY)).rejects.toThrow('QuotaExceededError')
})
