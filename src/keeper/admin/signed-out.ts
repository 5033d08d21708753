import type { KeeperEvents } from '../api.ts'
import type { Keeper } from '../keeper.ts'
import type { CheckedOptions } from '../options.ts'

/*
 * How the pages of a browser learn that it forgets an ensemble (see `Keeper.forget`): by an event
 * of localStorage, which costs a page nothing while it waits.
 */

const keyOf = (ensemble: string): string => `tabkeeper:forget:${ensemble}`

/** Has all other keepers of this ensemble end, also those of this page. */
export function askOthersToEnd(ensemble: string, asking: Keeper | null): void {
  const [key, newValue] = [keyOf(ensemble), String(asking?.sessionId ?? Date.now())]
  // Browsers fire the event only in the other pages.
  dispatchEvent(new StorageEvent('storage', { key, newValue }))
  localStorage.setItem(key, newValue)
  localStorage.removeItem(key)
}

/** How this page has opened its keepers, by ensemble: an invitation's secret is known only here. */
const opened = new Map<string, CheckedOptions>()
export const openedWith = (ensemble: string): CheckedOptions | undefined => opened.get(ensemble)

/** Calls `end` with a notice when this browser forgets the ensemble. */
export function endWhenForgotten(
  keeper: Keeper,
  options: CheckedOptions,
  end: (why: KeeperEvents['notice']) => void,
): void {
  // For a client of ZooKeeper servers the ensemble is only a name.
  if (keeper.state === 'closed' || options.server !== undefined) return
  opened.set(keeper.ensemble, options)
  const over = new AbortController()
  const { signal } = over
  const asked = ({ key, newValue }: StorageEvent): void => {
    if (key !== keyOf(keeper.ensemble) || newValue === null || newValue === String(keeper.sessionId)) return
    const message = `This browser has forgotten "${keeper.ensemble}": its user has signed out, and the data here are deleted.`
    end({ code: 'Removed', message })
  }
  addEventListener('storage', asked, { signal })
  keeper.onState(({ state }) => {
    if (state === 'closed') over.abort()
  })
}
