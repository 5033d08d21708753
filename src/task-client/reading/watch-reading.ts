// Repeats a reading of reports whenever something that it has depended on changes: a znode of the
// queue, or a part of its ReportBasis. While nothing changes, it reads nothing.
import { endingOnAbort, unlessAborted } from '../../client/abort.ts'
import type { WatchNotice } from '../../client/api.ts'
import { forReads, pinSession } from '../../client/retrying/across-sessions.ts'
import { sessionIsOver } from '../../client/retrying/retry.ts'
import { FILES } from '../../files/records.ts'
import { WakeSignal } from '../../recipes/wake-signal.ts'
import { readNode } from '../../task-model/nodes.ts'
import type { QueueContext } from '../../task-model/queue-context.ts'
import type { QueuePaths } from '../../task-model/queue-paths.ts'
import { ReportBasis, type ReportContext } from '../../task-model/report-basis.ts'
import { onAwaited } from './awaited.ts'
import { watchBelow } from './watch-below.ts'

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
): AsyncGenerator<T, void, undefined> => endingOnAbort(inEachSession(context, paths, reading), reading.signal)

async function* inEachSession<T>(
  context: QueueContext,
  paths: QueuePaths,
  reading: Reading<T>,
): AsyncGenerator<T, void, undefined> {
  const { renewed } = forReads(context)
  for (;;) {
    const session = pinSession(context)
    try {
      yield* inSession(session, paths, reading)
    } catch (error) {
      if (!sessionIsOver(error) || renewed === undefined || session.client.state === 'connected') throw error
      // The next client may be able to read before it has a session.
      if (context.client === session.client) await renewed(reading.signal)
    }
  }
}

async function* inSession<T>(
  session: QueueContext,
  paths: QueuePaths,
  reading: Reading<T>,
): AsyncGenerator<T, void, undefined> {
  const { client, clock, wallTime } = session
  const stop = new AbortController()
  const signal = AbortSignal.any([stop.signal, reading.signal ?? stop.signal])
  const news = new WakeSignal()
  const watched = new Set<string>()
  const onOutdated = (): void => changed(reading.pause)
  let basis = new ReportBasis(onOutdated)
  /** The shortest pause that a change since the start of the last reading has asked for. */
  let pause = NEVER
  let failure: { readonly error: unknown } | undefined

  function changed(after: number): void {
    if (after < pause) news.wake()
    pause = Math.min(pause, after)
  }

  function watch(root: string, pauseOf: (notice: WatchNotice) => number): void {
    if (watched.has(root)) return
    watched.add(root)
    const listener = (notice: WatchNotice): void => changed(notice.type === 'lost' ? NEVER : pauseOf(notice))
    watchBelow(session, root, listener, signal).catch((error: unknown) => {
      failure = { error }
      news.wake()
    })
  }

  const dependsOn = (root: string, path: string): boolean =>
    basis.roots.has(root) && (root !== FILES || path === root || basis.files.has(path))

  /** `readAt` and `wallAt` are the two clocks at the end of the last reading. */
  async function untilOutdated(readAt: number, wallAt: number): Promise<void> {
    for (;;) {
      if (failure !== undefined) throw failure.error
      const passed = Math.max(clock.now() - readAt, wallTime() - wallAt)
      const left = Math.min(pause, Math.max(basis.validFor, reading.pause)) - passed
      if (left <= 0) return
      const cancel = left === NEVER ? undefined : clock.after(Math.min(left, CLOCK_CHECK), () => news.wake())
      await unlessAborted(news.wait(), signal).finally(cancel)
    }
  }

  // The consumer may never resume this generator after it has aborted the signal.
  signal.addEventListener('abort', () => basis.inUse.abort())
  try {
    watch(paths.root, ({ type, path }) => {
      if (type === 'resync' || type === 'resumed') return reading.pause
      const place = paths.parse(path)
      if (place.kind === 'record' || place.kind === 'lease') return reading.pauseAfter(place.id)
      return ['config', 'lead', 'worker'].includes(place.kind) ? reading.pauseAfter(null) : NEVER
    })
    onAwaited(client, (path) => basis.waiting.has(path) && changed(LONG_PAUSE), signal)
    // The watch normally begins before this reply, so that the first reading is not repeated.
    await unlessAborted(readNode(client, paths.ctl), signal)
    for (;;) {
      pause = NEVER
      basis.inUse.abort()
      basis = new ReportBasis(onOutdated)
      const value = await unlessAborted(reading.read({ ...session, basis }), signal)
      for (const root of basis.roots) watch(root, ({ path }) => (dependsOn(root, path) ? LONG_PAUSE : NEVER))
      const readAt = clock.now()
      const wallAt = wallTime()
      yield value
      await untilOutdated(readAt, wallAt)
    }
  } finally {
    basis.inUse.abort()
    stop.abort()
  }
}
