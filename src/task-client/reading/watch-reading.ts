// Repeats a *reading* (a function that reads a list or a report) whenever something that it has
// depended on changes: a znode of the queue, or something that it has noted in its ReportBasis.
// Each change asks for a pause before the next reading, and the shortest pause applies.
import { swallow } from '../../base/debug.ts'
import { endingOnAbort, onAbort, unlessAborted } from '../../client/abort.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { ReportBasis, type ReportContext } from '../../task-model/report-basis.ts'
import { onAwaited } from './awaited.ts'
import { Subscription } from './queue-view.ts'

export const NEVER: number = Number.POSITIVE_INFINITY
/** The shortest time between two lists, in milliseconds. */
export const LIST_PAUSE = 100
/** The pause after a change that rarely matters, such as one of another task, in milliseconds. */
export const LONG_PAUSE = 1000
/**
 * A wait for a due time compares the clocks this often, in milliseconds, because timers may stand
 * still while the machine sleeps.
 */
const CLOCK_CHECK = 10_000

/** A reading, and the least milliseconds between it and the next one, by the cause of that. */
export interface Reading<T> {
  /** Must not resolve with undefined. */
  readonly read: (context: ReportContext) => Promise<T>
  /** After a due time, or if changes may have been missed. */
  readonly pause: number
  /** After a change of the task with this id, or of the queue's workers or settings. */
  readonly pauseAfter: (id: string | null) => number
  readonly signal: AbortSignal | undefined
}

/** Yields the result of the reading now and after changes, until its signal aborts. */
export const watchReading = <T>(
  context: QueueContext,
  paths: QueuePaths,
  reading: Reading<T>,
): AsyncGenerator<T, void, undefined> => endingOnAbort(readings(context, paths, reading), reading.signal)

async function* readings<T>(
  context: QueueContext,
  paths: QueuePaths,
  reading: Reading<T>,
): AsyncGenerator<T, void, undefined> {
  const { clock, wallTime } = context
  let basis = new ReportBasis(() => undefined)
  /** The shortest pause that a change since the start of the last reading has asked for. */
  let pause = NEVER
  using subscription = new Subscription(context, {
    roots: [paths.root],
    signal: reading.signal,
    onChange: ({ path }) => shortenPause(pauseAfterChange(path)),
    onWatching: () => shortenPause(reading.pause),
  })
  const { signal } = subscription

  /** Returns true if the pause has become shorter. */
  function shortenPause(to: number): boolean {
    if (to >= pause) return false
    pause = to
    return true
  }

  function pauseAfterChange(path: string): number {
    if (!`${path}/`.startsWith(`${paths.root}/`)) return basis.dependsOn(path) ? LONG_PAUSE : NEVER
    const place = paths.parse(path)
    if (place.kind === 'record' || place.kind === 'lease') return reading.pauseAfter(place.id)
    return ['config', 'lead', 'worker'].includes(place.kind) ? reading.pauseAfter(null) : NEVER
  }

  function read(session: QueueContext): Promise<T> {
    const outdate = (after: number): unknown => shortenPause(after) && subscription.wake()
    pause = NEVER
    basis.inUse.abort()
    basis = new ReportBasis(() => outdate(reading.pause))
    onAwaited(session.client, (path) => basis.waiting.has(path) && outdate(LONG_PAUSE), basis.inUse.signal)
    return unlessAborted(reading.read({ ...session, basis }), signal)
  }

  /** `readAt` and `wallAt` are the two clocks at the end of the last reading. */
  async function untilOutdated(readAt: number, wallAt: number): Promise<void> {
    for (;;) {
      const passed = Math.max(clock.now() - readAt, wallTime() - wallAt)
      const left = Math.min(pause, Math.max(basis.validFor, reading.pause)) - passed
      if (left <= 0) return
      const cancel = left === NEVER ? undefined : clock.after(Math.min(left, CLOCK_CHECK), () => subscription.wake())
      await subscription.next().finally(cancel)
    }
  }

  // The consumer may never resume this generator after it has aborted the signal.
  onAbort(signal, () => basis.inUse.abort())
  // The watch normally begins before this reply, so that the first reading is not repeated. If
  // the request fails, the reading meets the same error.
  await unlessAborted(readNode(context.client, paths.ctl).catch(swallow()), signal)
  while (!signal.aborted) {
    const value = await subscription.read(read)
    for (const root of basis.roots) subscription.add(root)
    const readAt = clock.now()
    const wallAt = wallTime()
    if (value !== undefined) yield value
    await untilOutdated(readAt, wallAt)
  }
}
