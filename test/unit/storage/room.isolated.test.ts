import { afterEach, expect, test, vi } from 'vitest'
import { MemoryLocks } from './locks.ts'

vi.mock('../../../src/base/engine.ts', () => ({ isChromium: () => true }))
afterEach(() => vi.unstubAllGlobals())

/** Measures once a second for a minute, and returns the sizes that were allocated. */
async function allocationsIfOneTakes(ms: number): Promise<number[]> {
  let now = 0
  const sizes: number[] = []
  const truncate = async (bytes: number): Promise<void> => {
    sizes.push(bytes)
    now += ms
  }
  const file = { createWritable: async () => ({ truncate, abort: async () => {} }) }
  const root = { removeEntry: async () => {}, getDirectoryHandle: async () => ({ getFileHandle: async () => file }) }
  vi.resetModules()
  const { hasRoom } = await import('../../../src/storage/room.ts')
  vi.stubGlobal('performance', { now: () => now })
  vi.stubGlobal('navigator', {
    storage: { estimate: async () => ({ usage: 0, quota: 10e9 }), getDirectory: async () => root },
    locks: new MemoryLocks(),
  })
  for (; now < 60_000; now += 1000) expect(await hasRoom(40e6)).toBe(true)
  return sizes
}

test('the quota is proven again every ten seconds where that is cheap', async () => {
  expect(await allocationsIfOneTakes(5)).toHaveLength(6)
})

test('a private window, where allocating fills memory, allocates rarely and little more than is wanted', async () => {
  expect(await allocationsIfOneTakes(300)).toEqual([56e6])
})

test('the space that a change of the secret needs excludes the allocation of a running measurement', async () => {
  let usage = 0
  let lock: Promise<unknown> = Promise.resolve()
  /** Starts the call while a measurement holds its lock and has allocated 900 kB. */
  const duringMeasurement = <T>(call: () => Promise<T>): Promise<T> => {
    usage = 900_000
    lock = new Promise((resolve) => setTimeout(resolve)).then(() => {
      usage = 0
    })
    return call()
  }
  vi.resetModules()
  const { demandSpace, spaceFor } = await import('../../../src/keeper/secret/free-space.ts')
  vi.stubGlobal('navigator', {
    storage: { estimate: async () => ({ usage, quota: 1_000_000 }), getDirectory: () => Promise.reject() },
    locks: { request: (_name: string, _options: unknown, run: (held: object) => unknown) => lock.then(() => run({})) },
  })

  const needs = await duringMeasurement(() => spaceFor({ znodes: 0, dataBytes: 2_000_000 }))
  expect(needs).toEqual({ bytes: 3_500_000, usage: 0 })
  await expect(duringMeasurement(() => demandSpace(needs))).rejects.toThrow('needs 4 MB')
})
