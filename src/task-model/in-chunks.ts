/** Calls `act` concurrently for `size` values at a time. */
export async function inChunks<T>(all: readonly T[], size: number, act: (one: T) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < all.length; from += size) await Promise.all(all.slice(from, from + size).map(act))
}
