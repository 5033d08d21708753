/** Only Chromium has `userAgentData`. It decides about persistent storage without a prompt. */
const decidesSilently = (): boolean => 'userAgentData' in navigator

/**
 * Asks the browser not to evict this site's storage when the disk is full. Without `anyway` it does
 * so only where that shows no prompt: Chromium and Safari decide by themselves; Firefox asks the
 * user, unless the permission was given before. Never rejects. Gives false if the storage may be
 * evicted.
 */
export async function keepStorage(anyway: boolean): Promise<boolean> {
  try {
    const { storage, permissions } = navigator
    if (await storage.persisted()) return true
    if (!anyway && !decidesSilently()) {
      // Safari does not know this permission, and rejects.
      const status = await permissions.query({ name: 'persistent-storage' }).catch(() => null)
      if (status !== null && status.state !== 'granted') return false
    }
    return await storage.persist()
  } catch {
    return false
  }
}
