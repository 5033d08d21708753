/** The weight of a file of 512 KiB or more. */
export const LARGE_FILE = 8

/** From 1 to LARGE_FILE. Small files weigh less, because most of their time is latency. */
export const weightOf = (bytes: number): number => Math.min(LARGE_FILE, Math.floor(bytes / 65_536) + 1)

/**
 * Returns a function that runs what it is given, while the weights of the running calls add up to
 * less than `most`. The others wait in the order of their calls.
 */
export function limitConcurrency(most: number): <T>(act: () => Promise<T>, weight?: number) => Promise<T> {
  let used = 0
  const waiting: (() => void)[] = []
  return async (act, weight = 1) => {
    await new Promise<void>((resolve) => {
      const start = (): void => {
        used += weight
        resolve()
      }
      if (used < most) start()
      else waiting.push(start)
    })
    try {
      return await act()
    } finally {
      used -= weight
      while (used < most && waiting.length > 0) waiting.shift()?.()
    }
  }
}
