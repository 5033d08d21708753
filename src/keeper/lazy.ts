import { KeeperError } from '../base/errors.ts'
import { pageClock } from './page/clock.ts'

/** How long code may take to load, in milliseconds. */
const LOAD_MAX = 30_000

/**
 * Waits for code that a page loads on first use. Rejects with UpdateNeeded where it does not
 * arrive. `what`: what the code is for, for the message.
 */
export async function lateCode<T>(what: string, code: Promise<T>): Promise<T> {
  let stop = (): void => undefined
  const late = new Promise<never>((_, reject) => {
    stop = pageClock.after(LOAD_MAX, () => reject(new Error(`not here after ${LOAD_MAX / 1000} s`)))
  })
  try {
    return await Promise.race([code, late])
  } catch (cause) {
    const why = 'The site may have been deployed anew since this page was opened: reload the page.'
    throw new KeeperError('UpdateNeeded', `The code of ${what} could not be loaded (${cause}). ${why}`, { cause })
  } finally {
    stop()
  }
}
