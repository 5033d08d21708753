// Tells the operator why an idle worker starts nothing although its queue has tasks.
import { setTimeout as sleep } from 'node:timers/promises'
import { swallow } from '../../base/debug.ts'
import type { AnyTasks, TaskQueue, TaskWorker } from '../../index.ts'
import { say } from './output.ts'

/** The least time between two looks at a queue, in milliseconds. */
const LOOK_EVERY = 5000
/** A look may read the whole queue, so the pause after it is this many times as long as it took. */
const PAUSE_FACTOR = 100
/** In milliseconds. A look also takes long if it waits for a connection. */
const PAUSE_MAX: number = 5 * 60_000
/** A look ends after this many waiting tasks. */
const TASKS_MAX = 100

/** Prints a line when an idle worker's queue begins to wait for files, until the signal aborts. */
export async function reportAbsentFiles(
  queue: TaskQueue<AnyTasks>,
  worker: TaskWorker,
  names: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const find = async (): Promise<{ readonly id: string; readonly line: string } | null> => {
    for await (const { id, name, reason, reasonCode } of queue.tasks({ state: 'waiting', limit: TASKS_MAX, signal }))
      if (reasonCode === 'input-unavailable' && names.includes(name))
        return { id, line: `${name} ${id} waits: ${reason}` }
    return null
  }
  let reported: string | undefined
  let pause = LOOK_EVERY
  while (await sleep(pause, true, { signal }).catch(swallow(false))) {
    if (worker.running > 0) continue
    const began = performance.now()
    // A look that fails during an outage is repeated after the next pause.
    const found = await find().catch(swallow())
    if (found === undefined) continue
    if (found !== null && found.id !== reported) say(found.line)
    reported = found?.id
    pause = Math.max(LOOK_EVERY, Math.min(PAUSE_FACTOR * (performance.now() - began), PAUSE_MAX))
  }
}
