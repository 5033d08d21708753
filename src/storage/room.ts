// Measures how much more this site may store. Chromium reports its true usage, but a fictitious
// quota, to prevent fingerprinting. So only an allocation proves that there is room.
import { swallow } from '../base/debug.ts'
import { isChromium } from '../base/engine.ts'
import { keepReachable } from '../base/keep-reachable.ts'
import { answered } from './answered.ts'
import { stealLock, waitForLock } from './locks.ts'

const PROBE_FOLDER = 'tabkeeper-space'
/**
 * An allocation proves the quota for so many times its own duration, within the bounds below, which
 * are milliseconds. A private window keeps its files in memory, where allocating is slow.
 */
const PROVEN_FACTOR = 500
const PROVEN_MS_MIN = 10_000
const PROVEN_MS_MAX = 300_000
/**
 * The longest wait for one allocation, and for its lock, in milliseconds. A frozen tab may hold
 * that lock. A whole measurement has no limit, because it would expire on a slow device.
 */
const ANSWER_MS = 3000
/** The first allocation exceeds what is wanted by the site's usage, within these bounds in bytes. */
const AHEAD_MIN = 16_000_000
const AHEAD_MAX = 64_000_000
/** Where space is limited, a measurement finds at least this fraction of it. */
const PRECISION = 0.8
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
 * for a running measurement's allocation, which the browser would count too.
 */
export function siteUsage(): Promise<number> {
  const read = async (): Promise<number> => (await estimate()).usage ?? 0
  if (!isChromium()) return read()
  return navigator.locks.request(PROBE_FOLDER, { signal: AbortSignal.timeout(ANSWER_MS) }, read).catch(read)
}

const clamp = (value: number, min: number, max: number): number => Math.min(max, Math.max(min, value))

/** A lower bound of the quota in bytes, and until when it holds. */
let proven = { quota: 0, until: 0 }
/** An upper bound of the quota in bytes, from the allocations that were refused. */
let ceiling = Number.POSITIVE_INFINITY

/**
 * Resolves with a lower bound of the free bytes. It is `wanted` or more if so many are free, and 0
 * may stand for anything below `least`. In other engines the reported quota decides. If allocating
 * fails twice, the result is a guess from that quota and earlier refusals. This never rejects.
 */
export function freeSpace(wanted: number, least: number = SMALLEST): Promise<number> {
  let guess = Number.POSITIVE_INFINITY
  const measure = async (): Promise<number> => {
    const { usage = 0, quota = Number.POSITIVE_INFINITY } = await answered(estimate(), ANSWER_MS)
    const reported = Math.max(0, quota - usage)
    guess = clamp(PRECISION * (ceiling - usage), 0, reported)
    const known = performance.now() < proven.until ? Math.min(reported, proven.quota - usage) : 0
    if (known >= wanted) return known
    if (!isChromium()) return reported
    proven = { quota: 0, until: 0 }
    // The first file is larger than wanted, so that the next measurements need none.
    const ahead = clamp(usage, AHEAD_MIN, AHEAD_MAX)
    return (await probe(wanted + ahead)) || (await probe(wanted)) || bisect(least, wanted)
  }
  // The first attempt also fails if this tab is stopped meanwhile, or another one steals the lock.
  return measure()
    .catch(measure)
    .catch((error: unknown) => swallow(guess)(error))
}

export const hasRoom = async (bytes: number): Promise<boolean> => (await freeSpace(bytes, bytes)) >= bytes

/**
 * Calls the idempotent `write`, and repeats it once if it finds no space. A measurement may have
 * taken the space, in another tab or before the browser was killed. So the second call waits for a
 * running allocation, for `ANSWER_MS` at most, and deletes it.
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

/** Resolves with the largest size that is found to fit, or with 0. `refused` bytes do not fit. */
async function bisect(least: number, refused: number): Promise<number> {
  let free = 0
  let low = least * PRECISION
  let high = refused
  while (low < high * PRECISION) {
    const bytes = Math.sqrt(low * high)
    const allocated = await probe(bytes)
    if (allocated > 0) low = bytes
    else high = bytes
    free = Math.max(free, allocated)
  }
  return free
}

/**
 * Resolves with the bytes that could be allocated, or with 0. A lock keeps one tab's allocation out
 * of another's. It is held for only one allocation, so that healthy tabs rarely wait long enough to
 * steal it. Rejects if it is stolen, because the result may then be false.
 */
async function probe(size: number): Promise<number> {
  const { locks } = navigator
  const lock = await waitForLock(locks, PROBE_FOLDER, AbortSignal.timeout(ANSWER_MS)).catch(() =>
    stealLock(locks, PROBE_FOLDER),
  )
  const allocation = new Promise<Allocation>((resolve, reject) => {
    void lock.stolen?.then(() => reject(new Error('another measurement has stolen the lock')))
    allocate(size).then(resolve, reject).finally(lock.release)
  })
  // A late result is remembered too, so that a very slow allocation need not be repeated.
  return answered(allocation.then(remember), ANSWER_MS)
}

interface Allocation {
  /** The site's usage before the allocation, in bytes. */
  readonly usage: number
  readonly bytes: number
  /** How long the allocation took, in milliseconds. Null if the browser has refused it. */
  readonly ms: number | null
}

/** Updates the bounds of the quota. Returns the allocated bytes, or 0 after a refusal. */
function remember({ usage, bytes, ms }: Allocation): number {
  const quota = usage + bytes
  if (ms === null) {
    ceiling = Math.min(ceiling, quota)
    return 0
  }
  proven = { quota, until: performance.now() + clamp(PROVEN_FACTOR * ms, PROVEN_MS_MIN, PROVEN_MS_MAX) }
  if (quota >= ceiling) ceiling = Number.POSITIVE_INFINITY
  return bytes
}

/**
 * Allocates a file of this size, or of the reported free space if that is less. That writes nothing
 * to disk, and unlike IndexedDB it frees the space instantly.
 */
async function allocate(size: number): Promise<Allocation> {
  await removeProbe()
  const { usage = 0, quota = Number.POSITIVE_INFINITY } = await estimate()
  const bytes = clamp(quota - usage, 0, size)
  try {
    const root = await navigator.storage.getDirectory()
    const folder = await root.getDirectoryHandle(PROBE_FOLDER, { create: true })
    const file = await folder.getFileHandle('probe', { create: true })
    const stream = await keepReachable(file, () => file.createWritable())
    const began = performance.now()
    await stream.truncate(Math.ceil(bytes)).finally(() => stream.abort().catch(swallow()))
    return { usage, bytes, ms: performance.now() - began }
  } catch (error) {
    if (!isOutOfSpace(error)) throw error
    return { usage, bytes, ms: null }
  } finally {
    await removeProbe()
  }
}
