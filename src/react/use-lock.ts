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
   * protects the page's writes as `keeper.locks.acquire` does.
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
 * How long a lost lock still protects the page's writes, in milliseconds, unless the hook gets it
 * again first. An event handler that began under the lock may still be running.
 */
const LOST_HOLD_MS = 30_000

/** Resolves when the page knows whether a node has survived an interruption, or `signal` aborts. */
function isGone(keeper: Keeper, path: string, signal: AbortSignal): Promise<boolean> {
  const read = async (): Promise<boolean> => {
    await keeper.sync(path, { signal })
    return (await keeper.exists(path, { signal })) === null
  }
  // The hook's next request reports why the keeper has ended.
  return acrossSessions(keeper, signal, read).catch(() => false)
}

/**
 * Requests the lock, and holds it while the component is mounted. Each component makes its own
 * request, so components of one page also compete with each other. If the lock is released or lost,
 * for example in a disconnect, the hook requests it again. While `name` is null, it requests
 * nothing.
 */
export function useLock(name: string | null, options: Omit<AcquireOptions, 'signal' | 'steal'> = {}): Locked {
  checkOptions(options, ['mode', 'timeout', 'lossPolicy'])
  return useFollowed(useOwnSources(), ['lock', options], name, UNLOCKED, async (keeper, lock, show, signal) => {
    const acquire = () => keeper.locks.acquire(lock, { ...options, signal })
    let leaveLost = (): void => undefined
    while (!signal.aborted) {
      // `acrossSessions` retries after a lost connection or session.
      const hold = await acrossSessions(keeper, signal, acquire).finally(leaveLost)
      const leave = (): Promise<void> => hold.release().catch(() => undefined)
      // `signal` aborts when the component unmounts or its arguments change, `hold.signal` when the
      // lock is released or lost.
      signal.addEventListener('abort', leave, { signal: hold.signal })
      if (!signal.aborted) show({ hold, isPending: false })
      else await leave()
      await untilAborted(hold.signal)
      show({ hold: null, isPending: true })
      if (hold.signal.reason.loss !== 'released' && (await isGone(keeper, hold.token.path, signal))) {
        const timer = setTimeout(leave, LOST_HOLD_MS)
        leaveLost = () => {
          clearTimeout(timer)
          void leave()
        }
      } else {
        // The node may still exist, and would block the next `acquire`.
        await leave()
      }
    }
    leaveLost()
  })
}

/** The result of {@link useLeadership}. */
export interface Leading extends Standing {
  /**
   * The current term, or null while this component is not the leader. The term protects the page's
   * writes as `Election.lead` does.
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
      if (leadership.signal.reason.loss !== 'released') await isGone(keeper, leadership.token.path, signal)
    }
    const candidate = keeper.election(election, id === undefined ? {} : { id })
    await acrossSessions(keeper, signal, () => candidate.lead(term, { ...others, rejoin: true, signal }))
  })
}
