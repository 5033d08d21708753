// Keeps files from taking the free space that the logs need. `freeSpace` resolves with a lower bound
// of the free bytes, which is at least `wanted` if possible. `logReserve` returns the logs' bytes.
import { oneAtATime } from '../base/transactions.ts'
import { type Draft, type FileStore, idsOf, noRoom } from './store.ts'

type FreeSpace = (wanted: number) => Promise<number>

/** Files leave this many bytes besides the logs' reserve, so that tasks can still complete. */
export const LOG_GROWTH = 2_000_000
/** The part of the measured surplus that is used without measuring again. Other tabs write, too. */
const TRUSTED_SHARE = 0.125
/** For how many checks a measurement is trusted at most. */
const TRUSTED_CHECKS = 16

/**
 * Returns a check that rejects with QuotaExceeded unless `size` more bytes leave free both `floor()`
 * and `reserve` bytes. The caller must not run two checks concurrently.
 */
export function reserveGuard(
  freeSpace: FreeSpace,
  floor: () => number,
): (size: number, reserve?: number) => Promise<void> {
  let trusted = { bytes: 0, checks: 0, reserve: 0 }
  return async (size, reserve = 0) => {
    trusted.bytes -= size
    if (trusted.bytes >= 0 && --trusted.checks >= 0 && reserve <= trusted.reserve) return
    const wanted = size + reserve + floor()
    const free = await freeSpace(wanted)
    trusted = { bytes: (free - wanted) * TRUSTED_SHARE, checks: TRUSTED_CHECKS, reserve }
    if (free < wanted) throw noRoom(free > 0 ? wanted - free : 0)
  }
}

/** Returns the store's `draft`, with a check that the whole file leaves the reserve free. */
export function reservingDraft(store: FileStore, freeSpace: FreeSpace, logReserve: () => number): FileStore['draft'] {
  // A draft must have taken its space, or be among `growing`, before the next one is checked.
  const inTurn = oneAtATime()
  let growing: readonly Draft[] = []
  const promised = (): number => growing.reduce((sum, draft) => sum + (draft.unallocated?.() ?? 0), 0)
  const check = reserveGuard(freeSpace, () => promised() + LOG_GROWTH + logReserve())
  /** An unfinished file needs room only for the part whose space it has not taken yet. */
  const resume: FileStore['draft'] = async (id, size, reserve) => {
    const draft = await store.draft(id, size, reserve)
    const rest = draft.unallocated?.() ?? 0
    try {
      if (rest > 0) await check(rest, reserve)
      return draft
    } catch (error) {
      await draft.close()
      throw error
    }
  }
  return (id, size, reserve) =>
    inTurn(async () => {
      const draft = await check(size, reserve).then(
        () => store.draft(id, size, reserve),
        async (error: unknown) => {
          if (!(await idsOf(store)).includes(id)) throw error
          return resume(id, size, reserve)
        },
      )
      growing = [...growing, draft].filter((one) => one.unallocated?.())
      return draft
    })
}
