// Code that was written for `navigator.locks` never looks at its hold, because a Web Lock cannot be
// lost. This file tells its author when that has gone wrong.
import { warnOnce } from '../client/known-options.ts'
import type { RecipeContext } from './context.ts'
import type { Hold, LockLostError, LossCause } from './hold.ts'

/**
 * How long a callback that is still running has to look at its lost hold, in milliseconds. Some
 * callbacks never end, because they keep the lock for the page's lifetime.
 */
const NOTICE_WITHIN_MS = 5000

/**
 * Calls `callback` with the hold, and warns if the hold is lost meanwhile although the program has
 * used neither its `signal` nor its `guard`. `what` names the lock in the warning. `reported` is a
 * loss that the caller reports in another way.
 */
export async function warningOfLoss<T>(
  { client, clock }: Pick<RecipeContext, 'client' | 'clock'>,
  what: string,
  hold: Hold,
  callback: (hold: Hold) => T | PromiseLike<T>,
  reported?: LossCause,
): Promise<T> {
  let isUsed = false
  let isLost = false
  let cancel = (): void => undefined
  const warn = (): void => {
    if (!isLost || isUsed) return
    warnOnce(
      `${what} was lost while its callback ran, so another page may have had it at the same time: stop when hold.signal aborts, or add hold.guard() to your writes`,
    )
  }
  const aborted = (): void => {
    const { loss } = hold.signal.reason as LockLostError
    // Closing the keeper gives up its holds on purpose.
    isLost = loss !== 'released' && loss !== reported && client.state !== 'closed'
    if (isLost && !isUsed) cancel = clock.after(NOTICE_WITHIN_MS, warn)
  }
  if (hold.signal.aborted) aborted()
  hold.signal.addEventListener('abort', aborted)
  try {
    return await callback({
      ...hold,
      get signal() {
        isUsed = true
        return hold.signal
      },
      guard: () => {
        isUsed = true
        return hold.guard()
      },
    })
  } finally {
    hold.signal.removeEventListener('abort', aborted)
    cancel()
    warn()
  }
}
