import { swallow } from '../../base/debug.ts'

/**
 * Detects Chromium, the only engine with `userAgentData`. It grants or denies persistent storage
 * without a prompt.
 */
const decidesSilently = (): boolean => 'userAgentData' in navigator

/**
 * Asks the browser not to evict this site's storage when the disk is full. Unless `anyway` is true,
 * it asks only if that shows no prompt: Chromium and Safari decide by themselves, whereas Firefox
 * asks the user unless the permission was already granted. Resolves with false if the storage may
 * be evicted, and never rejects.
 */
export async function keepStorage(anyway: boolean): Promise<boolean> {
  try {
    const { storage, permissions } = navigator
    if (await storage.persisted()) return true
    if (!anyway && !decidesSilently()) {
      // Safari does not know this permission, and rejects.
      const status = await permissions.query({ name: 'persistent-storage' }).catch(swallow(null))
      if (status !== null && status.state !== 'granted') return false
    }
    return await storage.persist()
  } catch {
    return false
  }
}
