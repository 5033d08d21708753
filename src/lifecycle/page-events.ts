/**
 * Listens to the browser's lifecycle events (Page Lifecycle; HTML 7.4) for the whole library, and
 * calls its subscribers in this order:
 *
 * - `freeze` and `pagehide`: `work`, the application's listeners, `session`. So task workers and
 *   the application can still write.
 * - All other events: `session`, `work`, the application's listeners. So lost holds have aborted
 *   before anything continues.
 *
 * The browser sets two limits. An application's listener comes first if it was added to the same
 * target earlier and captures, or in Chromium even if it does not. And its `pagehide` listener
 * comes last if it was added after the latest `session` subscriber.
 */
import { attempt } from '../signaling/uncaught.ts'

type PageEventType = 'visibilitychange' | 'freeze' | 'resume' | 'pagehide' | 'pageshow' | 'online' | 'offline'

/** `persisted` is true if the page enters or leaves the back/forward cache. */
type Listener = (event: { readonly persisted?: boolean }) => void

interface Subscription {
  /** `session` is for what carries a session, a replica or a connection. The default is `work`. */
  readonly rank?: 'session' | 'work'
  readonly signal?: AbortSignal
  readonly once?: boolean
}

const subscribers = new Set<Subscription & { readonly type: string; readonly listener: Listener }>()
/** Removes the listener that calls the `session` subscribers of `pagehide`. */
let lastOnHide: AbortController | null = null

/**
 * Calls `listener` on each such event until `signal` aborts. Outside a page, none may ever come.
 */
export function onPageEvent(type: PageEventType, listener: Listener, subscription: Subscription = {}): void {
  const { rank = 'work', signal } = subscription
  if (signal?.aborted) return
  const subscriber = { ...subscription, rank, type, listener }
  subscribers.add(subscriber)
  signal?.addEventListener('abort', () => subscribers.delete(subscriber))
  // The browser ignores a listener that it already has.
  const target = type === 'visibilitychange' ? globalThis.document : globalThis
  target?.addEventListener?.(type, callFirst, { capture: true })
  if (type !== 'pagehide' || rank !== 'session') return
  lastOnHide?.abort()
  lastOnHide = new AbortController()
  globalThis.addEventListener?.(type, callSessions, { signal: lastOnHide.signal })
}

/** Calls `act` immediately if the device is online, and otherwise when it is. */
export function whenOnline(act: () => void, subscription: Pick<Subscription, 'signal'> = {}): void {
  if (globalThis.navigator?.onLine === false) onPageEvent('online', act, { ...subscription, once: true })
  else act()
}

function callFirst(event: Event): void {
  // A listener that is added while the event is captured runs after all others.
  if (event.type === 'freeze') document.addEventListener('freeze', callSessions, { once: true })
  else if (event.type !== 'pagehide') callSessions(event)
  call('work', event)
}

const callSessions = (event: Event): void => call('session', event)

function call(rank: Subscription['rank'], event: Event): void {
  for (const one of [...subscribers]) {
    if (one.type !== event.type || one.rank !== rank || !subscribers.has(one)) continue
    if (one.once === true) subscribers.delete(one)
    attempt(() => one.listener(event as PageTransitionEvent))
  }
}
