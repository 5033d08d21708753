// Measures how much more this site may store. Chromium reports its true usage, but a fictitious
// quota, to prevent fingerprinting. So only an allocation proves that there is room.
import { swallow } from '../base/debug.ts'
import { isChromium } from '../base/engine.ts'
import { keepReachable } from '../base/keep-reachable.ts'
import { answered } from './answered.ts'
import { type HeldLock, stealLock, waitForLock } from './locks.ts'

const PROBE_FOLDER = 'tabkeeper-space'
/**
 * An allocation proves the quota for so many times its own duration, within the bounds below, which
 * are milliseconds. A private window keeps its files in memory, where allocating is slow.
 */
const PROVEN_FACTOR = 500
const PROVEN_MS_MIN = 10_000
const PROVEN_MS_MAX = 300_000
/** How many milliseconds to wait for the usage, or for the lock, which a frozen tab may hold. */
const ANSWER_MS = 3000
/** The limit for one allocation in milliseconds. It is long, so that a slow device can measure. */
const ALLOCATION_MS = 30_000
/** A tab waits for the lock as long as this many of its own allocations take. */
const PATIENCE_FACTOR = 10
/** An allocation fails when the lock has been stolen from it this often. */
const THEFTS_MAX = 5
/** The first allocation exceeds what is wanted by the usage, within these bounds in bytes. */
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

/** A lower bound of the quota in bytes, and until when it spares another allocation. */
let proven = { quota: 0, until: 0 }
/** An upper bound of the quota in bytes, from the last allocation that was refused. */
let ceiling = Number.POSITIVE_INFINITY
/** The site's usage at the last allocation, in bytes. */
let lastUsage = 0
/** How long the last allocation held the lock, in milliseconds. */
let lastDuration = 0

const provenFree = (usage: number): number => Math.max(0, proven.quota - usage)

/**
 * Resolves with a lower bound of the free bytes. It is `wanted` or more if so many are free, and 0
 * may stand for anything below `least`. In other engines the reported quota decides. If measuring
 * fails twice, it decides too, unless an allocation was refused: then only what has been proven
 * counts as free. This never rejects.
 */
export function freeSpace(wanted: number, least: number = SMALLEST): Promise<number> {
  let usage = lastUsage
  let reported = Number.POSITIVE_INFINITY
  const measure = async (): Promise<number> => {
    const figures = await answered(estimate(), ANSWER_MS)
    usage = figures.usage ?? 0
    reported = Math.max(0, (figures.quota ?? Number.POSITIVE_INFINITY) - usage)
    const known = performance.now() < proven.until ? Math.min(reported, provenFree(usage)) : 0
    if (known >= wanted) return known
    if (!isChromium()) return reported
    // The first file is larger than wanted, so that the next measurements need none.
    for (const size of [wanted + clamp(usage, AHEAD_MIN, AHEAD_MAX), wanted]) {
      const { fits, bytes } = await probe(size)
      if (fits) return bytes
    }
    return bisect(least, wanted)
  }
  // The first attempt also fails if this tab is stopped meanwhile.
  return measure()
    .catch(measure)
    .catch(swallow(null))
    .then((free) => free ?? (Number.isFinite(ceiling) ? provenFree(usage) : reported))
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

/** Resolves with the free bytes, or with 0 below `least`. `refused` bytes do not fit. */
async function bisect(least: number, refused: number): Promise<number> {
  let quota = 0
  let free = 0
  let low = least * PRECISION
  let high = refused
  while (low < high * PRECISION) {
    const size = Math.sqrt(low * high)
    const { fits, usage, bytes } = await probe(size)
    if (fits) {
      low = size
      quota = usage + bytes
    } else high = size
    // The site may have stored more since the last allocation that fitted.
    free = Math.max(0, quota - usage)
  }
  return free
}

/**
 * Calls `allocate` under a lock, which keeps one tab's allocation out of another's. If the lock is
 * stolen, the result may be false, so the allocation is repeated.
 */
async function probe(size: number): Promise<Allocation> {
  for (let thefts = 0; thefts < THEFTS_MAX; thefts++) {
    const lock = await takeProbeLock()
    const began = performance.now()
    const unlessStolen = new Promise<Allocation | null>((resolve, reject) => {
      void lock.stolen?.then(() => resolve(null))
      allocate(size).then(resolve, reject).finally(lock.release)
    })
    const allocation = await answered(unlessStolen, ALLOCATION_MS)
    lastDuration = performance.now() - began
    if (allocation === null) continue
    updateBounds(allocation)
    return allocation
  }
  throw new Error('other measurements keep stealing the lock')
}

/**
 * Waits for the lock, and steals it from a holder that seems frozen. If this tab's own allocations
 * are slow, so are those of the others, which then get more time.
 */
function takeProbeLock(): Promise<HeldLock> {
  const { locks } = navigator
  const patience = clamp(Math.ceil(PATIENCE_FACTOR * lastDuration), ANSWER_MS, ALLOCATION_MS)
  return waitForLock(locks, PROBE_FOLDER, AbortSignal.timeout(patience)).catch(() => stealLock(locks, PROBE_FOLDER))
}

interface Allocation {
  /** The site's usage without the allocation, in bytes. */
  readonly usage: number
  readonly bytes: number
  readonly fits: boolean
  /** How long an allocation that fits has taken, in milliseconds. */
  readonly ms: number
}

/** The quota can change, so each result replaces a bound that contradicts it. */
function updateBounds({ usage, bytes, fits, ms }: Allocation): void {
  const quota = usage + bytes
  lastUsage = usage
  if (fits) {
    proven = { quota, until: performance.now() + clamp(PROVEN_FACTOR * ms, PROVEN_MS_MIN, PROVEN_MS_MAX) }
    if (quota >= ceiling) ceiling = Number.POSITIVE_INFINITY
  } else {
    ceiling = quota
    if (quota <= proven.quota) proven = { quota: 0, until: 0 }
  }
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
    const ms = performance.now() - began
    // Space that was freed meanwhile, such as another tab's allocation, may have made this one fit.
    const { usage: after = usage } = await estimate()
    return { usage: Math.min(usage, after), bytes, fits: true, ms }
  } catch (error) {
    if (!isOutOfSpace(error)) throw error
    return { usage, bytes, fits: false, ms: 0 }
  } finally {
    await removeProbe()
  }
}
