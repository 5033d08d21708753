// Implements the option `keepAwake`, with one screen wake lock for the whole page.

import { swallow } from '../../base/debug.ts'
import { onPageEvent } from '../../lifecycle/page-events.ts'

/** The lock outlasts the work by this many milliseconds, which bridges the gaps between tasks. */
const LINGER_MS = 5000

let working = 0
let holding: AbortController | null = null
let lingering: ReturnType<typeof setTimeout> | undefined

/** Keeps the screen on until `work` has settled, if the browser allows it. */
export function keepAwake(work: Promise<unknown>): void {
  if (globalThis.navigator?.wakeLock === undefined) return
  const end = (): void => {
    if (--working === 0) lingering = setTimeout(release, LINGER_MS)
  }
  working++
  clearTimeout(lingering)
  holding ??= hold()
  work.then(end, end)
}

function release(): void {
  holding?.abort()
  holding = null
}

/** Holds the lock whenever the browser allows it, until the returned controller aborts. */
function hold(): AbortController {
  const over = new AbortController()
  const { signal } = over
  let lock: Promise<WakeLockSentinel | null> = Promise.resolve(null)
  const request = (): void => {
    lock = lock.then((held) => {
      if (held?.released === false || signal.aborted || document.visibilityState !== 'visible') return held
      // After a refusal, as with a low battery, the work continues without the lock.
      return navigator.wakeLock.request('screen').catch(swallow(null))
    })
  }
  // A hidden page loses its lock, and a browser may grant one only after a gesture of the user.
  onPageEvent('visibilitychange', request, { signal })
  document.addEventListener('pointerup', request, { signal, capture: true })
  signal.addEventListener('abort', () => void lock.then((held) => held?.release()).catch(swallow()))
  request()
  return over
}
