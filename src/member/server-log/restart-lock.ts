import { swallow } from '../../base/debug.ts'

// This file belongs to the lazy chunk that is loaded if a signaling server stores logs.

/** The longest time for which other pages wait for one restart, in milliseconds. */
const HELD_MS = 3000
/** How often a waiting page checks whether the lock is free, in milliseconds. */
const POLL_MS = 100

export interface RestartLockParts {
  /** Undefined where there are no Web Locks. Pages then restart independently. */
  readonly locks: Pick<LockManager, 'request' | 'query'> | undefined
  /** The target on which the events `freeze` and `pagehide` can be captured. */
  readonly page: Partial<Pick<EventTarget, 'addEventListener'>>
  /** Returns the wall-clock time in milliseconds, which all pages share. */
  wall(): number
  wait(ms: number): Promise<unknown>
}

/**
 * Lets one page of a browser at a time restart its replica from a server log. When a leader closes,
 * all other tabs often lack its last entries. One of them must restart in order to lead, and the
 * others can then catch up from it. If all restarted, they would compete for the processor, and be
 * disconnected for long enough to lose their holds.
 *
 * It is a Web Lock whose name ends with the time at which it was taken. Other pages only query it,
 * and ignore an old one, so a page that is stopped delays them only briefly. The lock only saves
 * work: safety does not depend on it.
 */
export class RestartLock {
  readonly #parts: RestartLockParts
  /** The locks that this page has, by their scope. Aborting `over` releases the lock. */
  readonly #own = new Map<string, { readonly name: string; readonly over: AbortController }>()

  constructor(parts: RestartLockParts) {
    this.#parts = parts
  }

  /**
   * Takes the lock among the pages with the same `scope`. The caller must have held the server
   * log's lease since it checked `isTakenElsewhere`, so that no two pages do this concurrently.
   */
  async take(scope: string): Promise<void> {
    const { locks, page, wall, wait } = this.#parts
    if (!locks) return
    this.release(scope)
    const name = `${prefixOf(scope)}${wall()}`
    const over = new AbortController()
    const ended = new Promise((resolve) => over.signal.addEventListener('abort', resolve))
    const end = (): void => over.abort()
    this.#own.set(scope, { name, over })
    // A frozen page continues no restart, and a lock would keep it out of the back/forward cache.
    for (const type of ['freeze', 'pagehide'])
      page.addEventListener?.(type, end, { capture: true, signal: over.signal })
    void wait(HELD_MS).then(end)
    await new Promise<void>((granted) => {
      const hold = (): Promise<unknown> => {
        granted()
        return ended
      }
      // If the browser refuses the lock, the page restarts without it.
      locks.request(name, { mode: 'shared' }, hold).catch(swallow()).finally(granted)
    })
  }

  /** Releases this page's lock, if it has one. */
  release(scope: string): void {
    this.#own.get(scope)?.over.abort()
  }

  /** Resolves once no other page has the lock, and after `HELD_MS` at the latest. */
  async untilFree(scope: string): Promise<void> {
    for (let waited = 0; waited < HELD_MS && (await this.isTakenElsewhere(scope)); waited += POLL_MS)
      await this.#parts.wait(POLL_MS)
  }

  async isTakenElsewhere(scope: string): Promise<boolean> {
    const { locks, wall } = this.#parts
    const prefix = prefixOf(scope)
    const { held = [] } = (await locks?.query().catch(swallow())) ?? {}
    return held.some(
      ({ name = '' }) =>
        name.startsWith(prefix) &&
        name !== this.#own.get(scope)?.name &&
        Math.abs(wall() - Number(name.slice(prefix.length))) < HELD_MS,
    )
  }
}

const prefixOf = (scope: string): string => `tabkeeper-restart:${scope}:`
