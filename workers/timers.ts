import type { TimerOrder } from '../src/client/clock.ts'

// A worker that runs timers for a page without a replica, because browsers throttle the timers of a
// hidden page to once a minute. A message with `ms: null` cancels the timer with that id.
const timers = new Map<number, ReturnType<typeof setTimeout>>()

addEventListener('message', ({ data: { id, ms } }: MessageEvent<TimerOrder>): void => {
  clearTimeout(timers.get(id))
  timers.delete(id)
  if (ms === null) return
  const report = (): void => {
    timers.delete(id)
    postMessage(id)
  }
  timers.set(id, setTimeout(report, ms))
})
