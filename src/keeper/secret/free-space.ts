// Checks that the browser has space for the second copy of the tree that `changeSecret` writes.

import { KeeperError } from '../../base/errors.ts'
import { bytesOfCopy } from '../../storage/copy-size.ts'
import { hasRoom, siteUsage } from '../../storage/room.ts'

export interface SpaceNeeded {
  /** The estimated size of the copy, in bytes. */
  readonly bytes: number
  /** The site's storage usage at the time of that estimate, in bytes. */
  readonly usage: number
}

export async function spaceFor(tree: { readonly znodes: number; readonly dataBytes: number }): Promise<SpaceNeeded> {
  return { bytes: bytesOfCopy(tree), usage: await siteUsage() }
}

/** Rejects with QuotaExceeded unless the space is free. */
export async function demandSpace(needs: SpaceNeeded): Promise<void> {
  const usage = await siteUsage()
  // Whatever the site has stored since the estimate may have been added to the tree.
  const bytes = needs.bytes + Math.max(0, usage - needs.usage)
  if (await hasRoom(bytes)) return
  const size = `${Math.ceil(bytes / 1e6)} MB`
  throw new KeeperError('QuotaExceeded', `Changing the secret needs ${size} of free storage for a copy of the data.`)
}
