// The steps of `Keeper.forget` after its commit point. Each is idempotent, and the next page that
// opens a keeper repeats them if the call was interrupted. See member/local-data.ts.
import { swallow } from '../../base/debug.ts'
import { abortedBySignal, hasCode, KeeperError } from '../../base/errors.ts'
import { deleteForgotten, forgottenNames, sealForget, unsealedRecords } from '../../member/local-data.ts'
import { attempt } from '../../signaling/uncaught.ts'
import { bootstrapLock } from '../../storage/names.ts'
import type { KeeperEvents } from '../api.ts'
import { forgetGroup } from '../joining/remembered-groups.ts'
import { askOthersToEnd } from './signed-out.ts'

/** If sealing takes this many milliseconds, a notice says what the page is waiting for. */
const LATE = 3000

interface Waiting {
  readonly signal?: AbortSignal | undefined
  readonly onNotice?: ((notice: KeeperEvents['notice']) => void) | undefined
}

/** Drops the group's secret, and closes the keepers of the user's other groups of its name. */
export async function leaveGroup(name: string): Promise<void> {
  const others = await forgetGroup(name).catch((cause: unknown) => {
    if (!hasCode(cause, 'QuotaExceeded', 'StorageFailed')) throw cause
    const state = `"${name}" is deleted, but its user is still signed in, until Keeper.forget succeeds.`
    throw new KeeperError(cause.code, `${state} ${cause.message}`, { cause })
  })
  for (const kept of others) askOthersToEnd(kept, null)
}

/**
 * Drops the group's secret, and then closes the keepers, whose pages may reopen immediately. Does
 * nothing and resolves with false if no `forget` is unsealed, because both may be new by then.
 */
export async function signOut(name: string): Promise<boolean> {
  if ((await unsealedRecords(name)).length === 0) return false
  await leaveGroup(name)
  askOthersToEnd(name, null)
  return true
}

/**
 * Seals a committed `forget` of this name, if there is one. What a page stores under the name after
 * this has resolved is safe from that deletion. Rejects with `StorageFailed` or `Aborted`.
 */
export async function sealIfForgotten(name: string, { signal, onNotice }: Waiting = {}): Promise<void> {
  // If the page may not use storage, `Keeper.open` reports that.
  if ((await unsealedRecords(name).catch(swallow([]))).length === 0) return
  const message = `This page waits for a sign-out from "${name}". If that lasts, close this site's other tabs.`
  const late = setTimeout(() => attempt(() => onNotice?.({ code: 'Starting', message })), LATE)
  try {
    await navigator.locks.request(bootstrapLock(name), signal ? { signal } : {}, async () => {
      if (await signOut(name)) await sealForget(name)
    })
  } catch (error) {
    throw signal?.aborted ? abortedBySignal(signal) : error
  } finally {
    clearTimeout(late)
  }
}

/**
 * Continues every unfinished `forget` of this browser in the background, because the next user's
 * ensemble may have another name. If that fails, the next page tries again.
 */
export function resumeForgetting(): void {
  const resume = (name: string): Promise<void> => sealIfForgotten(name).then(() => deleteForgotten(name))
  forgottenNames()
    .then((names) => Promise.all([...names].map(resume)))
    .catch(swallow())
}
