import { isWebKit } from '../../base/engine.ts'
import { onPageEvent } from '../../lifecycle/page-events.ts'
import type { PageLifecycle, PageState } from '../../task-model/queue-context.ts'
import { watchLeaving } from './leaving.ts'
import { keepAwake } from './wake-lock.ts'

/**
 * True on phones and tablets, whose systems suspend a page soon after the user switches away. Their
 * user agent contains `Mobi` or `Android` (MDN: Browser detection using the user agent). An iPad
 * claims to be a Mac instead. It is recognized by its touch screen, which no Mac has.
 */
export const isPhone = ({
  userAgent,
  maxTouchPoints = 0,
}: Pick<Navigator, 'userAgent'> & Partial<Pick<Navigator, 'maxTouchPoints'>>): boolean =>
  /\b(Mobi|Android)/.test(userAgent) || (/\bMacintosh\b/.test(userAgent) && maxTouchPoints > 1)

/** True where a hidden page may be stopped together with its worker, without an event. */
export const mayBeStopped = (): boolean => isWebKit() || isPhone(globalThis.navigator ?? { userAgent: '' })

/** Calls `tell` with whether the page is hidden, now and on every change. A worker always is. */
export function watchVisibility(tell: (hidden: boolean) => void, signal: AbortSignal): void {
  const look = (): void => tell((globalThis.document?.visibilityState ?? 'hidden') === 'hidden')
  onPageEvent('visibilitychange', look, { signal })
  look()
}

/**
 * Tracks the page's lifecycle state (Page Lifecycle; HTML 7.4). The state is `frozen` from the
 * event `freeze` or `pagehide` until `resume` or `pageshow`, which may never come. Otherwise it is
 * `hidden` or `visible`. The result also has `watchLeaving`, which detects that the user is
 * navigating away. Tracking ends when `until` aborts.
 */
export function pageLifecycle(until: AbortSignal): PageLifecycle & { readonly watchLeaving: typeof watchLeaving } {
  let frozen = false
  const changes = new EventTarget()
  const become = (state: boolean) => () => {
    frozen = state
    changes.dispatchEvent(new Event('change'))
  }
  for (const type of ['visibilitychange', 'online', 'offline'] as const)
    onPageEvent(type, () => changes.dispatchEvent(new Event('change')), { signal: until })
  for (const type of ['freeze', 'pagehide'] as const) onPageEvent(type, become(true), { signal: until })
  for (const type of ['resume', 'pageshow'] as const) onPageEvent(type, become(false), { signal: until })
  return {
    get state(): PageState {
      return frozen ? 'frozen' : document.visibilityState === 'hidden' ? 'hidden' : 'visible'
    },
    get isOffline(): boolean {
      return navigator.onLine === false
    },
    onChange: (listener, { signal }) => changes.addEventListener('change', listener, { signal }),
    watchLeaving,
    keepAwake,
  }
}
