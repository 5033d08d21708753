// Measures how much more this site may store. Chromium reports its true usage, but a fictitious
// quota, to prevent fingerprinting. So only an allocation proves that there is room.
import { swallow } from '../base/debug.ts'
import { isChromium } from '../base/engine.ts'
import { keepReachable } from '../base/keep-reachable.ts'
import { lockRequests } from './lock-requests.ts'
import { waitForLock } from './locks.ts'

const PROBE_FOLDER = 'tabkeeper-space'
/**
 * An allocation proves the quota for so many times its own duration, within the bounds below, which
 * are milliseconds. A private window keeps its files in memory, where allocating is slow.
 */
const PROVEN_FACTOR = 500
const PROVEN_MS_MIN = 10_000
const PROVEN_MS_MAX = 300_000
/** A measurement gives up after this many milliseconds, because a frozen tab may hold its lock. */
const ANSWER_MS = 3000
/** The first allocation exceeds what is wanted by the site's usage, within these bounds in bytes. */
const AHEAD_MIN = 16_000_000
const AHEAD_MAX = 64_000_000
/** After a refusal, the next allocation has this fraction of the size. */
const STEP = 0.8
/** Less than this many bytes counts as no room. */
const SMALLEST = 250_000

/**
 * True if the browser has refused a write for lack of space. A worker reports that only as text.
 */
export const isOutOfSpace = (error: unknown): boolean => String(error).includes('QuotaExceededError')

/** Resolves with `{}` if the browser reports nothing. WebKitGTK has no `navigator.storage`. */
export const estimate = async (): Promise<StorageEstimate> =>
  (await globalThis.navigator?.storage?.estimate().catch(swallow())) ?? {}

/**
 * Resolves with the bytes that this site stores, or with 0 if the browser reports nothing. It waits
 * for a running measurement, whose allocation the browser would count too.
 */
export function siteUsage(): Promise<number> {
  const read = async (): Promise<number> => (await estimate()).usage ?? 0
  if (!isChromium()) return read()
  return navigator.locks.request(PROBE_FOLDER, { signal: AbortSignal.timeout(ANSWER_MS) }, read).catch(read)
}

const clamp = (value: number, min: number, max: number): number => Math.min(max, Math.max(min, value))

/** A lower bound of the quota in bytes, and until when it holds. */
let proven = { quota: 0, until: 0 }
/** True after a measurement has given up. The next one then takes the lock from its holder. */
let wasBlocked = false

/**
 * Resolves with a lower bound of the free bytes. It is `wanted` or more if so many are free, and 0
 * may stand for anything below `least`. In other engines, and where files cannot be written, the
 * reported quota decides. This never rejects.
 */
export function freeSpace(wanted: number, least: number = SMALLEST): Promise<number> {
  let reported = Number.POSITIVE_INFINITY
  const measure = async (): Promise<number> => {
    const { usage = 0, quota = reported } = await estimate()
    reported = Math.max(0, quota - usage)
    const known = performance.now() < proven.until ? Math.min(reported, proven.quota - usage) : 0
    if (known >= wanted) return known
    if (!isChromium()) return reported
    // The lock keeps one tab's allocation out of another tab's measurement.
    const { signal } = lockRequests
    signal.throwIfAborted()
    return navigator.locks.request(PROBE_FOLDER, wasBlocked ? { steal: true } : { signal }, () => {
      wasBlocked = false
      return allocate(wanted, least)
    })
  }
  return new Promise((resolve) => {
    const timer = setTimeout(() => {
      wasBlocked = true
      resolve(reported)
    }, ANSWER_MS)
    measure()
      .then(resolve, () => resolve(reported))
      .finally(() => clearTimeout(timer))
  })
}

export const hasRoom = async (bytes: number): Promise<boolean> => (await freeSpace(bytes, bytes)) >= bytes

/**
 * Calls the idempotent `write`, and repeats it once if it finds no space. A measurement may have
 * taken the space, in another tab or before the browser was killed. So the second call waits for a
 * running measurement, for `ANSWER_MS` at most, and deletes the allocation.
 */
export async function despiteMeasurement<T>(write: () => Promise<T>): Promise<T> {
  try {
    return await write()
  } catch (error) {
    if (!isChromium() || !isOutOfSpace(error)) throw error
  }
  const lock = await waitForLock(navigator.locks, PROBE_FOLDER, AbortSignal.timeout(ANSWER_MS)).catch(swallow())
  await removeProbe().catch(swallow())
  return write().finally(() => lock?.release())
}

/** Deletes the allocation, which stays if the browser is killed during a measurement. */
async function removeProbe(): Promise<void> {
  const root = await navigator.storage.getDirectory()
  await root.removeEntry(PROBE_FOLDER, { recursive: true }).catch(swallow())
}

/**
 * Allocates ever smaller files, and returns the first size that fits. That writes nothing to disk,
 * and unlike IndexedDB it frees the space instantly. The first file is larger than wanted, so that
 * the next measurements need none.
 */
async function allocate(wanted: number, least: number): Promise<number> {
  await removeProbe()
  const { usage = 0, quota = Number.POSITIVE_INFINITY } = await estimate()
  const root = await navigator.storage.getDirectory()
  proven = { quota: 0, until: 0 }
  try {
    for (
      let bytes = Math.min(quota - usage, wanted + clamp(usage, AHEAD_MIN, AHEAD_MAX));
      bytes >= least;
      bytes = bytes > wanted ? wanted : bytes * STEP
    ) {
      try {
        const folder = await root.getDirectoryHandle(PROBE_FOLDER, { create: true })
        const file = await folder.getFileHandle('probe', { create: true })
        const stream = await keepReachable(file, () => file.createWritable())
        const began = performance.now()
        await stream.truncate(Math.ceil(bytes)).finally(() => stream.abort().catch(swallow()))
        const lasts = clamp(PROVEN_FACTOR * (performance.now() - began), PROVEN_MS_MIN, PROVEN_MS_MAX)
        proven = { quota: usage + bytes, until: began + lasts }
        return bytes
      } catch (error) {
        if (!isOutOfSpace(error)) throw error
      }
    }
    return 0
  } finally {
    await removeProbe()
  }
}
