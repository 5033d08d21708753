import { BUILD } from '../../base/build.ts'
import type { Recovered } from '../../storage/txn-log.ts'
import { PEER_VERSION_MAX, PEER_VERSION_MIN } from '../../transport/codec.ts'
import type { Hello } from '../../transport/peer-link.ts'
import { HIGHEST_FORMAT } from '../../zab/membership.ts'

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
  versionMin: PEER_VERSION_MIN,
  versionMax: PEER_VERSION_MAX,
  format: HIGHEST_FORMAT,
  browser,
  build: BUILD,
})
