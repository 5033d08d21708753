import type { EnsembleId, ReplicaId, SessionId } from '../../base/ids.ts'
import { type LivenessLock, livenessLockOf } from '../../base/liveness-locks.ts'
import { bootstrapLock, claimedBy, type Identity } from '../../storage/names.ts'
import type { Replica } from '../replica.ts'
import type { FormerSession } from './service-api.ts'

/**
 * Those of these sessions that are of `ensemble` and whose pages are gone: no page holds their lock
 * or waits for it. None if the browser does not list its locks.
 */
export async function abandonedSessions(
  locks: LockManager,
  ensemble: EnsembleId,
  sessions: readonly FormerSession[],
): Promise<readonly (FormerSession & { readonly session: SessionId })[]> {
  const ours = sessions.flatMap((one) => {
    const life = livenessLockOf(ensemble, one.lock)
    return life?.kind === 'session' ? [{ ...one, session: life.session }] : []
  })
  if (ours.length === 0) return []
  const taken = await takenLocks(locks).catch(() => null)
  return taken === null ? [] : ours.filter(({ lock }) => !taken.has(lock))
}

/**
 * The locks that live pages and workers hold, or wait for until a watcher releases them. A watcher,
 * which may be frozen, requests a lock in shared mode, and does not count.
 */
async function takenLocks(locks: LockManager): Promise<ReadonlySet<string | undefined>> {
  const { held = [], pending = [] } = await locks.query()
  return new Set([...held, ...pending].flatMap(({ name, mode }) => (mode === 'exclusive' ? [name] : [])))
}

/**
 * Does no other worker of this browser run a replica of `ensemble`, and does no page open an
 * ensemble called `name`? False if the browser does not list its locks.
 */
export async function isOnlyReplica(
  locks: LockManager,
  name: string,
  { ensemble, replica }: Identity,
): Promise<boolean> {
  const taken = await takenLocks(locks).catch(() => null)
  if (taken === null || taken.has(bootstrapLock(name))) return false
  return [...taken].every((lock = '') => {
    const other = claimedBy(lock)
    return other === null || other.ensemble !== ensemble || other.replica === replica
  })
}

/** A page has two locks: its replica's and its session's. */
const PAGE_LOCKS = 2
/** Each page beyond so many makes the pause between regular queries one tick longer. */
const FEW_PAGES = 3

export interface SiblingListener {
  /**
   * This worker was granted the lock. So the worker of that replica is gone for certain, or no page
   * has that session any more. The session itself may go on.
   */
  died(holder: LivenessLock): void
}

/**
 * Watches the other replicas and sessions of this browser by the locks that they hold while they
 * live. It notices a crash within about 50 ms, and is never wrong about the holder that it saw. If
 * this worker was frozen, though, another one may run that replica by then. It watches a lock only
 * after it has seen it held, so that a replica that has not begun to live does not count as dead.
 *
 * No lock may be granted to this worker while its page is left. Chromium freezes the worker then,
 * in the middle of a task; if it calls a lock's callback in that state, the whole tab crashes.
 */
export class SiblingWatcher {
  readonly #locks: LockManager
  readonly #ensemble: EnsembleId
  readonly #self: ReplicaId
  readonly #listener: SiblingListener
  /** By the lock's name. */
  readonly #watched = new Map<string, AbortController>()
  /** The lock of the own page's session. */
  #ignored: string | null = null
  #stopped = false
  /** Since the last regular query. */
  #ticks = 0

  constructor(locks: LockManager, ensemble: EnsembleId, self: ReplicaId, listener: SiblingListener) {
    this.#locks = locks
    this.#ensemble = ensemble
    this.#self = self
    this.#listener = listener
  }

  /**
   * To be called regularly, because a query makes the browser drop pages in its back/forward cache,
   * which would go on holding their locks. One query does that for all workers, and lists what all
   * of them wait for, so each worker asks less often the more there are.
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

  /** For the lock of the session that this worker's page has now, and releases when it is left. */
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
    // In shared mode, so that all watchers learn of the death at once; and released at once, so
    // that the next holder does not have to wait.
    this.#locks.request(name, { mode: 'shared', signal }, done).then(
      async () => {
        // If this worker was frozen, the lock was granted long ago. A page that came back may hold
        // it again, and go on with its session.
        if (holder.kind === 'session' && (await takenLocks(this.#locks).catch(() => null))?.has(name)) return
        if (!this.#stopped) this.#listener.died(holder)
      },
      // The watcher was stopped, or the browser refuses locks by now: other signs of death remain.
      done,
    )
  }
}

/** Has this replica a link to that of a page in such a browser? */
export const hasPage = ({ peer }: Replica, fits: (browser: string) => boolean): boolean =>
  [...peer.links.values()].some(({ about }) => about.adopted !== true && about.lasting !== true && fits(about.browser))

/** Has this replica a link to that of another page of this browser? */
export const hasSibling = (replica: Replica, browser: string): boolean => hasPage(replica, (other) => other === browser)
