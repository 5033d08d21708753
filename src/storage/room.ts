// Finds out whether the browser has room for a copy of the tree.
import { swallow } from '../base/debug.ts'
import { keepReachable } from '../base/keep-reachable.ts'

const PROBE_FOLDER = 'tabkeeper-space'

/**
 * True if the browser has refused a write for lack of space. A worker reports that only as text.
 */
export const isOutOfSpace = (error: unknown): boolean => String(error).includes('QuotaExceededError')

export const estimate = async (): Promise<StorageEstimate> =>
  (await navigator.storage?.estimate?.().catch(swallow())) ?? {}

/**
 * Chromium reports a fictitious quota to prevent fingerprinting, so only an allocation is proof.
 * Where files cannot be written, the reported quota decides. This never rejects.
 */
export async function hasRoom(bytes: number): Promise<boolean> {
  const { usage = 0, quota = Number.POSITIVE_INFINITY } = await estimate()
  return bytes <= quota - usage && !(await allocate(bytes).catch(isOutOfSpace))
}

/**
 * Allocates a file of this size, and deletes it. Unlike IndexedDB, that frees the space instantly.
 */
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
