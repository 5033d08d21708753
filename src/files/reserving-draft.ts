import { oneAtATime } from '../base/transactions.ts'
import { type FileStore, idsOf, noRoom } from './store.ts'

/** Files leave this many bytes besides the logs' reserve, so that tasks can still complete. */
const LOG_GROWTH = 2_000_000
/** The part of the measured surplus that is used without measuring again. Other tabs write, too. */
const TRUSTED_SHARE = 0.125
/** For how many files a measurement is trusted at most. */
const TRUSTED_FILES = 16

/**
 * Returns the store's `draft`, with a check that the file leaves `logReserve` bytes free.
 * `freeSpace` resolves with a lower bound of the free bytes, which is at least `wanted` if
 * possible.
 */
export function reservingDraft(
  store: FileStore,
  freeSpace: (wanted: number) => Promise<number>,
  logReserve: () => number,
): FileStore['draft'] {
  // A draft must have taken its space before the next one is checked.
  const inTurn = oneAtATime()
  let trusted = { bytes: 0, files: 0, reserve: 0 }
  return (id, size, reserve = 0) =>
    inTurn(async () => {
      trusted.bytes -= size
      if (trusted.bytes < 0 || --trusted.files < 0 || reserve > trusted.reserve) {
        const wanted = size + reserve + LOG_GROWTH + logReserve()
        const free = await freeSpace(wanted)
        trusted = { bytes: (free - wanted) * TRUSTED_SHARE, files: TRUSTED_FILES, reserve }
        // An unfinished draft of this file already has its space.
        if (free < wanted && !(await idsOf(store)).includes(id)) throw noRoom(free > 0 ? wanted - free : 0)
      }
      return store.draft(id, size)
    })
}
