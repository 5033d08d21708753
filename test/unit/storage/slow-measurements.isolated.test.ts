// Chromium reports 10 GB of free space on any disk. A measurement that is slow or disturbed must
// not return that figure, or the replica would admit writes until its log cannot be opened again.
import { setImmediate as nextTask } from 'node:timers/promises'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { wait } from '../../../src/base/wait.ts'

vi.mock('../../../src/base/engine.ts', () => ({ isChromium: () => true }))

const { locks } = navigator
const WANTED = 130e6
const FREE = 6e6

/** A site's storage, as Chromium shows it. */
class Disk {
  usage = 34e6
  quota = this.usage + FREE
  /** How long each allocation takes, in milliseconds. */
  delay = 0
  /** What the next allocations do first. */
  faults: (() => Promise<unknown>)[] = []
  allocations = 0
  /** The bytes of the allocations that are running. */
  #held = 0

  readonly estimate = async () => ({ usage: this.usage + this.#held, quota: this.usage + 10e9 })

  readonly getDirectory = async () => {
    const file = { createWritable: async () => ({ truncate: this.#allocate, abort: async () => {} }) }
    return { removeEntry: async () => {}, getDirectoryHandle: async () => ({ getFileHandle: async () => file }) }
  }

  readonly #allocate = async (bytes: number): Promise<void> => {
    this.allocations++
    await this.faults.shift()?.()
    const fits = this.usage + this.#held + bytes <= this.quota
    if (fits) this.#held += bytes
    await wait(this.delay)
    if (!fits) throw new DOMException('', 'QuotaExceededError')
    this.#held -= bytes
  }
}

const silence = (): Promise<never> => new Promise(() => {})
const nothing = async (): Promise<void> => {}
const removal = (): Promise<never> => Promise.reject(new DOMException('', 'NotFoundError'))

let disk: Disk
beforeEach(() => {
  disk = new Disk()
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  vi.spyOn(AbortSignal, 'timeout').mockImplementation((ms) => {
    const controller = new AbortController()
    setTimeout(() => controller.abort(), ms)
    return controller.signal
  })
  vi.stubGlobal('navigator', { storage: disk, locks })
})
afterEach(() => {
  vi.useRealTimers()
  vi.restoreAllMocks()
  vi.unstubAllGlobals()
})

/** Returns the `freeSpace` of a new tab. */
async function newTab(): Promise<(wanted: number) => Promise<number>> {
  vi.resetModules()
  return (await import('../../../src/storage/room.ts')).freeSpace
}

/** Advances the time until `work` has settled. Node grants its Web Locks in real time. */
async function finished<T>(work: Promise<T>): Promise<T> {
  const pending = Symbol()
  while ((await Promise.race([work, nextTask(pending)])) === pending) await vi.advanceTimersByTimeAsync(10)
  return work
}

function expectCloseBelow(measured: number, free: number): void {
  expect(measured).toBeLessThanOrEqual(free)
  expect(measured).toBeGreaterThanOrEqual(0.8 * free)
}

test.each([0.32e6, 1e6, 6e6, 33e6, 129e6])('%d free bytes are found with seven allocations', async (free) => {
  disk.quota = disk.usage + free
  expectCloseBelow(await finished((await newTab())(WANTED)), free)
  expect(disk.allocations).toBeLessThanOrEqual(7)
})

test('a disk without space has no free bytes', async () => {
  disk.quota = disk.usage + 100_000
  expect(await finished((await newTab())(WANTED))).toBe(0)
})

test('three tabs of a slow device measure together', async () => {
  disk.delay = 700
  const tabs = [await newTab(), await newTab(), await newTab()]
  for (const free of await finished(Promise.all(tabs.map((freeSpace) => freeSpace(WANTED)))))
    expectCloseBelow(free, FREE)
})

test.each([
  [6, 1000],
  [2, 4000],
  [3, 7000],
])('%d tabs measure together although each allocation takes %d ms', async (count, delay) => {
  disk.delay = delay
  const tabs = []
  while (tabs.length < count) tabs.push(await newTab())
  for (const free of await finished(Promise.all(tabs.map((freeSpace) => freeSpace(WANTED)))))
    expectCloseBelow(free, FREE)
})

test('the measurements of one slow tab do not disturb each other', async () => {
  disk.delay = 4000
  const freeSpace = await newTab()
  for (const free of await finished(Promise.all([freeSpace(WANTED), freeSpace(WANTED), freeSpace(WANTED)])))
    expectCloseBelow(free, FREE)
})

test('a new tab finds the free space although each allocation takes seven seconds', async () => {
  disk.delay = 7000
  expectCloseBelow(await finished((await newTab())(WANTED)), FREE)
})

test('data that is stored during a measurement is subtracted', async () => {
  const store = async (): Promise<void> => {
    disk.usage += 4e6
  }
  // The third allocation is the only one that fits.
  disk.faults = [nothing, nothing, nothing, store]
  expect(await finished((await newTab())(WANTED))).toBeLessThanOrEqual(FREE - 4e6)
})

test('a quota that has shrunk is no longer taken as proven', async () => {
  const freeSpace = await newTab()
  await finished(freeSpace(WANTED))
  disk.quota = disk.usage + 100_000
  expect(await finished(freeSpace(WANTED))).toBe(0)
  expect(await finished(freeSpace(200_000))).toBe(0)
})

test('a frozen tab that holds the lock does not prevent a measurement', async () => {
  const freeSpace = await newTab()
  const frozen = locks.request('tabkeeper-space', silence).catch(() => 'stolen')
  expectCloseBelow(await finished(freeSpace(WANTED)), FREE)
  expect(await frozen).toBe('stolen')
})

test('each frozen tab that holds the lock or waits for it delays a measurement only briefly', async () => {
  const freeSpace = await newTab()
  const frozen = [1, 2].map(() => locks.request('tabkeeper-space', silence).catch(() => 'stolen'))
  const began = performance.now()
  expectCloseBelow(await finished(freeSpace(WANTED)), FREE)
  expect(performance.now() - began).toBeLessThan(20_000)
  expect(await Promise.all(frozen)).toEqual(['stolen', 'stolen'])
})

test.each([
  ['its tab is stopped meanwhile', silence],
  ['another tab deletes its file', removal],
])('a measurement is repeated if %s', async (_, fault) => {
  disk.faults = [fault]
  expectCloseBelow(await finished((await newTab())(WANTED)), FREE)
})

test('a refusal does not count if another tab has stolen the lock and allocated', async () => {
  disk.quota = disk.usage + 200e6
  const thief = (): Promise<void> =>
    new Promise((allocated) => {
      void locks.request('tabkeeper-space', { steal: true }, async () => {
        disk.quota -= 150e6
        await wait(100)
        allocated()
        await wait(100)
        disk.quota += 150e6
      })
    })
  // The first allocation is too large in any case.
  disk.faults = [nothing, thief]
  expect(await finished((await newTab())(180e6))).toBe(180e6)
})

test("another tab's allocation that ends meanwhile does not prove a larger quota", async () => {
  disk.quota = disk.usage + 100e6
  disk.usage += 60e6
  const release = async (): Promise<void> => {
    disk.usage -= 60e6
  }
  disk.faults = [release]
  const freeSpace = await newTab()
  await finished(freeSpace(30e6))
  expect(await finished(freeSpace(WANTED))).toBeLessThanOrEqual(100e6)
})

test.each([
  ['first', [silence, removal]],
  ['second', [nothing, removal, nothing, removal]],
])('if measuring fails twice at its %s allocation, the quota that was found earlier applies', async (_, faults) => {
  const freeSpace = await newTab()
  const before = await finished(freeSpace(WANTED))
  disk.usage += 2e6
  disk.faults = faults
  expect(await finished(freeSpace(WANTED))).toBeCloseTo(before - 2e6)
})

test('if measuring fails twice in a new tab that has seen a refusal, nothing counts as free', async () => {
  disk.faults = [nothing, removal, nothing, removal]
  expect(await finished((await newTab())(36e6))).toBe(0)
})

test('a quota that has grown is still known to be limited', async () => {
  const freeSpace = await newTab()
  await finished(freeSpace(WANTED))
  disk.quota = disk.usage + 150e6
  await finished(freeSpace(WANTED))
  await vi.advanceTimersByTimeAsync(600_000)
  disk.faults = [silence, silence]
  expectCloseBelow(await finished(freeSpace(WANTED)), 150e6)
})

test('if the browser stops reporting the usage, the space that was found earlier applies', async () => {
  const freeSpace = await newTab()
  await finished(freeSpace(WANTED))
  vi.spyOn(disk, 'estimate').mockImplementation(silence)
  expectCloseBelow(await finished(freeSpace(WANTED)), FREE)
})

test('if measuring fails repeatedly on an ample disk, nothing is refused, although it was full before', async () => {
  const freeSpace = await newTab()
  await finished(freeSpace(WANTED))
  disk.quota = 5e9
  expect(await finished(freeSpace(WANTED))).toBeGreaterThanOrEqual(WANTED)
  await vi.advanceTimersByTimeAsync(600_000)
  disk.faults = [silence, silence]
  expect(await finished(freeSpace(WANTED))).toBeGreaterThanOrEqual(WANTED)
})
