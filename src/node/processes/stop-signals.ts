// Detects that this process is being stopped. A service manager also signals the programs that
// handlers have started, so their tasks fail at about the same time, without being at fault.
//
// So an ordinary error waits up to half a second for SIGTERM or SIGINT, while the next task uses
// its slot. `worker.close()` and `keeper.close()` store such a failure. If the signal comes, the
// task is requeued, and that worker leaves it to others for about ten seconds. If tasks fail
// repeatedly, only one failure in five seconds is delayed for longer than its run took. This
// applies to the command, and to any program that handles the signal.
import { setTimeout as sleep } from 'node:timers/promises'
import { swallow } from '../../base/debug.ts'

const SIGNALS: readonly NodeJS.Signals[] = ['SIGTERM', 'SIGINT']
/** The longest time between the signals to this process and to a program, in milliseconds. */
const SIGNALS_APART = 500
/** Only one failure in this many milliseconds waits longer than its run took. */
const FULL_WAIT_EVERY = 5000

let isWatching = false
let signalledAt = Number.NEGATIVE_INFINITY
let waitedFullyAt = Number.NEGATIVE_INFINITY

function noteSignal(): void {
  signalledAt = performance.now()
  setImmediate(joinOtherListeners)
}

/** Marks the listener, so that two copies of this module do not take each other for the application. */
const OURS = Symbol.for('tabkeeper.noteSignal')
Object.assign(noteSignal, { [OURS]: true })

const hasOtherListeners = (signal: NodeJS.Signals): boolean =>
  process.listeners(signal).some((listener) => !(OURS in listener))

/** The listener runs first and once, so that listeners which count each other do not see it. */
function joinOtherListeners(): void {
  for (const signal of SIGNALS.filter(hasOtherListeners)) {
    const listeners = process.listeners(signal)
    const at = listeners.indexOf(noteSignal)
    if (at >= 0 && listeners.slice(0, at).every((listener) => OURS in listener)) continue
    process.off(signal, noteSignal).prependOnceListener(signal, noteSignal)
  }
}

/**
 * Listens for each signal exactly while the application does, because any listener keeps a signal
 * from ending the process. Idempotent.
 */
export function watchStopSignals(): void {
  if (isWatching) return
  isWatching = true
  process.on('removeListener', (event) => {
    for (const signal of SIGNALS) if (signal === event && !hasOtherListeners(signal)) process.off(signal, noteSignal)
  })
  // This event is emitted before the listener is added.
  process.on('newListener', (event) => {
    if (SIGNALS.some((signal) => signal === event)) queueMicrotask(joinOtherListeners)
  })
  joinOtherListeners()
}

/**
 * Resolves with true if this process was told to stop during a run that has just failed after
 * `ranFor` milliseconds. It waits for the signal first, because pm2 signals the programs before
 * their parents. In a row of failures it waits less, because an ordered group waits too.
 * The wait ends early when `hurry` aborts.
 */
export async function wasStopped(ranFor: number, hurry?: AbortSignal): Promise<boolean> {
  const failedAt = performance.now()
  const isSignalled = (): boolean => signalledAt >= failedAt - ranFor - SIGNALS_APART
  if (isSignalled()) return true
  const isInRow = failedAt - waitedFullyAt < FULL_WAIT_EVERY
  if (!isInRow) waitedFullyAt = failedAt
  await sleep(isInRow ? Math.min(ranFor, SIGNALS_APART) : SIGNALS_APART, undefined, { signal: hurry }).catch(swallow())
  return isSignalled()
}
