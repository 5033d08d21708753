import { swallow } from '../base/debug.ts'
import { scopeOf } from '../client/scope.ts'
import { sleep } from '../recipes/deadline.ts'
import type { RunParts } from './run-parts.ts'

/** A failure that lingers for this many milliseconds is worth the two writes that offer its slot. */
const LINGER_IN_SLOT = 20
/** How long closing waits for a lingering failure to be stored, in milliseconds. */
const STORE_GRACE = 2000

/**
 * Awaits the verdict on a failure (see blame.ts), while the next task uses the slot. Closing cuts
 * the wait short, and lets the run store its outcome.
 */
export async function linger(run: RunParts, wait: (hurry: AbortSignal) => Promise<boolean>): Promise<boolean> {
  const { queue, plan, life } = run
  if (!life.isActive) return wait(life.signal)
  const hurry = new AbortController()
  const storeNow = (): Promise<void> => {
    hurry.abort()
    return sleep(queue.clock, STORE_GRACE, life.storingSignal).catch(swallow())
  }
  life.beforeClosing = storeNow
  const writes = scopeOf(queue.client).beforeClose.add(storeNow)
  life.cleanUps.push(() => writes.delete(storeNow))
  const verdict = wait(hurry.signal)
  const offering = sleep(queue.clock, LINGER_IN_SLOT, hurry.signal).then(() => {
    if (hurry.signal.aborted || !life.hasSlot || run.isSpeculative) return
    life.step('release')
    hurry.signal.addEventListener('abort', plan.slots.offerExtra())
  })
  // It rejects if the verdict comes first, or the session ends.
  offering.catch(swallow())
  await verdict
  hurry.abort()
  // The offer must shrink before the lease goes, or the dispatcher would fill the slot twice.
  await plan.isOffered()
  return verdict
}
