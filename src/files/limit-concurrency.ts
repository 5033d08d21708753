/** The maximum weight, which a file of 448 KiB or more has. */
const LARGE_FILE = 8
/** The limit for files that are stored or copied together. When one ends, another continues. */
export const TWO_LARGE_FILES: number = 2 * LARGE_FILE

/**
 * The cost of a file for concurrency limits, from 1 to LARGE_FILE. Small files weigh less, because
 * most of their transfer time is latency.
 */
export const weightOf = (bytes: number): number => Math.min(LARGE_FILE, Math.floor(bytes / 65_536) + 1)

/**
 * A weighted semaphore. The returned function starts `act` once the weights of the running calls
 * add up to less than `most`. Waiting calls start in FIFO order. Those with `mayWait` follow, in
 * the order `deferred`.
 */
export function limitConcurrency(
  most: number,
  deferred: 'oldest first' | 'newest first' = 'oldest first',
): <T>(act: () => Promise<T>, weight?: number, mayWait?: boolean) => Promise<T> {
  let used = 0
  const waiting: (() => void)[] = []
  const patient: (() => void)[] = []
  const next = () => waiting.shift() ?? (deferred === 'oldest first' ? patient.shift() : patient.pop())
  return async (act, weight = 1, mayWait = false) => {
    await new Promise<void>((resolve) => {
      const start = (): void => {
        used += weight
        resolve()
      }
      if (used < most) start()
      else (mayWait ? patient : waiting).push(start)
    })
    try {
      return await act()
    } finally {
      used -= weight
      while (used < most && waiting.length + patient.length > 0) next()?.()
    }
  }
}
