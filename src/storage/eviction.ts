// Finds out whether the owner of an offered log still runs, and whether its log can be opened.
// revocable.ts has the Web Locks of an eviction.

import { unwrap } from 'idb'
import { PROBE_MS } from '../base/uptime.ts'
import { openDatabase } from './database.ts'
import type { Locks } from './locks.ts'
import { databaseName, type Identity } from './names.ts'
import { evictOwners, type OfferedLog, offeredLogs } from './revocable.ts'

/** The steps of an eviction, for one worker. */
export interface Eviction {
  /** Lists the logs that other workers of this browser own and offer. */
  offeredLogs(): Promise<readonly OfferedLog[]>
  /**
   * Resolves with false as soon as the owner answers a probe, and with true after `ms` without an
   * answer. Default: `PROBE_MS`. A stopped owner answers when it continues.
   */
  isSilent(log: OfferedLog, ms?: number): Promise<boolean>
  /** Resolves with true if the owner was stopped inside a transaction. */
  isBlocked(log: OfferedLog): Promise<boolean>
  /** Resolves with true if it has freed any of these logs. */
  evict(logs: readonly OfferedLog[]): Promise<boolean>
}

/** Returns the steps for the owner of `self`, in the ensemble called `name`. */
export const browserEviction = (locks: Locks, name: string, self: Identity): Eviction => ({
  offeredLogs: () => offeredLogs(locks, self),
  isSilent: ({ offer }, ms) => isSilent(offer, ms),
  isBlocked: ({ identity }) => isBlocked(indexedDB, databaseName(name, identity)),
  evict: (logs) => evictOwners(locks, name, logs),
})

/** Resolves with true if a probe of the offer or session with this lock gets no answer in `ms`. */
export function isSilent(lock: string, ms: number = PROBE_MS): Promise<boolean> {
  const channel = new BroadcastChannel(lock)
  return goesUnanswered(ms, (answered) => {
    // The probes of other tabs arrive here too.
    channel.onmessage = ({ data }) => data && answered()
    channel.postMessage(false)
  }).finally(() => channel.close())
}

/** Resolves with true if an unfinished transaction keeps a new owner from opening this database. */
async function isBlocked(databases: IDBFactory, name: string): Promise<boolean> {
  const db = unwrap(await openDatabase(databases, name))
  try {
    const tx = db.transaction(['state', 'log', 'snapshot'], 'readwrite')
    let isWaiting = true
    const isUnanswered = await goesUnanswered(PROBE_MS, (answered) => {
      const request = tx.objectStore('state').count()
      request.onsuccess = request.onerror = () => {
        isWaiting = false
        answered()
      }
    })
    // If it stayed in the queue, it would block the owner once this tab is the stopped one.
    if (isWaiting) tx.abort()
    // If this worker was stopped meanwhile, the answer may only be late.
    return isWaiting && (isUnanswered || (await isBlocked(databases, name)))
  } finally {
    db.close()
  }
}

/**
 * Resolves with false if `ask` gets its answer in time, or if this worker was stopped meanwhile.
 */
function goesUnanswered(ms: number, ask: (answered: () => void) => void): Promise<boolean> {
  const began = Date.now()
  return new Promise((resolve) => {
    setTimeout(() => resolve(Date.now() - began < ms + PROBE_MS), ms)
    ask(() => resolve(false))
  })
}
