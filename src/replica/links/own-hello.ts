import { BUILD, VERSION } from '../../base/build.ts'
import type { Recovered } from '../../storage/txn-log.ts'
import type { Hello } from '../../transport/peer-link.ts'

/**
 * Returns the Hello, the handshake message by which this replica identifies itself on a new link (a
 * connection to another replica).
 */
export const ownHello = (
  { ensemble, replica, incarnation }: Pick<Recovered, 'ensemble' | 'replica' | 'incarnation'>,
  browser: string,
): Hello => ({
  ensemble,
  replica,
  incarnation,
  version: VERSION,
  browser,
  build: BUILD,
})
