import type { PageLifecycle, PageState } from '../../tasks/queue-context.ts'
import { watchLeaving } from './leaving.ts'

/**
 * Does the system stop pages of this browser soon after the user has left them? Phones and tablets
 * do. Their browsers have `Mobi` or `Android` in the user agent (MDN: Browser detection using the
 * user agent), except that of an iPad, which gives itself out as a Mac. No Mac has a touch screen.
 */
export const isPhone = ({
  userAgent,
  maxTouchPoints = 0,
}: Pick<Navigator, 'userAgent'> & Partial<Pick<Navigator, 'maxTouchPoints'>>): boolean =>
  /\b(Mobi|Android)/.test(userAgent) || (/\bMacintosh\b/.test(userAgent) && maxTouchPoints > 1)

/** Calls `tell` now, and whenever it changes, with whether the page is hidden. */
export function watchVisibility(tell: (hidden: boolean) => void, signal: AbortSignal): void {
  const look = (): void => tell(document.visibilityState === 'hidden')
  document.addEventListener('visibilitychange', look, { signal })
  look()
}

/**
 * Follows the state of the page: `hidden` by visibilitychange; `frozen` from freeze or pagehide,
 * after which it may never come back, until resume or pageshow. Page Lifecycle; HTML 7.4.
 */
export function pageLifecycle(): PageLifecycle & { readonly watchLeaving: typeof watchLeaving } {
  let frozen = false
  const changes = new EventTarget()
  const become = (state: boolean) => () => {
    frozen = state
    changes.dispatchEvent(new Event('change'))
  }
  document.addEventListener('visibilitychange', () => changes.dispatchEvent(new Event('change')))
  document.addEventListener('freeze', become(true))
  document.addEventListener('resume', become(false))
  // By `capture` this runs before the listener that ends the page's replica. So task workers can
  // still give back the tasks that they run.
  addEventListener('pagehide', become(true), { capture: true })
  addEventListener('pageshow', become(false))
  return {
    get state(): PageState {
      return frozen ? 'frozen' : document.visibilityState === 'hidden' ? 'hidden' : 'visible'
    },
    onChange: (listener, { signal }) => changes.addEventListener('change', listener, { signal }),
    watchLeaving,
  }
}
