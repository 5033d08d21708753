// A replica that shares its thread with the application stands still while a handler computes. A
// page's replica does not, so it should lead.
import { swallow } from '../base/debug.ts'
import type { EnsembleId, ReplicaId } from '../base/ids.ts'
import { TIMES } from '../base/limits.ts'
import type { Replica } from '../replica/replica.ts'
import { waitForLock } from '../storage/locks.ts'
import { configOf } from '../zab/history.ts'
import { isVoter } from '../zab/membership.ts'

/** The pause after an attempt, in milliseconds. Each new leader restarts the sessions' timeouts. */
const PAUSE_MS = 3000

/** Each replica in a shared thread holds this lock, so that the others do not take it for a page's. */
const threadLock = (ensemble: EnsembleId, replica: ReplicaId): string => `tabkeeper:${ensemble}:thread:${replica}`

/** Lists the replicas of other threads that follow this one and have caught up. */
function followersOf({ peer: { role, links, now } }: Replica): ReplicaId[] {
  if (role.kind !== 'leading' || role.phase !== 'broadcast') return []
  return [...role.learners.values()]
    .filter(({ stage, heardAt, demoted }) => stage === 'active' && !demoted && now - heardAt < TIMES.silence)
    .map(({ id }) => id)
    .filter((id) => links.get(id)?.closing === false && links.get(id)?.about.adopted !== true)
}

/** Passes the lead to a page whenever one follows this replica, until the result is called. */
export function yieldToPages(replica: Replica, ensemble: EnsembleId): () => void {
  const over = new AbortController()
  const lock = waitForLock(navigator.locks, threadLock(ensemble, replica.peer.options.id), over.signal).catch(swallow())
  let pausedUntil = 0
  const look = async (): Promise<void> => {
    const followers = followersOf(replica)
    if (followers.length === 0 || performance.now() < pausedUntil) return
    const { held = [] } = await navigator.locks.query()
    const pages = followers.filter((id) => !held.some(({ name }) => name === threadLock(ensemble, id)))
    if (pages.length === 0 || replica.peer.role.kind !== 'leading') return
    pausedUntil = performance.now() + PAUSE_MS
    if (pages.some((id) => isVoter(configOf(replica.peer.history), id))) replica.stepDown('a page can lead')
    else await replica.reconfig(pages.slice(0, 1))
  }
  const timer = setInterval(() => look().catch(swallow()), TIMES.heartbeat)
  return () => {
    clearInterval(timer)
    over.abort()
    void lock.then((held) => held?.release())
  }
}
