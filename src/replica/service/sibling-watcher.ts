import { swallow } from '../../base/debug.ts'
import type { EnsembleId, ReplicaId, SessionId } from '../../base/ids.ts'
import { type LivenessLock, livenessLockOf, replicaLock } from '../../base/liveness-locks.ts'
import { bootstrapLock, claimedBy, type Identity } from '../../storage/names.ts'
import type { Replica } from '../replica.ts'
import type { FormerSession } from './service-api.ts'

/**
 * Returns the sessions of `ensemble` whose pages are gone: no page holds or awaits their lock.
 * Returns none if the browser refuses to list its locks.
 */
export async function abandonedSessions(
  locks: LockManager,
  ensemble: EnsembleId,
  sessions: readonly FormerSession[],
): Promise<readonly (FormerSession & { readonly session: SessionId })[]> {
  const ours = sessions.flatMap((one) => {
    // Parse the lock's name, which encodes the replica or session that it stands for.
    const life = livenessLockOf(ensemble, one.lock)
    return life?.kind === 'session' ? [{ ...one, session: life.session }] : []
  })
  if (ours.length === 0) return []
  const taken = await takenLocks(locks).catch(swallow(null))
  return taken === null ? [] : ours.filter(({ lock }) => !taken.has(lock))
}

/**
 * Returns the names of the locks that live pages and workers hold or are waiting for. Shared
 * requests do not count: they come from SiblingWatchers, and a frozen watcher may hold the lock of
 * a page that is gone.
 */
async function takenLocks(locks: LockManager): Promise<ReadonlySet<string | undefined>> {
  const { held = [], pending = [] } = await locks.query()
  return new Set([...held, ...pending].flatMap(({ name, mode }) => (mode === 'exclusive' ? [name] : [])))
}

/**
 * True if no other worker of this browser runs a replica of `ensemble`, and no page is opening an
 * ensemble called `name`. False if the browser refuses to list its locks.
 */
export async function isOnlyReplica(
  locks: LockManager,
  name: string,
  { ensemble, replica }: Identity,
): Promise<boolean> {
  const taken = await takenLocks(locks).catch(swallow(null))
  if (taken === null || taken.has(bootstrapLock(name))) return false
  return [...taken].every((lock = '') => {
    const other = claimedBy(lock)
    return other === null || other.ensemble !== ensemble || other.replica === replica
  })
}

/** A page has two locks: its replica's and its session's. */
const PAGE_LOCKS = 2
/** Each page beyond this number adds one tick to the interval between regular queries. */
const FEW_PAGES = 3

export interface SiblingListener {
  /**
   * Called when a replica or a session has released its lock. For a replica, this means that its
   * worker is definitely gone. For a session, it means that no page uses the session any more,
   * although it may not have expired yet.
   */
  died(holder: LivenessLock): void
}

/**
 * Detects the death of this browser's other replicas and pages ("siblings"). Each holds a Web Lock
 * while it is alive, so this requests those locks and waits until one is granted. It notices a
 * crash within about 50 ms, and a reported holder has definitely died. If this worker was frozen,
 * though, the report is late, and a new worker may already run that replica. A lock is watched only
 * after it was seen held, so a replica that is still starting is not reported as dead.
 *
 * No lock may be granted to this worker while the user navigates away from its page. Chromium then
 * freezes the worker in the middle of a task, and the whole tab crashes if a lock's callback runs
 * in that state.
 */
export class SiblingWatcher {
  readonly #locks: LockManager
  readonly #ensemble: EnsembleId
  readonly #self: ReplicaId
  readonly #listener: SiblingListener
  /** The pending lock requests, by lock name. */
  readonly #watched = new Map<string, AbortController>()
  /** The replicas that this watcher has ever reported as dead. */
  readonly #died = new Set<ReplicaId>()
  /** The session lock of this worker's own page. */
  #ignored: string | null = null
  #stopped = false
  /** The ticks since the last regular query. */
  #ticks = 0

  constructor(locks: LockManager, ensemble: EnsembleId, self: ReplicaId, listener: SiblingListener) {
    this.#locks = locks
    this.#ensemble = ensemble
    this.#self = self
    this.#listener = listener
  }

  /**
   * Must be called regularly. A page in the back/forward cache keeps its locks, and a lock query
   * makes the browser evict such pages. A query by any one worker is enough for that, and its cost
   * grows with the number of workers. So each worker queries less often the more pages there are.
   */
  async ticked(): Promise<void> {
    const pages = this.#watched.size / PAGE_LOCKS
    if (++this.#ticks < pages - FEW_PAGES) return
    this.#ticks = 0
    await this.look()
  }

  /**
   * Watches every replica and session of the ensemble whose lock is held now, except this worker's
   * own replica.
   */
  async look(): Promise<void> {
    if (this.#stopped) return
    const { held = [] } = await this.#locks.query()
    if (this.#stopped) return
    for (const { name, mode } of held) {
      // A shared lock belongs to a watcher like this one, which is just learning of a death.
      if (name === undefined || mode !== 'exclusive' || name === this.#ignored || this.#watched.has(name)) continue
      const holder = livenessLockOf(this.#ensemble, name)
      if (holder !== null && !(holder.kind === 'replica' && holder.replica === this.#self)) this.#watch(name, holder)
    }
  }

  /**
   * Must be called when a link to a sibling has opened. Its greeting may have been under way when
   * it died. The death is then reported again, because nothing else would close that link.
   */
  async linked(replica: ReplicaId): Promise<void> {
    await this.look()
    if (!this.#died.has(replica)) return
    const isAlive = (await takenLocks(this.#locks)).has(replicaLock({ ensemble: this.#ensemble, replica }))
    if (!isAlive && !this.#stopped) this.#listener.died({ kind: 'replica', replica })
  }

  /**
   * Stops watching the session lock of this worker's own page. That lock is released when the user
   * leaves the page, and must not be granted to this worker then (see the class comment).
   */
  ignore(name: string): void {
    this.#ignored = name
    this.#watched.get(name)?.abort()
  }

  stop(): void {
    this.#stopped = true
    for (const watch of this.#watched.values()) watch.abort()
  }

  #watch(name: string, holder: LivenessLock): void {
    const watch = new AbortController()
    const { signal } = watch
    this.#watched.set(name, watch)
    const done = () => {
      this.#watched.delete(name)
    }
    // Request the lock in shared mode, so that all watchers learn of the death together, and
    // release it immediately, so that the next holder does not have to wait.
    this.#locks.request(name, { mode: 'shared', signal }, done).then(
      async () => {
        // If this worker was frozen, the lock may have been granted long ago. The page may since
        // have been restored, taken the lock again and continued its session.
        if (holder.kind === 'session' && (await takenLocks(this.#locks).catch(swallow(null)))?.has(name)) return
        if (holder.kind === 'replica') this.#died.add(holder.replica)
        if (!this.#stopped) this.#listener.died(holder)
      },
      // The watcher was stopped, or the browser now refuses locks. Other failure detectors remain.
      done,
    )
  }
}

/**
 * True if this replica is linked to a page whose browser id satisfies `fits`. Two kinds of peers
 * are not pages: `adopted` replicas, which another tab runs for a dead tab, and `lasting` ones,
 * which run in a server process.
 */
export const hasPage = ({ peer }: Replica, fits: (browser: string) => boolean): boolean =>
  [...peer.links.values()].some(({ about }) => about.adopted !== true && about.lasting !== true && fits(about.browser))

/** True if this replica is linked to another page of this browser. */
export const hasSibling = (replica: Replica, browser: string): boolean => hasPage(replica, (other) => other === browser)
