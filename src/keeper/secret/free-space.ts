// Checks that the browser has space for the second copy of the tree that `changeSecret` writes.

import { swallow } from '../../base/debug.ts'
import { KeeperError } from '../../base/errors.ts'
import { keepReachable } from '../../base/keep-reachable.ts'

export interface SpaceNeeded {
  /** The estimated size of the copy, in bytes. */
  readonly bytes: number
  /** The site's storage usage at the time of that estimate, in bytes. */
  readonly usage: number
}

/** The allowance for a znode's path, stat and ACL, in bytes. */
const NODE_BYTES = 256
/** The allowance for the new database and its first writes: a factor, and a number of bytes. */
const MARGIN_FACTOR = 1.25
const MARGIN_BYTES = 1_000_000
const PROBE_FOLDER = 'tabkeeper-space'

/** True if the browser has refused a write for lack of space. A worker reports that only as text. */
export const isOutOfSpace = (error: unknown): boolean => String(error).includes('QuotaExceededError')

const estimate = async (): Promise<StorageEstimate> => (await navigator.storage?.estimate?.().catch(swallow())) ?? {}

export async function spaceFor(tree: { readonly znodes: number; readonly dataBytes: number }): Promise<SpaceNeeded> {
  const { usage = 0 } = await estimate()
  return { bytes: Math.ceil(MARGIN_FACTOR * (tree.dataBytes + NODE_BYTES * tree.znodes)) + MARGIN_BYTES, usage }
}

/** Rejects with QuotaExceeded unless the space is free. */
export async function demandSpace(needs: SpaceNeeded): Promise<void> {
  const { usage = 0, quota = Number.POSITIVE_INFINITY } = await estimate()
  // Whatever the site has stored since the estimate may have been added to the tree.
  const bytes = needs.bytes + Math.max(0, usage - needs.usage)
  // Chromium reports a fictitious quota to prevent fingerprinting, so only an allocation is proof.
  // Where the page cannot write files, the reported quota decides.
  if (bytes <= quota - usage && !(await allocate(bytes).catch(isOutOfSpace))) return
  const size = `${Math.ceil(bytes / 1e6)} MB`
  throw new KeeperError('QuotaExceeded', `Changing the secret needs ${size} of free storage for a copy of the data.`)
}

/** Allocates a file of this size, and deletes it. Unlike IndexedDB, that frees the space instantly. */
async function allocate(bytes: number): Promise<void> {
  const root = await navigator.storage.getDirectory()
  await navigator.locks.request(PROBE_FOLDER, async () => {
    try {
      const folder = await root.getDirectoryHandle(PROBE_FOLDER, { create: true })
      const file = await folder.getFileHandle('probe', { create: true })
      const stream = await keepReachable(file, () => file.createWritable())
      await stream.truncate(bytes).finally(() => stream.abort().catch(swallow()))
    } finally {
      await root.removeEntry(PROBE_FOLDER, { recursive: true }).catch(swallow())
    }
  })
}
