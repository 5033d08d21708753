import { swallow } from '../../base/debug.ts'
import { hasChanges } from '../../member/changes-database.ts'
import type { SignalingNotice } from '../../member/signaling-setup.ts'

type Notify = (code: SignalingNotice, message: string) => void

/**
 * Wraps `notice`, so that `SecretChanged` has the right remedy if this browser has made the change
 * itself. `topic` returns the topic of this page's secret. Only this browser's storage is consulted,
 * because a signaling server could claim anything.
 */
export const withOwnChanges =
  (name: string, topic: () => string, notice: Notify): Notify =>
  (code, message) => {
    if (code !== 'SecretChanged') return notice(code, message)
    void describeOwnChange(name, topic)
      .catch(swallow(null))
      .then((own) => notice(code, own ?? message))
  }

async function describeOwnChange(name: string, topic: () => string): Promise<string | null> {
  if (!(await hasChanges(name))) return null
  const { storedChanges } = await import('./stored-changes.ts')
  const change = (await storedChanges(name)).find(({ retires }) => retires?.includes(topic()))
  if (change === undefined) return null
  const remedy = change.group ? 'Call openGroup again: it will now succeed.' : 'Open it with the new secret.'
  return `The secret of "${name}" was changed in this browser. ${remedy}`
}
