// `useFollowed` runs its callback once the keeper (this page's connection to the ensemble) is open,
// and aborts it when no component needs it. The callback publishes new state with `show`. With
// `useOwnSources`, each component runs its own callback.
import type { AcquireOptions, Hold, Keeper, Leadership, LeadOptions } from '../index.ts'
import { checkOptions } from '../stores/arguments.ts'
import { acrossSessions } from '../stores/reading.ts'
import type { Standing } from '../stores/source.ts'
import { useFollowed, useOwnSources } from './use-source.ts'

/** The result of {@link useLock}. */
export interface Locked extends Standing {
  /**
   * The handle of the acquired lock, or null while this component does not have the lock. The lock
   * protects the page's writes as `keeper.locks.acquire` does. After a loss, the hook waits 5 s
   * before it requests the lock again, so that the writes of running handlers are refused.
   */
  readonly hold: Hold | null
}

const UNLOCKED: Locked = Object.freeze({ hold: null, isPending: true, error: null })

const untilAborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve()
    signal.addEventListener('abort', () => resolve(), { once: true })
  })

/**
 * Requests the lock, and holds it while the component is mounted. Each component makes its own
 * request, so components of one page also compete with each other. If the lock is released or lost,
 * the hook requests it again. After an interruption that the session survives, it keeps the lock,
 * and returns a new hold. While `name` is null, it requests nothing.
 *
 * The hook releases a lost hold when it has the new one. From then on, a write without a version is
 * refused only if the page last read its node under the lost hold, with `getData`, `get` or
 * `update`, and the node has changed since. Reading it again, anywhere in the page, or unmounting
 * ends that. A late write to any other node cannot be told from a new one, and neither can a
 * store's, because a store always reads again. The same holds for the terms of
 * {@link useLeadership}.
 */
export function useLock(name: string | null, options: Omit<AcquireOptions, 'signal' | 'steal'> = {}): Locked {
  checkOptions(options, ['mode', 'timeout', 'lossPolicy'])
  return useFollowed(useOwnSources(), ['lock', options], name, UNLOCKED, async (keeper, lock, show, signal) => {
    const acquire = () => keeper.locks.acquire(lock, { ...options, signal })
    const leave = (hold: Hold | null): void => void hold?.release().catch(() => undefined)
    // A lost hold is not released before the next one is there, because an event handler that began
    // under it may still write.
    let latest: Hold | null = null
    // `signal` aborts when the component unmounts or its arguments change, `hold.signal` when the
    // lock is released or lost.
    signal.addEventListener('abort', () => leave(latest), { once: true })
    while (!signal.aborted) {
      const renewed: Hold | null = latest && (await keeper.locks.renew(latest, options.lossPolicy, signal))
      if (latest !== null && renewed === null) await keeper.locks.windDown(latest, signal)
      // `acrossSessions` retries after a lost connection or session.
      const hold: Hold = renewed ?? (await acrossSessions(keeper, signal, acquire))
      leave(latest)
      latest = hold
      if (signal.aborted) return leave(hold)
      show({ hold, isPending: false })
      await untilAborted(hold.signal)
      show({ hold: null, isPending: true })
    }
  })
}

/** The result of {@link useLeadership}. */
export interface Leading extends Standing {
  /**
   * The current term, or null while this component is not the leader. The term protects the page's
   * writes as `Election.lead` does, until 5 s after the page has learned of its loss.
   */
  readonly leadership: Leadership | null
}

const FOLLOWING: Leading = Object.freeze({ leadership: null, isPending: true, error: null })

/** The options of {@link useLeadership}. */
export interface LeadershipOptions extends Pick<LeadOptions, 'lossPolicy'> {
  /**
   * The id that others see while this component is the leader.
   *
   * @defaultValue The id of this page's replica, or a random id if the page has none.
   */
  readonly id?: string
}

/** Resolves when the page knows whether a node has survived an interruption, or `signal` aborts. */
async function untilKnown(keeper: Keeper, path: string, signal: AbortSignal): Promise<void> {
  // The hook's next request reports why the keeper has ended.
  await acrossSessions(keeper, signal, () => keeper.sync(path, { signal })).catch(() => undefined)
}

/**
 * Takes part in a leader election while the component is mounted. Of all participating components
 * on all pages, one leads at a time. A component that loses its term or resigns becomes a candidate
 * again. While `name` is null, it does not take part.
 */
export function useLeadership(name: string | null, options: LeadershipOptions = {}): Leading {
  checkOptions(options, ['id', 'lossPolicy'])
  const kind = ['leadership', options]
  return useFollowed(useOwnSources(), kind, name, FOLLOWING, async (keeper, election, show, signal) => {
    const { id, ...others } = options
    const term = async (leadership: Leadership): Promise<void> => {
      show({ leadership, isPending: false })
      await untilAborted(leadership.signal)
      show({ leadership: null, isPending: true })
      // The term protects the page's writes until this returns, so first learn what has happened.
      if (leadership.signal.reason.loss === 'released') return
      await untilKnown(keeper, leadership.token.path, signal)
      await keeper.locks.windDown(leadership, signal)
    }
    const candidate = keeper.election(election, id === undefined ? {} : { id })
    await acrossSessions(keeper, signal, () => candidate.lead(term, { ...others, rejoin: true, signal }))
  })
}
